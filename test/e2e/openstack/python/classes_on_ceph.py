"""Storage classes through Cinder's API. platform-classes.long.test.ts provides the nodes.

Node n1 is on Ceph, with the classes `fast` and `cold`. Node `previous` is a cluster of the previous release.
"""

import os
import uuid
from unittest import mock

import cinder_services
from archipelago_openstack.api import AdminApi
from archipelago_openstack.cinder import classes
from archipelago_openstack.cinder.volumes import Volumes
from archipelago_openstack.transport import Servers
from cinder import db, exception, objects
from cinder_services import HOST, CinderTest, eventually

from cluster import DATA, GIB, MIB, admin, names, read, show, write

CONFIGURATION = f"""{cinder_services.CONFIGURATION}
[backend_defaults]
archipelago_api = {DATA}/n1/admin.sock
archipelago_token_file =
"""
mock.patch.multiple(
    cinder_services, CONFIGURATION=CONFIGURATION, start_cluster=mock.DEFAULT, start_store=mock.DEFAULT
).start()


def class_of(volume):
    return show(volume.name).get("class", "default")


class Classes(CinderTest):
    def type_of(self, name):
        return self.create_type(**{"archipelago:class": name})

    def record_of(self, volume_type):
        return objects.Volume(id=str(uuid.uuid4()), _name_id=None, size=1, volume_type_id=volume_type.id, project_id="")

    def retype(self, volume, volume_type):
        self.api.retype(self.context, self.reload(volume), volume_type.id)

    def test_a_source_never_overrules_the_type(self):
        source = self.create(volume_type=self.type_of("cold"))
        snapshot = self.snapshot(source)
        volumes = [
            self.create(snapshot=snapshot),
            self.create(snapshot=snapshot, volume_type=self.create_type()),
            self.create(source_volume=self.reload(source), volume_type=self.type_of("fast")),
        ]
        self.assertEqual([class_of(each) for each in volumes], ["cold", "default", "fast"])
        source.volume_type_id = self.create_type().id
        with self.assertRaisesRegex(exception.VolumeBackendAPIException, "it has the class 'cold'"):
            self.driver.create_volume(source)

    def test_refuses_an_unknown_class(self):
        unknown = self.type_of("unknown")
        with self.assertRaisesRegex(exception.InvalidVolumeType, "has no class 'unknown'"):
            self.driver.create_volume(self.record_of(unknown))
        volume = self.create()
        self.retype(volume, unknown)
        self.assertEqual((self.settle(volume).volume_type_id, class_of(volume)), (volume.volume_type_id, "default"))

    def test_a_retype_succeeds_only_when_its_move_is_done(self):
        """The caller checks that this data, and no other, is in the pool of `fast`."""
        volume, fast, data = self.create(volume_type=self.type_of("cold")), self.type_of("fast"), os.urandom(8 * MIB)
        write(volume.name, 0, data)
        self.snapshot(volume)
        self.attach(volume, admin.get("hosts")[0]["host"])
        admin.post("volumes", volume.name, "move", body={"class": "fast", "bytesPerSecond": 64 << 10})
        with mock.patch.object(classes, "_await_move", wraps=classes._await_move) as wait:
            self.retype(volume, fast)
            eventually(lambda: wait.called)
        self.assertEqual(admin.delete("volumes", volume.name, "move")["bytesPerSecond"], 64 << 10)
        self.assertEqual(self.settle(volume, "in-use").volume_type_id, volume.volume_type_id)

        self.retype(volume, fast)
        self.assertEqual(self.settle(volume, "in-use").volume_type_id, fast.id)
        self.assertEqual(admin.get("volumes", volume.name, "move")["state"], "done")
        self.assertEqual(read(volume.name, 0, len(data)), data)

    def test_a_retype_or_migration_moves_to_the_class_of_the_type(self):
        volume, plain = self.create(volume_type=self.type_of("cold")), self.create_type()
        self.retype(volume, plain)
        self.assertEqual((self.settle(volume).volume_type_id, class_of(volume)), (plain.id, "default"))
        db.volume_type_extra_specs_delete(self.context, plain.id, "volume_backend_name")
        admin.post("volumes", volume.name, "move", body={"class": "cold"})
        self.api.migrate_volume(self.context, self.reload(volume), "cinder@second#second", None, False, False)
        eventually(lambda: self.reload(volume).migration_status in ("success", "error"))
        status = admin.get("volumes", volume.name, "move")
        self.assertEqual(self.reload(volume).migration_status, "success")
        self.assertEqual((status["class"], status["state"]), ("default", "done"))

    def test_manages_only_a_volume_in_the_class_of_the_type(self):
        name = str(uuid.uuid4())
        admin.post("volumes", body={"name": name, "size": GIB, "class": "cold"})
        for volume_type, status in (self.create_type(), "error_managing"), (self.type_of("cold"), "available"):
            self.assertIn(name, names())
            reference = {"source-name": name}
            self.settle(self.api.manage_existing(self.context, HOST, None, reference, volume_type=volume_type), status)

    def test_reports_the_most_free_space_of_any_class(self):
        """The caller has set small quotas on all pools but that of `fast`."""
        self.assertGreater(self.driver.get_volume_stats(refresh=True)["free_capacity_gb"], 1)

    def test_works_with_the_previous_release(self):
        volumes = Volumes(AdminApi(Servers([f"{DATA}/previous/admin.sock"], None, 120), None))
        record = self.record_of(self.create_type())
        volumes.create(record, "volumes")
        classes.move(volumes.api, volumes.get(record).ref, "default")
        with self.assertRaisesRegex(exception.InvalidVolumeType, "has no class 'cold'"):
            volumes.create(self.record_of(self.type_of("cold")), "volumes")
