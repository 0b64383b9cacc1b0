"""Attachments, fencing, and the races between Cinder's database and the driver."""

import contextlib
import socket
import uuid
from unittest import mock

import eventlet
from archipelago_openstack.cinder.opens import parse_marks
from archipelago_openstack.disk import Disk
from archipelago_openstack.errors import ArchipelagoError
from cinder import compute, context, exception, objects
from cinder_services import CinderTest, eventually
from eventlet.event import Event

from cluster import GIB, admin, names, read, show, socket_of


def connect(attachment):
    return Disk(socket_of(attachment.connection_info["node"]), attachment.connection_info["export"])


def open_nodes(volume):
    return sorted(show(volume.name)["hold"]["sticky"])


def marks_of(volume):
    return parse_marks(show(volume.name)["labels"])


def without_local_locks():
    """Two services share none."""
    return mock.patch("archipelago_openstack.cinder.connections._lock", lambda _: contextlib.nullcontext())


class Attachments(CinderTest):
    def create_shared(self):
        return self.create(volume_type=self.create_type(multiattach="<is> True"))

    def new_driver(self, **options):
        """Starts the driver of another service of this backend."""
        driver = type(self.driver)(configuration=self.driver.configuration, host="other@first", **options)
        driver.do_setup(self.context)
        driver.check_for_setup_error()
        return driver

    def assert_fenced(self, guest):
        with self.assertRaises(OSError), guest:
            guest.write(b"stale")

    def test_live_migration_moves_the_open_and_the_ownership(self):
        volume, instance = self.create(), str(uuid.uuid4())
        source = self.attach(volume, "compute2", instance)
        with connect(source) as guest:
            guest.write(b"moved")
            target = self.attach(volume, "COMPUTE3", instance)
            self.assertEqual(open_nodes(volume), ["n2", "n3"])
        self.detach(source)
        self.assertEqual((open_nodes(volume), show(volume.name)["owner"]["node"]), (["n3"], "n3"))
        self.api.extend_attached_volume(self.context, self.reload(volume), 2)
        self.settle(volume, "in-use")
        with connect(target) as guest:
            self.assertEqual((guest.size, guest.read(5)), (2 * GIB, b"moved"))

    def test_evacuation_fences_the_old_guest_for_good(self):
        volume, instance = self.create(), str(uuid.uuid4())
        old = self.attach(volume, "compute2", instance)
        guest = connect(old)
        # Nova reserves the volume before it deletes the old attachment.
        self.api.attachment_create(self.context, self.reload(volume), instance)
        self.detach(old)
        self.assert_fenced(guest)
        self.driver.initialize_connection(volume, {"host": "compute2"})
        self.assertRaises(OSError, connect, old)
        self.assertEqual(read(volume.name, 0, 5), bytes(5))

    def test_closes_only_for_the_last_attachment_of_a_node(self):
        volume = self.create_shared()
        first, second, third = (self.attach(volume, host) for host in ("compute3", "compute3", "alias"))
        with connect(third) as guest:
            self.detach(first)
            self.detach(second)
            guest.write(b"alive")
        self.detach(third)
        self.assertEqual(open_nodes(volume), [])

    def test_a_connection_without_an_attachment_leaves_the_guest_of_its_host(self):
        volume = self.create()
        attachment, connector = self.attach(volume, socket.gethostname()), {"host": socket.gethostname(), "ip": "::1"}
        self.driver.initialize_connection(volume, connector)
        self.driver.terminate_connection(volume, connector)
        with connect(attachment) as guest:
            self.driver.get_volume_stats(refresh=True)
            guest.write(b"alive")

    def test_a_detach_waits_for_an_attachment_that_is_being_recorded(self):
        volume = self.create_shared()
        first = self.attach(volume, "compute2")
        second = self.api.attachment_create(self.context, self.reload(volume), str(uuid.uuid4()))
        export = self.driver.initialize_connection(volume, {"host": "compute2"})["data"]["export"]
        detach = eventlet.spawn(self.detach, first)
        eventlet.sleep(1)
        second.connector = {"host": "compute2"}
        second.save()
        detach.wait()
        with Disk(socket_of("n2"), export) as guest:
            guest.write(b"alive")

    def test_a_late_repetition_of_a_detach_leaves_the_next_guest_of_its_host(self):
        for is_overlapping in False, True:
            volume, instance = self.create_shared(), str(uuid.uuid4())
            old, proceed = self.attach(volume, "compute2", instance), Event()
            # A resize on one host attaches before it detaches, and a rebuild afterwards.
            new = self.attach(volume, "compute2", instance) if is_overlapping else None
            with self.stall_next_lookup(proceed):
                late = eventlet.spawn(self.driver.terminate_connection, volume, old.connector)
                eventlet.sleep(0.5)
            self.detach(old)
            with connect(new or self.attach(volume, "compute2", instance)) as guest:
                proceed.send()
                late.wait()
                guest.write(b"alive")

    def stall_next_lookup(self, proceed):
        find = self.driver._volumes.find
        return mock.patch.object(self.driver._volumes, "find", lambda record: proceed.wait() or find(record))

    def test_closes_the_open_of_a_failed_attachment_at_the_next_report(self):
        volume, get = self.create(), self.driver._api.get

        def fail_for_the_export(*path, **query):
            if "bound" in query:
                raise ArchipelagoError("unavailable", "no node responds")
            return get(*path, **query)

        with (
            mock.patch.object(self.driver._api, "get", fail_for_the_export),
            self.assertRaises(exception.VolumeBackendAPIException),
        ):
            self.driver.initialize_connection(volume, {"host": "compute2"})
        self.assertEqual(open_nodes(volume), ["n2"])
        self.driver.get_volume_stats(refresh=True)
        self.assertEqual(open_nodes(volume), [])

    def test_closes_the_open_of_an_attachment_that_nova_has_given_up(self):
        volume = self.create()
        reserved = self.api.attachment_create(self.context, self.reload(volume), str(uuid.uuid4()))
        self.driver.initialize_connection(volume, {"host": "compute2"})
        self.detach(reserved)
        self.assertEqual(open_nodes(volume), ["n2"])
        self.driver.get_volume_stats(refresh=True)
        self.assertEqual(open_nodes(volume), [])

    def test_keeps_the_open_of_an_attachment_of_the_old_api(self):
        volume = self.create()
        self.api.attach(self.context, volume, str(uuid.uuid4()), None, "/dev/vdb", "rw")
        self.driver.initialize_connection(volume, {"host": "compute2"})
        with mock.patch("archipelago_openstack.cinder.opens.MARK_SECONDS", -1):
            self.driver.get_volume_stats(refresh=True)
        self.assertEqual(open_nodes(volume), ["n2"])

    def test_concurrent_detaches_fence_at_once(self):
        """Both calls precede both changes of the database."""
        volume = self.create_shared()
        first, second = (self.attach(volume, "compute2") for _ in range(2))
        guest = connect(first)
        for _ in "request", "repetition":
            self.driver.terminate_connection(volume, first.connector)
        guest.write(b"alive")
        self.new_driver().terminate_connection(volume, second.connector)
        self.assert_fenced(guest)
        self.assertEqual(marks_of(volume), [])

    def attach_as_0_7_0(self, volume):
        """That version has set no mark, and no tag in the connector."""
        admin.post("volumes", volume.name, "open", body={"shared": True, "sticky": True, "node": "n2"})
        export = admin.get("volumes", volume.name, "uri", node="n2", bound="true")["guestExport"]
        attachment = self.api.attachment_create(self.context, self.reload(volume), str(uuid.uuid4()))
        attachment.connector, attachment.connection_info = {"host": "compute2"}, {"node": "n2", "export": export}
        attachment.save()
        attachment.finish_attach(attachment.instance_uuid, "compute2", "/dev/vdb")
        return objects.VolumeAttachment.get_by_id(self.context, attachment.id)

    def test_detaches_the_attachments_of_the_previous_version(self):
        volume = self.create_shared()
        attachments = [self.attach_as_0_7_0(volume), self.attach_as_0_7_0(volume), self.attach(volume, "compute2")]
        self.driver.check_for_setup_error()
        guest = connect(attachments[0])
        for index in 0, 2, 1:
            guest.write(b"alive")
            self.detach(attachments[index])
        self.assert_fenced(guest)

    def test_concurrent_detaches_of_the_previous_version_fence_at_the_next_attachment(self):
        volume = self.create_shared()
        attachments = [self.attach_as_0_7_0(volume) for _ in range(2)]
        guest = connect(attachments[0])
        for each in attachments:
            self.driver.terminate_connection(volume, each.connector)
        for each in attachments:
            each.destroy()
        guest.write(b"alive")
        self.new_driver().initialize_connection(volume, {"host": "compute3"})
        self.assert_fenced(guest)

    def test_a_detach_leaves_an_open_that_another_service_has_just_renewed(self):
        volume = self.create_shared()
        first, other, later = self.attach(volume, "compute2"), self.new_driver(), []
        second = self.api.attachment_create(self.context, self.reload(volume), str(uuid.uuid4()))
        post = self.driver._api.post

        def attach_before_the_close(*route, **options):
            if route[2] == "close" and not later:
                connector = {"host": "compute2"}
                later.append(other.initialize_connection(volume, connector)["data"]["export"])
                second.connector = connector
                second.save()
            return post(*route, **options)

        with without_local_locks(), mock.patch.object(self.driver._api, "post", attach_before_the_close):
            self.detach(first)
        with Disk(socket_of("n2"), later[0]) as guest:
            guest.write(b"alive")

    def test_works_without_conditions_on_a_node_of_the_previous_version(self):
        volume, request = self.create(), self.driver._api.request

        def refuse_new_parameters(method, path, query, *rest, **options):
            if {"revision", "ifRevision", "ifUnused"} & set(query):
                raise ArchipelagoError("invalid-argument", "unknown parameter")
            return request(method, path, query, *rest, **options)

        with mock.patch.object(self.driver._api, "request", refuse_new_parameters):
            lost, attachment = self.attach(self.create(), "compute2"), self.attach(volume, "compute2")
            lost.destroy()
            guests = [connect(lost), connect(attachment)]
            self.driver.check_for_setup_error()
            self.detach(attachment)
        with guests[0]:
            guests[0].write(b"alive")
        self.assert_fenced(guests[1])

    def test_a_detach_fences_although_a_killed_service_has_left_a_mark(self):
        volume, instance = self.create(), str(uuid.uuid4())
        old = self.attach(volume, "compute2", instance)
        guest = connect(old)
        self.api.attachment_create(self.context, self.reload(volume), instance)
        self.new_driver().initialize_connection(volume, {"host": "compute2"})
        with mock.patch("archipelago_openstack.cinder.connections.RECORDING_SECONDS", 1):
            self.detach(old)
        self.assert_fenced(guest)

    def test_no_clean_up_closes_an_open_with_a_client(self):
        volume = self.create()
        attachment, get = self.attach(volume, "compute2"), self.driver._api.get
        attachment.destroy()

        def hide_clients(*path, **query):
            """The client connects after the driver's own check."""
            return {**get(*path, **query), "attached": []} if len(path) == 2 else get(*path, **query)

        with connect(attachment) as guest, mock.patch.object(self.driver._api, "get", hide_clients):
            self.driver.get_volume_stats(refresh=True)
            self.driver.check_for_setup_error()
            guest.write(b"alive")
        eventually(lambda: self.driver.get_volume_stats(refresh=True) and open_nodes(volume) == [])

    def test_a_report_removes_the_marks_and_leaves_the_opens_of_an_operator(self):
        volume = self.create()
        self.attach(volume, "compute2")
        admin.post("volumes", volume.name, "open", body={"shared": True, "sticky": True, "node": "n3"})
        self.driver.get_volume_stats(refresh=True)
        self.assertEqual((open_nodes(volume), marks_of(volume)), (["n2", "n3"], []))

    def test_a_start_in_a_cluster_leaves_the_connections_of_the_other_services(self):
        volume = self.create()
        volume.cluster_name = "cluster@first#first"
        volume.save()
        self.api.attachment_create(self.context, self.reload(volume), str(uuid.uuid4()))
        self.driver.initialize_connection(volume, {"host": "compute2"})
        other = self.new_driver(cluster_name="cluster@first")
        self.assertEqual(open_nodes(volume), ["n2"])
        with mock.patch("archipelago_openstack.cinder.opens.MARK_SECONDS", -1):
            other.get_volume_stats(refresh=True)
        self.assertEqual((open_nodes(volume), marks_of(volume)), ([], []))

    def test_a_retype_leaves_the_open_of_an_idle_guest_at_every_step(self):
        instance = str(uuid.uuid4())
        volume = self.create(volume_type=self.create_type(volume_backend_name="second"))
        old = self.attach(volume, "compute2", instance)
        # Between two backends on one cluster, only a change of the QoS spec makes Cinder copy the volume.
        new_type = self.create_type(qos={"consumer": "back-end", "total_iops_sec": "10000"})
        swap = compute.API().update_server_volume
        swap.reset_mock()
        self.api.retype(self.context, self.reload(volume), new_type.id, "on-demand")
        eventually(lambda: swap.called)
        target = objects.Volume.get_by_id(self.context, swap.call_args.args[3])
        new, save, moved = self.attach(target, "compute2", instance), objects.VolumeAttachment.save, Event()
        self.detach(old)

        def clean_up_before_the_move(attachment):
            self.driver.check_for_setup_error()
            save(attachment)
            moved.send()

        # The deletion of the temporary record would take along an attachment that has not moved yet.
        with (
            mock.patch.object(objects.VolumeAttachment, "save", clean_up_before_the_move),
            mock.patch("cinder.volume.rpcapi.VolumeAPI.delete_volume"),
        ):
            self.api.migrate_volume_completion(self.context, self.reload(volume), self.reload(target), False)
        self.assertTrue(moved.ready())
        self.driver.get_volume_stats(refresh=True)
        guest = connect(new)
        guest.write(b"alive")
        self.detach(new)
        self.assert_fenced(guest)

    def test_a_forced_detach_closes_all_hosts(self):
        volume = self.create_shared()
        for host in "compute2", "compute3":
            self.attach(volume, host)
        self.driver.terminate_connection(volume, None, force=True)
        self.assertEqual(open_nodes(volume), [])

    def test_a_forced_detach_with_a_connector_fences_at_the_next_report(self):
        volume = self.create()
        attachment = self.attach(volume, "compute2")
        guest = connect(attachment)
        self.api.terminate_connection(self.context, self.reload(volume), {"host": "compute2"})
        self.api.detach(self.context, self.reload(volume), attachment.id)
        self.driver.get_volume_stats(refresh=True)
        self.assert_fenced(guest)
        self.assertEqual(open_nodes(volume), [])

    def test_refuses_a_host_without_a_node(self):
        with self.assertRaisesRegex(exception.VolumeBackendAPIException, "elsewhere"):
            self.driver.initialize_connection(self.create(), {"host": "elsewhere"})

    def test_deletes_a_volume_whose_attachment_was_never_recorded(self):
        volume = self.create()
        self.driver.initialize_connection(volume, {"host": "compute2"})
        self.delete(volume)
        self.assertEqual(names(search=volume.name), [])

    def test_a_start_closes_only_the_idle_opens_that_no_attachment_uses(self):
        lost, shared, backed_up, hostless = (self.create_shared() for _ in range(4))
        self.api.attachment_create(self.context, self.reload(lost), str(uuid.uuid4()))
        self.attach(shared, "compute3")
        backed_up.status = "backing-up"
        backed_up.save()
        self.api.attach(self.context, hostless, str(uuid.uuid4()), None, "/dev/vdb", "rw")
        volumes = [lost, shared, backed_up, hostless, self.create()]
        exports = [self.driver.initialize_connection(each, {"host": "compute2"})["data"]["export"] for each in volumes]
        with Disk(socket_of("n2"), exports[-1]) as guest:
            self.driver.check_for_setup_error()
            guest.write(b"alive")
        self.assertEqual([open_nodes(each) for each in volumes], [[], ["n3"], ["n2"], ["n2"], ["n2"]])

    def test_a_start_closes_the_open_of_a_renamed_volume(self):
        volume, name = self.create(), str(uuid.uuid4())
        self.driver.initialize_connection(volume, {"host": "compute2"})
        admin.post("volumes", volume.name, "rename", body={"name": name})
        self.driver.check_for_setup_error()
        self.assertEqual(show(name)["hold"]["sticky"], [])

    def test_a_start_continues_after_an_error_for_one_volume(self):
        volumes = [self.create(), self.create()]
        for volume in volumes:
            self.driver.initialize_connection(volume, {"host": "compute2"})
        api, refs, failed = self.driver._api, {f"id:{show(each.name)['id']}" for each in volumes}, []
        post = api.post

        def fail_once(*route, **options):
            if route[1] in refs and not failed:
                failed.append(route[1])
                raise ArchipelagoError("timeout", "no response")
            return post(*route, **options)

        with mock.patch.object(api, "post", fail_once), self.assertLogs("archipelago_openstack", "WARNING"):
            self.driver.check_for_setup_error()
        self.assertEqual(sorted(open_nodes(each) for each in volumes), [[], ["n2"]])

    def test_a_start_succeeds_without_the_list_of_open_volumes(self):
        failing = mock.patch.object(self.driver._volumes, "list", side_effect=ArchipelagoError("timeout", "none"))
        with failing, self.assertLogs("archipelago_openstack", "WARNING"):
            self.driver.check_for_setup_error()

    def test_marks_a_read_only_volume_for_a_tenant_too(self):
        volume, tenant = self.create(), context.RequestContext("user", "project", roles=["member", "reader"])
        for is_read_only in True, False:
            self.api.update_readonly_flag(self.context, self.reload(volume), is_read_only)
            connection = self.driver.initialize_connection(
                objects.Volume.get_by_id(tenant, volume.id), {"host": "alias"}
            )
            self.assertIs(connection["data"]["read_only"], is_read_only)

    def test_exports_a_snapshot_for_backups(self):
        data = self.driver.initialize_connection_snapshot(self.snapshot(self.create()), {"host": "any"})["data"]
        with Disk(data["socket"], data["export"]) as disk:
            self.assertEqual((disk.size, disk.writable()), (GIB, False))
