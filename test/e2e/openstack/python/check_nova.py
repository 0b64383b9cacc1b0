"""Loads the driver as nova-compute does. Nova's options conflict with Cinder's, so it needs its own process."""

import unittest
from unittest import mock

import nova.conf
import nova.objects
from lxml import etree
from nova import exception
from nova.virt import driver
from nova.virt.libvirt import config

DATA = {"socket": "/run/nbd.sock", "export": "guest/id:1/cluster/2", "reconnect_seconds": 300, "access_mode": "ro"}
CONNECTION = {"driver_volume_type": "archipelago", "serial": "volume", "data": DATA}


class Nova(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        nova.objects.register_all()
        nova.conf.CONF([], default_config_files=[])
        cls.compute = driver.load_compute_driver(None, "archipelago.LibvirtDriver")
        cls.compute._host = mock.Mock(find_secret=lambda *_: None)
        cls.volumes = cls.compute._get_volume_driver(CONNECTION)

    def test_a_disk_survives_the_parsing_for_a_detach(self):
        xml = self.volumes.get_config(CONNECTION, {"type": "disk", "dev": "vdb", "bus": "virtio"}).to_xml()
        self.assertIsNotNone(etree.fromstring(xml).find("readonly"))
        parsed = config.LibvirtConfigGuestDisk()
        parsed.parse_str(xml)
        for each in xml, parsed.to_xml():
            self.assertEqual(
                [(element.tag, dict(element.attrib)) for element in etree.fromstring(each).find("source").iter()],
                [
                    ("source", {"protocol": "nbd", "name": DATA["export"]}),
                    ("host", {"transport": "unix", "socket": DATA["socket"]}),
                    ("reconnect", {"delay": "300"}),
                ],
            )

    def test_a_read_only_volume_overrides_the_access_mode(self):
        for is_read_only in True, False:
            connection = {**CONNECTION, "data": {**DATA, "access_mode": "rw", "read_only": is_read_only}}
            disk = self.volumes.get_config(connection, {"type": "disk", "dev": "vdb", "bus": "virtio"})
            self.assertIs(disk.readonly, is_read_only)

    def test_other_disks_are_unchanged(self):
        disk = config.LibvirtConfigGuestDisk()
        source = "<source protocol='nbd'><host name='a' port='1'/></source>"
        disk.parse_str(f"<disk type='network'>{source}<target dev='vda' bus='virtio'/></disk>")
        hosts = etree.fromstring(disk.to_xml()).findall("source/*")
        self.assertEqual([dict(each.attrib) for each in hosts], [{"name": "a", "port": "1"}])

    def test_refuses_a_libvirt_that_does_not_reconnect(self):
        self.compute._host.has_min_version = lambda lv_ver: lv_ver <= (9, 0, 0)
        with self.assertRaisesRegex(exception.InternalError, "libvirt 9.2"):
            self.volumes.connect_volume(CONNECTION, None)

    def test_checks_its_hook_and_the_version(self):
        from archipelago_openstack.nova.hooks import install_hooks

        with self.assertNoLogs(level="WARNING"):
            install_hooks()
        with mock.patch("nova.version.version_string", lambda: "99.0.0"), self.assertLogs(level="WARNING") as logs:
            install_hooks()
        self.assertIn("not tested with Nova 99.0.0", logs.output[0])
        ignores_table = mock.patch.object(type(self.compute), "_get_volume_driver", side_effect=KeyError)
        with ignores_table, self.assertRaisesRegex(exception.InternalError, "does not work with Nova"):
            install_hooks()


unittest.main(verbosity=2, warnings="ignore")
