"""The methods that Cinder calls. Each can be repeated after a timeout."""

from __future__ import annotations

import importlib.metadata
import logging
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from cinder import coordination, exception
from cinder.volume import configuration, driver, volume_utils
from oslo_config import cfg

from archipelago_openstack import PROTOCOL
from archipelago_openstack.cinder import classes, existing, groups
from archipelago_openstack.cinder.connections import Connections
from archipelago_openstack.cinder.images import Images
from archipelago_openstack.cinder.interfaces import check_interfaces
from archipelago_openstack.cinder.options import OPTIONS, create_api
from archipelago_openstack.cinder.volume_types import check_type, class_of_type
from archipelago_openstack.cinder.volumes import GIB, PROJECT_LABEL, Volumes, name_of
from archipelago_openstack.connector import register_connector
from archipelago_openstack.errors import ArchipelagoError

LOG = logging.getLogger(__name__)

# Several services need the conditional close.
ACTIVE_ACTIVE_LEVEL = 8
# Spans all services, so that two records cannot both take one existing entry.
MANAGE_LOCK = "archipelago-manage"

cfg.CONF.register_opts(OPTIONS, group=configuration.SHARED_CONF_GROUP)
register_connector()


@contextmanager
def cinder_errors() -> Iterator[None]:
    """Several of Cinder's operations set the status `error` only for its own exceptions."""
    try:
        yield
    except ArchipelagoError as error:
        raise exception.VolumeBackendAPIException(data=str(error)) from error


class ArchipelagoDriver(driver.VolumeDriver):  # type: ignore[misc]
    VERSION = importlib.metadata.version("archipelago-openstack")
    SUPPORTS_ACTIVE_ACTIVE = True

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.configuration.append_config_values(OPTIONS)

    @staticmethod
    def get_driver_options() -> list[Any]:
        return OPTIONS

    @cinder_errors()
    def do_setup(self, context: Any) -> None:
        check_interfaces(ArchipelagoDriver)
        options = self.configuration
        self._api = create_api(options)
        self._volumes = Volumes(self._api)
        self._connections = Connections(self._volumes, options.archipelago_nbd_socket, options.archipelago_host_nodes)
        self._images = Images(self._volumes, self._connections, options)

    @cinder_errors()
    def check_for_setup_error(self) -> None:
        level = self._api.get("cluster")["level"]
        if self.cluster_name and level < ACTIVE_ACTIVE_LEVEL:
            subject = "with Cinder's option `cluster`, the driver"
            message = f"{subject} needs feature level {ACTIVE_ACTIVE_LEVEL}, and Archipelago is at {level}"
            raise ArchipelagoError("conflict", message, "upgrade it, and run `archipelago cluster upgrade --finish`")
        if self._api.get("whoami")["role"] == "reader":
            raise ArchipelagoError("forbidden", "the token in archipelago_token_file must have the role operator")
        # This service gets no request before this method has returned, but the others of its cluster do.
        self._connections.clean_up(self.cluster_name or self.host, is_start=True, is_alone=not self.cluster_name)

    def _update_volume_stats(self) -> None:
        stats = {
            "volume_backend_name": self.configuration.safe_get("volume_backend_name") or PROTOCOL,
            "vendor_name": "Archipelago",
            "driver_version": self.VERSION,
            "storage_protocol": PROTOCOL,
            "reserved_percentage": self.configuration.safe_get("reserved_percentage"),
            "max_over_subscription_ratio": self.configuration.safe_get("max_over_subscription_ratio"),
            "thin_provisioning_support": True,
            "thick_provisioning_support": False,
            "multiattach": True,
            "online_extend_support": True,
            "consistent_group_snapshot_enabled": True,
            "QoS_support": True,
            "replication_enabled": False,
            "shared_targets": False,
            "sparse_copy_volume": True,
        }
        try:
            stats.update(_capacity_of(self._read_space()), location_info=self._read_location())
        except ArchipelagoError as error:
            LOG.error("Cannot read the capacity of Archipelago: %s", error)
            stats.update(backend_state="down", total_capacity_gb=0, free_capacity_gb=0)
        else:
            stats.update(backend_state="up")
            self._connections.clean_up(self.cluster_name or self.host)
        self._stats = stats

    def _read_space(self) -> Any:
        """Classes may share disks, so their free space has no sum. A full one must not stop the scheduler."""
        store = self._api.get("cluster")["store"]
        listed = classes.list_classes(self._api) if store["kind"] == "rados" else []
        known = [each for each in listed if each["availableBytes"] is not None]
        if len(listed) < 2 or not known:
            return store
        return {
            "usedBytes": sum(each["usedBytes"] for each in known),
            "availableBytes": max(each["availableBytes"] for each in known),
        }

    def _read_location(self) -> str:
        return f"{PROTOCOL}:{self._api.get('node')['clusterId']}"

    # Volumes

    @cinder_errors()
    def create_volume(self, volume: Any) -> dict[str, str]:
        return self._volumes.create(volume, "volumes")

    @cinder_errors()
    def create_volume_from_snapshot(self, volume: Any, snapshot: Any) -> dict[str, str]:
        return self._volumes.create(volume, "snapshots", self._volumes.get(snapshot).ref, "clone")

    @cinder_errors()
    def create_cloned_volume(self, volume: Any, src_vref: Any) -> dict[str, str]:
        return self._volumes.create(volume, "volumes", self._volumes.get(src_vref).ref, "clone")

    @cinder_errors()
    def extend_volume(self, volume: Any, new_size: int) -> None:
        self._volumes.resize(volume, self._volumes.get(volume), int(new_size))

    @cinder_errors()
    def delete_volume(self, volume: Any) -> None:
        entry = self._volumes.find(volume)
        if entry is not None:
            with _busy_as(exception.VolumeIsBusy, volume_name=volume.name):
                self._volumes.remove_temporary_snapshots(entry)
                self._volumes.remove(entry.ref)

    @cinder_errors()
    def retype(self, context: Any, volume: Any, new_type: Any, diff: Any, host: Any) -> bool:
        limits = check_type(new_type["id"], volume.size)
        entry = self._volumes.get(volume)
        # After a failure the volume keeps its type, so the limits change last.
        classes.move(self._api, entry.ref, class_of_type(new_type["id"]))
        self._api.post("volumes", entry.ref, "limits", body=limits)
        return True

    @cinder_errors()
    def migrate_volume(self, context: Any, volume: Any, host: Any) -> tuple[bool, None]:
        """Two backends on one cluster have the same volumes, so only a volume in another class than its type's moves.

        In a retype, the volume still has its old type. Cinder calls this only if the extra specs do not differ then.
        """
        if host["capabilities"].get("location_info") != self._read_location():
            return False, None
        classes.move(self._api, self._volumes.get(volume).ref, class_of_type(volume.volume_type_id))
        return True, None

    @cinder_errors()
    def update_migrated_volume(
        self, ctxt: Any, volume: Any, new_volume: Any, original_volume_status: str
    ) -> dict[str, Any]:
        """The copy keeps its name. Cinder swaps the records' `provider_id` itself, so the update must not have it."""
        self._volumes.label(volume, self._volumes.get(new_volume))
        return {"_name_id": new_volume.name_id, "provider_location": new_volume.provider_location}

    @cinder_errors()
    def accept_transfer(self, context: Any, volume: Any, new_user: str, new_project: str) -> None:
        self._api.post("volumes", self._volumes.get(volume).ref, "labels", body={PROJECT_LABEL: new_project})

    # Snapshots

    @cinder_errors()
    def create_snapshot(self, snapshot: Any) -> dict[str, str]:
        entry = self._volumes.take_snapshot(self._volumes.get(snapshot.volume), name_of(snapshot))
        return self._volumes.label(snapshot, entry)

    @cinder_errors()
    def delete_snapshot(self, snapshot: Any) -> None:
        entry = self._volumes.find(snapshot)
        if entry is not None:
            with _busy_as(exception.SnapshotIsBusy, snapshot_name=snapshot.name):
                self._volumes.remove(entry.ref)

    @cinder_errors()
    def revert_to_snapshot(self, context: Any, volume: Any, snapshot: Any) -> None:
        entry = self._volumes.get(volume)
        self._volumes.revert(entry, self._volumes.get(snapshot))
        # A revert also restores the size, which for a managed snapshot need not be whole GiB.
        self._api.post("volumes", entry.ref, "resize", body={"size": volume.size * GIB})

    def snapshot_revert_use_temp_snapshot(self) -> bool:
        """A revert is atomic."""
        return False

    # Connections

    def validate_connector(self, connector: dict[str, Any]) -> None:
        if not isinstance(connector.get("host"), str) or not connector["host"]:
            raise exception.InvalidConnectorException(missing="host")

    @cinder_errors()
    def initialize_connection(self, volume: Any, connector: dict[str, Any]) -> dict[str, Any]:
        return self._connections.attach(volume, connector)

    @cinder_errors()
    def terminate_connection(self, volume: Any, connector: dict[str, Any] | None, **kwargs: Any) -> None:
        self._connections.detach(volume, connector)

    @cinder_errors()
    def initialize_connection_snapshot(self, snapshot: Any, connector: Any, **kwargs: Any) -> dict[str, Any]:
        return self._connections.attach_snapshot(self._volumes.get(snapshot))

    def create_export(self, context: Any, volume: Any, connector: Any) -> None:
        """Every node exports every volume."""

    def ensure_export(self, context: Any, volume: Any) -> None:
        """Opens are sticky, so they survive every restart."""

    def remove_export(self, context: Any, volume: Any) -> None:
        """`terminate_connection` has ended the host's access."""

    def create_export_snapshot(self, context: Any, snapshot: Any, connector: Any) -> None:
        """Every node exports every snapshot."""

    def remove_export_snapshot(self, context: Any, snapshot: Any) -> None:
        """A snapshot has no open to close."""

    # Images

    @cinder_errors()
    def clone_image(
        self, context: Any, volume: Any, image_location: Any, image_meta: dict[str, Any], image_service: Any
    ) -> tuple[dict[str, str] | None, bool]:
        update = self._images.clone(volume, image_meta)
        return update, update is not None

    @cinder_errors()
    def copy_image_to_volume(
        self, context: Any, volume: Any, image_service: Any, image_id: str, disable_sparse: bool = False
    ) -> None:
        self._images.download(context, volume, image_service, image_id)

    @cinder_errors()
    def copy_volume_to_image(self, context: Any, volume: Any, image_service: Any, image_meta: dict[str, Any]) -> None:
        self._images.upload(context, volume, image_service, image_meta)

    # Groups. Cinder has generic versions of these methods, but not for the groups of its older consistency group API.

    def create_group(self, context: Any, group: Any) -> dict[str, str]:
        return {"status": "available"}

    def update_group(self, context: Any, group: Any, add_volumes: Any = None, remove_volumes: Any = None) -> Any:
        return None, None, None

    def delete_group(self, context: Any, group: Any, volumes: Any) -> tuple[Any, Any]:
        return groups.delete_members(volumes, self.delete_volume)

    def delete_group_snapshot(self, context: Any, group_snapshot: Any, snapshots: Any) -> tuple[Any, Any]:
        return groups.delete_members(snapshots, self.delete_snapshot)

    @cinder_errors()
    def create_group_snapshot(self, context: Any, group_snapshot: Any, snapshots: Any) -> tuple[Any, Any]:
        if not volume_utils.is_group_a_cg_snapshot_type(group_snapshot):
            raise NotImplementedError
        return {"status": "available"}, groups.snapshot_group(self._volumes, group_snapshot, snapshots)

    @cinder_errors()
    def create_group_from_src(
        self,
        context: Any,
        group: Any,
        volumes: Any,
        group_snapshot: Any = None,
        snapshots: Any = None,
        source_group: Any = None,
        source_vols: Any = None,
    ) -> tuple[None, Any]:
        if source_vols and volume_utils.is_group_a_cg_snapshot_type(group):
            return None, groups.clone_group(self._volumes, group, volumes, source_vols)
        if source_vols:
            return None, [
                {"id": volume.id, **self.create_cloned_volume(volume, source_vols[index])}
                for index, volume in enumerate(volumes)
            ]
        entries = [self._volumes.get(snapshot) for snapshot in snapshots or []]
        return None, groups.clone_snapshots(self._volumes, volumes, entries)

    # Existing volumes and snapshots

    @cinder_errors()
    def manage_existing_get_size(self, volume: Any, existing_ref: dict[str, str]) -> int:
        return existing.size_in_gib(existing.inspect(self._volumes, volume, existing_ref))

    @cinder_errors()
    @coordination.synchronized(MANAGE_LOCK)  # type: ignore[misc]
    def manage_existing(self, volume: Any, existing_ref: dict[str, str]) -> dict[str, str]:
        return existing.manage(self._volumes, volume, existing_ref)

    @cinder_errors()
    def unmanage(self, volume: Any) -> None:
        existing.unmanage(self._volumes, volume)

    @cinder_errors()
    def get_manageable_volumes(self, cinder_volumes: Any, *page: Any) -> Any:
        rows = existing.list_manageable(self._volumes, "volume", cinder_volumes)
        return volume_utils.paginate_entries_list(rows, *page)

    @cinder_errors()
    def manage_existing_snapshot_get_size(self, snapshot: Any, existing_ref: dict[str, str]) -> int:
        return existing.size_in_gib(existing.inspect(self._volumes, snapshot, existing_ref))

    @cinder_errors()
    @coordination.synchronized(MANAGE_LOCK)  # type: ignore[misc]
    def manage_existing_snapshot(self, snapshot: Any, existing_ref: dict[str, str]) -> dict[str, str]:
        return existing.manage(self._volumes, snapshot, existing_ref)

    @cinder_errors()
    def unmanage_snapshot(self, snapshot: Any) -> None:
        existing.unmanage(self._volumes, snapshot)

    @cinder_errors()
    def get_manageable_snapshots(self, cinder_snapshots: Any, *page: Any) -> Any:
        rows = existing.list_manageable(self._volumes, "snapshot", cinder_snapshots)
        return volume_utils.paginate_entries_list(rows, *page)


@contextmanager
def _busy_as(error_type: Any, **details: str) -> Iterator[None]:
    """With a busy error, Cinder makes the record available again. `conflict` means that the entry is protected."""
    try:
        yield
    except ArchipelagoError as error:
        if error.code not in ("in-use", "conflict"):
            raise
        LOG.warning("Archipelago refuses the removal: %s", error)
        raise error_type(**details) from error


def _capacity_of(store: dict[str, Any]) -> dict[str, Any]:
    if store.get("unknown") or store["availableBytes"] is None:
        return {"total_capacity_gb": "unknown", "free_capacity_gb": "unknown"}
    return {
        "total_capacity_gb": round((store["usedBytes"] + store["availableBytes"]) / GIB, 2),
        "free_capacity_gb": round(store["availableBytes"] / GIB, 2),
    }
