"""Registers the volume driver. Nova does not promise to keep these hooks, so each start checks them."""

from __future__ import annotations

import logging
from types import SimpleNamespace

from lxml import etree
from nova import exception, version
from nova.virt.libvirt import config, driver

from archipelago_openstack import PROTOCOL
from archipelago_openstack.nova.disk_xml import extend_disk_config
from archipelago_openstack.nova.volume import VolumeDriver

LOG = logging.getLogger(__name__)

# The major versions of Nova whose source the driver was compared with.
RELEASES = {"29": "2024.1", "30": "2024.2", "31": "2025.1", "32": "2025.2", "33": "2026.1", "34": "2026.2"}


def install_hooks() -> None:
    """Stops nova-compute at its start, and not at the first attachment, if a hook is missing."""
    nova_version = version.version_string()
    try:
        driver.VOLUME_DRIVERS[PROTOCOL] = f"{VolumeDriver.__module__}.{VolumeDriver.__name__}"
        extend_disk_config()
        _check_hooks()
    except Exception as error:
        raise exception.InternalError(
            f"The Archipelago driver does not work with Nova {nova_version}: {error!r}. Upgrade archipelago-openstack."
        ) from error
    if nova_version.partition(".")[0] not in RELEASES:
        first, *_, last = RELEASES.values()
        LOG.warning("The Archipelago driver is not tested with Nova %s; use %s to %s", nova_version, first, last)


def _check_hooks() -> None:
    """Lets Nova find the driver, and format and parse a sample disk, without libvirt."""
    data = {"socket": "/sample.sock", "export": "sample", "reconnect_seconds": 1}
    connection = {"driver_volume_type": PROTOCOL, "serial": "sample", "data": data}
    compute = SimpleNamespace(volume_drivers={}, _host=SimpleNamespace(find_secret=lambda *_: None))
    volume_driver = driver.LibvirtDriver._get_volume_driver(compute, connection)
    disk = config.LibvirtConfigGuestDisk()
    disk.parse_str(volume_driver.get_config(connection, {"type": "disk", "dev": "vda", "bus": "virtio"}).to_xml())
    source = "source[@protocol='nbd'][@name='sample'][host/@socket='/sample.sock'][reconnect/@delay='1']"
    if not etree.fromstring(disk.to_xml()).xpath(source):
        raise ValueError("the XML of a disk lacks its NBD source")
