"""Volumes, snapshots, types and groups, through Cinder's API."""

import uuid
from unittest import mock

from archipelago_openstack.cinder.volumes import name_of
from cinder import db, exception, objects
from cinder.volume import group_types, qos_specs
from cinder_services import HOST, CinderTest, eventually

from cluster import GIB, MIB, admin, names, read, show, write


class Volumes(CinderTest):
    def test_lifecycle(self):
        volume = self.create()
        self.assertEqual(show(volume.name)["labels"], {"openstack/volume": volume.id, "openstack/project": "project"})
        write(volume.name, MIB, b"first")
        snapshot = self.snapshot(volume)
        write(volume.name, MIB, b"later")
        from_snapshot, clone = self.create(2, snapshot=snapshot), self.create(source_volume=self.reload(volume))
        self.assertEqual((read(from_snapshot.name, MIB, 5), read(clone.name, MIB, 5)), (b"first", b"later"))
        self.assertEqual(show(from_snapshot.name)["size"], 2 * GIB)

        unsupported = qos_specs.create(self.context, str(uuid.uuid4()), {"read_iops_sec": "5"})
        qos_specs.associate_qos_with_type(self.context, unsupported.id, volume.volume_type_id)
        self.api.revert_to_snapshot(self.context, self.reload(volume), snapshot)
        self.settle(volume)
        qos_specs.disassociate_all(self.context, unsupported.id)
        self.assertEqual(read(volume.name, MIB, 5), b"first")
        self.api.extend(self.context, self.reload(volume), 3)
        self.assertEqual((self.settle(volume).size, show(volume.name)["size"]), (3, 3 * GIB))

        self.delete(volume, cascade=True)
        self.assertEqual(names(search=volume.name), [])
        self.assertLessEqual({volume.name, name_of(snapshot)}, {each["name"] for each in admin.get("trash")})
        self.assertEqual(read(from_snapshot.name, MIB, 5), b"first")

    def test_repeated_calls(self):
        volume = self.create()
        snapshot = self.snapshot(volume)
        from_snapshot, clone = self.create(snapshot=snapshot), self.create(source_volume=self.reload(volume))
        for record, update in [
            (volume, self.driver.create_volume(volume)),
            (snapshot, self.driver.create_snapshot(snapshot)),
            (from_snapshot, self.driver.create_volume_from_snapshot(from_snapshot, snapshot)),
            (clone, self.driver.create_cloned_volume(clone, volume)),
        ]:
            self.assertEqual(update, {"provider_id": record.provider_id})
        for _ in range(2):
            self.driver.extend_volume(volume, 2)
            self.driver.terminate_connection(volume, {"host": "compute2"})
        for _ in range(2):
            self.driver.delete_snapshot(snapshot)
            self.driver.delete_volume(volume)
        self.driver.terminate_connection(volume, None)

    def test_finds_a_renamed_volume_but_no_id_of_another_cluster(self):
        volume, name = self.create(), str(uuid.uuid4())
        admin.post("volumes", volume.name, "rename", body={"name": name})
        own, volume.provider_id = volume.provider_id, "other/" + show(name)["id"]
        self.driver.delete_volume(volume)
        self.assertEqual(names(search=name), [name])
        volume.provider_id = own
        self.driver.delete_volume(volume)
        self.assertEqual(names(search=name), [])

    def test_deleting_a_failed_copy_keeps_its_source(self):
        source = self.create()
        failure = exception.VolumeBackendAPIException(data="the store is full")
        with mock.patch.object(self.driver, "create_cloned_volume", side_effect=failure):
            # The image-volume cache makes this call.
            self.assertIsNone(self.manager._clone_image_volume(self.context, source, {"id": "image"}))
        self.assertEqual(names(search=source.name), [source.name])

    def test_keeps_a_protected_volume_available(self):
        volume = self.create()
        admin.post("volumes", volume.name, "protect")
        self.api.delete(self.context, volume)
        self.settle(volume)

    def test_delete_removes_the_snapshot_of_an_interrupted_upload(self):
        volume = self.create()
        admin.post("volumes", volume.name, "snapshot", body={"name": f"{volume.name}@cinder-temporary-1"})
        admin.post("volumes", volume.name, "snapshot", body={"name": f"{volume.name}@nightly"})
        self.delete(volume)
        self.assertEqual(names(search=volume.name), [f"{volume.name}@nightly"])

    def test_migrates_with_and_without_a_copy(self):
        volume = self.create()
        db.volume_type_extra_specs_delete(self.context, volume.volume_type_id, "volume_backend_name")
        write(volume.name, GIB - 4, b"tail")

        def migrate(host, force_copy):
            self.api.migrate_volume(self.context, self.reload(volume), host, None, force_copy, False)
            eventually(lambda: self.reload(volume).migration_status in ("success", "error"))
            self.assertEqual((self.reload(volume).migration_status, self.reload(volume).host), ("success", host))
            return self.reload(volume)

        self.assertEqual(migrate("cinder@second#second", False).provider_id, volume.provider_id)
        copy = migrate(HOST, True)
        eventually(lambda: volume.name not in names())
        view = show(copy.name)
        self.assertEqual((copy.provider_id.split("/")[1], view["labels"]["openstack/volume"]), (view["id"], volume.id))
        self.assertEqual(read(copy.name, GIB - 4, 4), b"tail")
        self.assertLessEqual(view["allocatedBytes"], 4 * MIB)
        self.assertEqual(view["hold"]["nodes"], [])

    def test_backs_up_an_attached_volume_and_restores_over_other_data(self):
        volume, target = self.create(), self.create()
        write(volume.name, 5 * MIB, b"saved")
        write(target.name, 900 * MIB, b"stale")
        self.attach(volume, "compute2")
        backup = self.settle(self.backups.create(self.context, None, None, volume.id, None, force=True))
        self.assertEqual(show(volume.name)["hold"]["nodes"], ["n2"])
        # The name of a backup from before the change of `backup_driver`.
        backup.service = "cinder.backup.drivers.posix.PosixBackupDriver"
        backup.save()
        self.backups.restore(self.context, backup.id, target.id)
        self.settle(target)
        self.assertEqual((read(target.name, 5 * MIB, 5), read(target.name, 900 * MIB, 5)), (b"saved", bytes(5)))
        self.assertEqual(show(target.name)["hold"]["nodes"], [])

    def test_backs_up_a_snapshot_without_a_clone(self):
        volume, target = self.create(), self.create()
        write(volume.name, 0, b"saved")
        snapshot = self.snapshot(volume)
        write(volume.name, 0, b"later")
        with mock.patch.object(self.driver, "backup_use_temp_snapshot", lambda: True):
            backup = self.backups.create(self.context, None, None, volume.id, None, snapshot_id=snapshot.id)
            self.settle(backup)
        self.backups.restore(self.context, backup.id, target.id)
        self.assertEqual(read(self.settle(target).name, 0, 5), b"saved")

    def test_restores_the_zeros_of_an_incremental_backup_to_a_new_volume(self):
        volume = self.create()
        for data in b"early", bytes(5):
            write(volume.name, 0, data)
            is_incremental = not any(data)
            backup = self.settle(self.backups.create(self.context, None, None, volume.id, None, is_incremental))
            self.settle(volume)
        restored = self.backups.restore(self.context, backup.id)
        self.settle(backup)
        self.assertEqual(read(f"volume-{restored['volume_id']}", 0, 5), bytes(5))


class Types(CinderTest):
    def test_limits_follow_the_type_and_the_size(self):
        qos = {"total_iops_sec_per_gb": "100", "total_iops_sec_per_gb_min": "150", "total_bytes_sec": "8192"}
        volume = self.create(volume_type=self.create_type(qos))
        self.assertEqual(show(volume.name)["limits"], {"iops": 150, "bandwidth": 8192, "burstSeconds": 0})
        self.api.extend(self.context, volume, 3)
        self.settle(volume)
        self.assertEqual(show(volume.name)["limits"]["iops"], 300)
        front_end = self.create_type({"consumer": "front-end", "read_iops_sec": "5"})
        self.api.retype(self.context, self.reload(volume), front_end.id)
        self.assertEqual(self.settle(volume).volume_type_id, front_end.id)
        self.assertNotIn("limits", show(volume.name))

    def test_refuses_what_it_cannot_provide(self):
        encrypted = self.create_type()
        db.volume_type_encryption_create(
            self.context, encrypted.id, {"provider": "luks", "control_location": "front-end"}
        )
        for volume_type, cause in [
            (encrypted, "does not support encrypted"),
            (self.create_type(**{"provisioning:type": "thick"}), "does not support provisioning:type=thick"),
            (self.create_type({"read_iops_sec": "5"}), "does not support read_iops_sec"),
            (self.create_type({"total_iops_sec": "many"}), "must be a whole number"),
            (self.create_type({"total_bytes_sec": "100"}), "total_bytes_sec must be 4096 to"),
        ]:
            volume = objects.Volume(id=str(uuid.uuid4()), _name_id=None, size=1, volume_type_id=volume_type.id)
            with self.assertRaisesRegex(exception.Invalid, cause):
                self.driver.create_volume(volume)
            self.assertEqual(names(search=volume.id), [])


class Groups(CinderTest):
    def members_of(self, group):
        return objects.VolumeList.get_all_by_generic_group(self.context, group.id)

    def check_group(self, is_consistent):
        specs = {"consistent_group_snapshot_enabled": "<is> True"} if is_consistent else {}
        group_type = group_types.create(self.context, str(uuid.uuid4()), specs)
        volume_type = self.create_type()
        group = self.settle(self.groups.create(self.context, None, None, group_type["id"], [volume_type.id]))
        members = [self.create(volume_type=volume_type, group=group) for _ in range(2)]
        for member in members:
            write(member.name, 0, member.id.encode())
        group_snapshot = self.settle(self.groups.create_group_snapshot(self.context, self.settle(group), None, None))
        snapshots = objects.SnapshotList.get_all_for_group_snapshot(self.context, group_snapshot.id)
        marks = {show(name_of(each))["labels"].get("archipelago/group") for each in snapshots}
        self.assertEqual((len(marks), None in marks), (1, not is_consistent))

        for source in {"group_snapshot_id": group_snapshot.id}, {"source_group_id": group.id}:
            copy = self.settle(self.groups.create_from_src(self.context, None, **source))
            for each in self.members_of(copy):
                origin = each.source_volid or objects.Snapshot.get_by_id(self.context, each.snapshot_id).volume_id
                self.assertEqual(read(each.name, 0, 36).decode(), origin)
                self.assertEqual(each.provider_id.split("/")[1], show(each.name)["id"])
        self.groups.delete_group_snapshot(self.context, group_snapshot)
        self.await_removal(group_snapshot)
        self.assertEqual(names(search=members[0].name), [members[0].name])

    def test_consistent(self):
        self.check_group(True)

    def test_generic(self):
        self.check_group(False)

    def test_a_group_of_the_older_api_keeps_the_record_of_a_protected_volume(self):
        volume_type, group_type = self.create_type(), group_types.get_default_cgsnapshot_type()
        group = self.settle(self.groups.create(self.context, None, None, group_type["id"], [volume_type.id]))
        kept, other = (self.create(volume_type=volume_type, group=group) for _ in range(2))
        admin.post("volumes", kept.name, "protect")
        self.groups.delete(self.context, self.settle(group), delete_volumes=True)
        group = self.settle(group, "error")
        self.assertEqual((self.reload(kept).status, names(search=other.name)), ("available", []))
        admin.post("volumes", kept.name, "unprotect")
        self.groups.delete(self.context, group, delete_volumes=True)
        self.await_removal(group)
        self.assertEqual(names(search=kept.name), [])


class Existing(CinderTest):
    def manage(self, name, status="available"):
        volume = self.api.manage_existing(
            self.context, HOST, None, {"source-name": name}, volume_type=self.create_type()
        )
        return self.settle(volume, status)

    def test_manages_and_unmanages(self):
        name = str(uuid.uuid4())
        admin.post("volumes", body={"name": name, "size": 8 * MIB})
        write(name, 0, b"early")
        admin.post("volumes", name, "snapshot", body={"name": f"{name}@1"})
        write(name, 0, b"later")
        volume = self.manage(name)
        self.assertEqual((volume.size, show(volume.name)["size"], read(volume.name, 0, 5)), (1, GIB, b"later"))
        repeated = self.driver.manage_existing(volume, {"source-name": name})
        self.assertEqual(repeated, {"provider_id": volume.provider_id})

        page = {"limit": 1000, "offset": 0, "sort_keys": ["reference"], "sort_dirs": ["asc"]}
        rows = self.api.get_manageable_snapshots(self.context, HOST, None, **page)
        row = next(each for each in rows if each["reference"] == {"source-name": f"{name}@1"})
        self.assertEqual((row["safe_to_manage"], row["source_reference"]), (True, {"source-name": volume.name}))
        snapshot = self.settle(self.api.manage_existing_snapshot(self.context, row["reference"], volume))
        self.api.revert_to_snapshot(self.context, self.reload(volume), snapshot)
        self.settle(volume)
        self.assertEqual((show(volume.name)["size"], read(volume.name, 0, 5)), (GIB, b"early"))

        rows = self.api.get_manageable_volumes(self.context, HOST, None, **page)
        row = next(each for each in rows if each["reference"] == {"source-name": volume.name})
        self.assertEqual((row["safe_to_manage"], row["cinder_id"]), (False, volume.id))
        self.api.delete_snapshot(self.context, self.settle(snapshot), unmanage_only=True)
        self.await_removal(snapshot)
        self.delete(volume, unmanage_only=True)
        self.assertEqual(show(volume.name)["labels"], {})
        self.assertEqual(len(names(search=volume.name)), 2)

    def test_manages_a_snapshot_by_its_suffix(self):
        name = str(uuid.uuid4())
        admin.post("volumes", body={"name": name, "size": GIB})
        view = admin.post("volumes", name, "snapshot", body={"name": f"{name}@monday"})
        volume = self.manage(name)
        snapshot = self.settle(self.api.manage_existing_snapshot(self.context, {"source-name": "monday"}, volume))
        self.assertEqual(show(f"{volume.name}@{snapshot.name}")["id"], view["id"])

    def test_refuses_a_volume_with_another_user(self):
        managed, opened, foreign = (str(uuid.uuid4()) + "-disk" for _ in range(3))
        admin.post("volumes", self.create().name, "rename", body={"name": managed})
        admin.post("volumes", body={"name": opened, "size": MIB})
        admin.post("volumes", opened, "open", body={"sticky": True})
        admin.post("volumes", body={"name": foreign, "size": MIB, "labels": {"ganeti.volume": "disk"}})
        for name in managed, opened, foreign:
            self.delete(self.manage(name, "error_managing"))
            self.assertIn(name, names())

    def test_manages_a_volume_from_the_trash(self):
        volume = self.create()
        self.delete(volume)
        admin.post("trash", volume.name, "restore", body={})
        self.assertEqual(self.manage(volume.name).provider_id, volume.provider_id)
