"""Consistent snapshots and clones of Cinder's groups. Archipelago keeps no record of a group's members."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from typing import Any

from cinder import exception

from archipelago_openstack.cinder.volumes import TEMPORARY_SUFFIX, Entry, Volumes, group_suffix

LOG = logging.getLogger(__name__)

MAX_VOLUMES = 32


def snapshot_group(volumes: Volumes, group_snapshot: Any, snapshots: Sequence[Any]) -> list[dict[str, str]]:
    """Returns the updates of the snapshots."""
    entries = _take_snapshots(volumes, [each.volume for each in snapshots], group_suffix(group_snapshot.id))
    return [
        {"id": snapshot.id, "status": "available", **volumes.label(snapshot, entries[index])}
        for index, snapshot in enumerate(snapshots)
    ]


def clone_snapshots(volumes: Volumes, members: Sequence[Any], snapshots: Sequence[Entry]) -> list[dict[str, str]]:
    """Returns the updates of the members. Cinder passes them in the order of their sources."""
    return [
        {"id": member.id, **volumes.create(member, "snapshots", snapshots[index].ref, "clone")}
        for index, member in enumerate(members)
    ]


def clone_group(volumes: Volumes, group: Any, members: Sequence[Any], sources: Sequence[Any]) -> list[dict[str, str]]:
    """A repetition keeps a complete set of clones. It fails with `exists` on a partial set from another instant."""
    clones = [entry for entry in map(volumes.find, members) if entry]
    if len(clones) == len(members):
        for index, member in enumerate(members):
            volumes.resize(member, clones[index], member.size)
        return [{"id": member.id, "provider_id": clones[index].provider_id} for index, member in enumerate(members)]
    snapshots = _take_snapshots(volumes, sources, TEMPORARY_SUFFIX + group.id)
    try:
        return clone_snapshots(volumes, members, snapshots)
    finally:
        for snapshot in snapshots:
            volumes.remove(snapshot.ref, permanent=True)


def delete_members(members: Sequence[Any], delete: Callable[[Any], None]) -> tuple[dict[str, str], list[Any]]:
    """Returns the updates of the group and its members. Cinder itself would drop the record of a busy member."""
    updates = []
    for member in members:
        try:
            delete(member)
        except exception.CinderException as error:
            LOG.error("Cannot delete %s with its group: %s", member.name, error)
            is_busy = isinstance(error, (exception.VolumeIsBusy, exception.SnapshotIsBusy))
            updates.append({"id": member.id, "status": "available" if is_busy else "error_deleting"})
        else:
            updates.append({"id": member.id, "status": "deleted"})
    return {"status": "deleted" if all(each["status"] == "deleted" for each in updates) else "error"}, updates


def _take_snapshots(volumes: Volumes, members: Sequence[Any], suffix: str) -> list[Entry]:
    if len(members) > MAX_VOLUMES:
        reason = f"a consistent snapshot covers at most {MAX_VOLUMES} volumes, and the group has {len(members)}"
        raise exception.InvalidGroup(reason=reason)
    if not members:
        return []
    entries = [volumes.get(member) for member in members]
    body = {"suffix": suffix, "volumes": [entry.ref for entry in entries]}
    views = volumes.api.post("snapshot-groups", body=body, ifMissing="true")
    return [Entry(entries[0].cluster_id, view["id"]) for view in views]
