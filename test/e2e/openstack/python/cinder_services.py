"""Cinder's real scheduler, volume and backup services in this process, on SQLite and an in-memory message bus."""

import functools
import time
import unittest
import uuid
from pathlib import Path
from unittest import mock

import cinder.common.config
import cinder.privsep
import os_brick.privileged
from cinder import context, exception, objects, rpc, service
from cinder.backup import api as backup_api
from cinder.db import migration
from cinder.group import api as group_api
from cinder.volume import api as volume_api
from cinder.volume import qos_specs, volume_types
from glance_service import ImageService, start_store
from oslo_config import cfg
from oslo_log import log

from cluster import API_URL, DEAD_URL, TOKEN_FILE, socket_of, start_cluster

CONFIGURATION = f"""
[DEFAULT]
host = cinder
transport_url = fake:/
state_path = /tmp/cinder
log_file = /tmp/cinder.log
rpc_response_timeout = 300
service_down_time = 3600
scheduler_max_attempts = 1
scheduler_driver_init_wait_time = 1
quota_volumes = -1
quota_snapshots = -1
quota_gigabytes = -1
enable_force_upload = true
allow_compression_on_image_upload = true
backup_driver = cinder.backup.drivers.archipelago.PosixBackupDriver
backup_posix_path = /tmp/cinder/backups
backup_file_size = 67108864
backup_sha_block_size_bytes = 4194304
backup_compression_algorithm = zstd
[database]
connection = sqlite:////tmp/cinder/cinder.db
sqlite_synchronous = false
[oslo_concurrency]
lock_path = /tmp/cinder
[backend_defaults]
volume_driver = archipelago_openstack.cinder.ArchipelagoDriver
max_over_subscription_ratio = 1000
archipelago_api = {DEAD_URL},{API_URL}
archipelago_token_file = {TOKEN_FILE}
archipelago_nbd_socket = {socket_of("n1")}
archipelago_image_bucket = glance/images
archipelago_image_locations = true
archipelago_host_nodes = alias:n3
[first]
volume_backend_name = first
[second]
volume_backend_name = second
"""
WAIT_SECONDS = 240
HOST = "cinder@first#first"

images = ImageService()


@functools.cache
def start_services():
    """Returns the manager of the backend `first`."""
    start_cluster()
    start_store()
    Path("/tmp/cinder").mkdir()
    Path("/tmp/cinder.conf").write_text(CONFIGURATION)
    cfg.CONF([], project="cinder", default_config_files=["/tmp/cinder.conf"])
    log.setup(cfg.CONF, "cinder")
    # The test runs as root.
    cinder.privsep.sys_admin_pctxt.set_client_mode(False)
    os_brick.privileged.default.set_client_mode(False)
    mock.patch("cinder.image.glance.get_remote_image_service", lambda _, image_id: (images, image_id)).start()
    mock.patch("cinder.image.glance.get_default_image_service", lambda: images).start()
    mock.patch("cinder.compute.API").start()
    migration.db_sync()
    rpc.init(cfg.CONF)
    service.Service.create(binary="cinder-scheduler").start()
    backends = [
        service.Service.create(host=f"cinder@{name}", service_name=name, binary="cinder-volume", coordination=True)
        for name in ("first", "second")
    ]
    for each in backends:
        each.start()
        assert each.manager.driver.initialized
    backups = service.Service.create(binary="cinder-backup", service_name="backup", coordination=True)
    backups.start()
    eventually(backups.manager.is_working)
    backups.manager.publish_service_capabilities(context.get_admin_context())
    return backends[0].manager


def eventually(condition):
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, "the condition has not become true"
        time.sleep(0.05)


class CinderTest(unittest.TestCase):
    def setUp(self):
        self.manager = start_services()
        self.driver = self.manager.driver
        self.context = context.RequestContext("user", "project", is_admin=True, roles=["admin", "member", "reader"])
        self.context.service_roles = ["service"]
        self.api, self.groups, self.backups = volume_api.API(), group_api.API(), backup_api.API()

    def settle(self, record, status="available"):
        """Waits for the end of the record's operation, and returns its new state."""

        def load():
            return type(record).get_by_id(self.context, record.id)

        def has_ended():
            current = load().status
            return current.startswith("error") or not current.endswith(("ing", "backing-up", "restoring-backup"))

        eventually(has_ended)
        self.assertEqual(load().status, status)
        return load()

    def await_removal(self, record):
        def is_gone():
            try:
                self.assertNotEqual(type(record).get_by_id(self.context, record.id).status, "error_deleting")
            except exception.NotFound:
                return True
            return False

        eventually(is_gone)

    def create_type(self, qos=None, **extra_specs):
        name = str(uuid.uuid4())
        type_id = volume_types.create(self.context, name, {"volume_backend_name": "first", **extra_specs})["id"]
        if qos is not None:
            qos_specs.associate_qos_with_type(self.context, qos_specs.create(self.context, name, qos).id, type_id)
        return objects.VolumeType.get_by_id(self.context, type_id)

    def create(self, size=1, status="available", **options):
        if not {"snapshot", "source_volume", "volume_type"} & set(options):
            options["volume_type"] = self.create_type()
        return self.settle(self.api.create(self.context, size, None, None, **options), status)

    def snapshot(self, volume):
        return self.settle(self.api.create_snapshot_force(self.context, volume, None, None))

    def delete(self, volume, **options):
        self.api.delete(self.context, self.reload(volume), **options)
        self.await_removal(volume)

    def reload(self, volume):
        return objects.Volume.get_by_id(self.context, volume.id)

    def attach(self, volume, host, instance=None):
        """Attaches as Nova does, and returns the attachment."""
        instance = instance or str(uuid.uuid4())
        attachment = self.api.attachment_create(self.context, self.reload(volume), instance, {"host": host})
        volume = self.reload(volume)
        volume.status, volume.attach_status = "in-use", "attached"
        volume.save()
        attachment.attach_status = "attached"
        attachment.save()
        # Only the database has the connector.
        return objects.VolumeAttachment.get_by_id(self.context, attachment.id)

    def detach(self, attachment):
        self.api.attachment_delete(self.context, objects.VolumeAttachment.get_by_id(self.context, attachment.id))
