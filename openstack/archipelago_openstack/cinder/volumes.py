"""The volumes and snapshots in Archipelago that belong to Cinder's records.

A record finds its entry by name, which survives a site restore and a promotion. `provider_id` is CLUSTER/ID, and finds
an entry that an operator has renamed. An id means another entry in another cluster, so it never counts there. Cinder
also gives the record of a copy the `provider_id` of its source, so the entry's label must name the record.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from cinder import objects

from archipelago_openstack.api import AdminApi
from archipelago_openstack.cinder.classes import class_field
from archipelago_openstack.cinder.volume_types import check_type, class_of_type
from archipelago_openstack.errors import ArchipelagoError

GIB = 1 << 30
VOLUME_LABEL = "openstack/volume"
SNAPSHOT_LABEL = "openstack/snapshot"
PROJECT_LABEL = "openstack/project"
# Starts the suffix of a snapshot that exists only during one call of the driver.
TEMPORARY_SUFFIX = "cinder-temporary-"
# For how long a client that has just disconnected may still count as attached.
DETACH_SECONDS = 5
# The first clone of an image may unpack it.
CREATE_FROM_IMAGE_SECONDS = 3600
PAGE_ENTRIES = 1000


@dataclass(frozen=True)
class Entry:
    """A volume or snapshot in Archipelago."""

    cluster_id: str
    id: str

    @property
    def ref(self) -> str:
        return f"id:{self.id}"

    @property
    def provider_id(self) -> str:
        return f"{self.cluster_id}/{self.id}"

    @property
    def pinned_export(self) -> str:
        return f"pinned/{self.ref}/{self.cluster_id}"


def name_of(record: Any) -> str:
    if not isinstance(record, objects.Snapshot):
        return str(record.name)
    suffix = group_suffix(record.group_snapshot_id) if record.group_snapshot_id else record.name
    return f"{record.volume_name}@{suffix}"


def group_suffix(group_snapshot_id: str) -> str:
    return f"group-snapshot-{group_snapshot_id}"


def labels_of(record: Any) -> dict[str, str]:
    key = SNAPSHOT_LABEL if isinstance(record, objects.Snapshot) else VOLUME_LABEL
    return {key: record.id, **({PROJECT_LABEL: record.project_id} if record.project_id else {})}


def _is_labeled_as(record: Any, labels: dict[str, str]) -> bool:
    if isinstance(record, objects.Snapshot):
        return bool(labels.get(SNAPSHOT_LABEL) == record.id)
    # After a migration, the source belongs to a record with another id.
    return labels.get(VOLUME_LABEL) in (record.id, record.name_id)


class Volumes:
    def __init__(self, api: AdminApi) -> None:
        self.api = api

    def find(self, record: Any) -> Entry | None:
        view = self._locate(name_of(record)) or self._locate_renamed(record)
        return None if view is None else Entry(view["clusterId"], view["id"])

    def get(self, record: Any) -> Entry:
        entry = self.find(record)
        if entry is None:
            hint = "if it is in the trash, run `archipelago trash restore`"
            raise ArchipelagoError("not-found", f"Archipelago has no '{name_of(record)}'", hint)
        return entry

    def entry_of(self, view: Any) -> Entry:
        return Entry(self.api.get("node")["clusterId"], view["id"])

    def list(self, **query: str) -> Iterator[Any]:
        while page := self.api.get("volumes", limit=str(PAGE_ENTRIES), **query):
            yield from page
            query["after"] = page[-1]["name"]

    def create(self, volume: Any, *route: str, **source: object) -> dict[str, str]:
        """Creates a volume through one of the routes that create or clone. Returns the update of its record."""
        limits = check_type(volume.volume_type_id, volume.size)
        body = {"name": volume.name, "size": volume.size * GIB, "labels": labels_of(volume), **source}
        body.update(class_field(self.api, class_of_type(volume.volume_type_id)))
        timeout_seconds = CREATE_FROM_IMAGE_SECONDS if "file" in source else None
        entry = self.entry_of(self.api.request("POST", route, {"ifMissing": "true"}, body, timeout_seconds))
        if any(limits.values()):
            self.api.post("volumes", entry.ref, "limits", body=limits)
        return {"provider_id": entry.provider_id}

    def resize(self, volume: Any, entry: Entry, size_gib: int) -> None:
        limits = check_type(volume.volume_type_id, size_gib)
        self.api.post("volumes", entry.ref, "resize", body={"size": size_gib * GIB})
        if any(limits.values()):
            self.api.post("volumes", entry.ref, "limits", body=limits)

    def take_snapshot(self, volume: Entry, name: str) -> Entry:
        view = self.api.post("volumes", volume.ref, "snapshot", body={"name": name}, ifMissing="true")
        return Entry(volume.cluster_id, view["id"])

    def label(self, record: Any, entry: Entry) -> dict[str, str]:
        """Returns the update of the record."""
        self.api.post("volumes", entry.ref, "labels", body=labels_of(record))
        return {"provider_id": entry.provider_id}

    def revert(self, volume: Entry, snapshot: Entry) -> None:
        _when_detached(lambda: self.api.post("volumes", volume.ref, "revert", body={"snapshot": snapshot.ref}))

    def remove(self, ref: str, permanent: bool = False) -> None:
        _when_detached(lambda: self.api.delete("volumes", ref, ifExists="true", permanent=str(permanent).lower()))

    def remove_temporary_snapshots(self, volume: Entry) -> None:
        """Removes what a crash of cinder-volume has left."""
        for view in self.list(origin=volume.ref, kind="snapshot", fields="id,name"):
            if f"@{TEMPORARY_SUFFIX}" in view["name"]:
                self.remove(f"id:{view['id']}", permanent=True)

    def _locate_renamed(self, record: Any) -> Any:
        cluster_id, _, entry_id = (record.provider_id or "").partition("/")
        view = self._locate(f"id:{entry_id}") if entry_id.isdigit() else None
        if view is None or view["clusterId"] != cluster_id or "replaced" in view:
            return None
        return view if _is_labeled_as(record, self.api.get("volumes", f"id:{entry_id}")["labels"]) else None

    def _locate(self, ref: str) -> Any:
        # Unlike the route that shows a volume, this one queries no other node.
        try:
            return self.api.get("volumes", ref, "uri")
        except ArchipelagoError as error:
            if error.code != "not-found":
                raise
            return None


def _when_detached(request: Callable[[], object]) -> object:
    deadline = time.monotonic() + DETACH_SECONDS
    while True:
        try:
            return request()
        except ArchipelagoError as error:
            if error.code != "in-use" or time.monotonic() > deadline:
                raise
        time.sleep(0.2)
