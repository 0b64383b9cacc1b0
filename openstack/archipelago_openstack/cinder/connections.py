"""Attachments, as shared sticky opens.

An attachment opens the volume for the node of its host, and gets an export that is bound to that open. Closing the
open fences the host. All attachments of one host share the open, so the invariant is: a node's open stays while
Cinder's database has an attachment that uses the node.

Cinder writes that database after the driver has returned, which leaves three races:
- A new attachment has no connector yet. A detach therefore first waits until the database shows it. If it never does,
  because Nova has given up, the open is closed.
- Two concurrent detaches each count the other's attachment. Their close is deferred, and decided again at the volume's
  next attachment, which is that of an evacuation, and with each report to the scheduler.
- A repeated detach may still run when its attachment is gone, and must not take a new one with an equal connector for
  it. A detach therefore reads the candidates first, and counts all attachments as in use if one of those is gone.

One process serves a backend, so this state is kept in memory. Its start closes the opens that a crash has left.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from cinder import context, db, objects
from oslo_concurrency import lockutils

from archipelago_openstack import PROTOCOL
from archipelago_openstack.cinder.volumes import Entry, Volumes
from archipelago_openstack.errors import ArchipelagoError
from archipelago_openstack.transport import TRANSIENT_CODES

LOG = logging.getLogger(__name__)

# For how long after `attach` Cinder may still record the connector.
RECORDING_SECONDS = 20
# Moving the ownership only saves latency, so a node that is down must not delay a detach for long.
MOVE_SECONDS = 10


@dataclass(frozen=True)
class Unrecorded:
    """An open whose connector Cinder is about to record."""

    entry: Entry
    node: str
    # The attachments without a connector, of which one gets it.
    reserved: set[str]
    deadline: float


class Connections:
    def __init__(self, volumes: Volumes, socket: str, host_nodes: Mapping[str, str]) -> None:
        self._volumes = volumes
        self._api = volumes.api
        self._socket = socket
        self._host_nodes = {host.lower(): node for host, node in host_nodes.items()}
        # By volume id.
        self._unrecorded: dict[str, Unrecorded] = {}
        # By volume id: the nodes whose open a detach has left for another attachment, or a failed attach has left.
        self._deferred: dict[str, tuple[Entry, set[str]]] = {}

    def attach(self, volume: Any, connector: Mapping[str, Any], is_recorded: bool = True) -> dict[str, Any]:
        """`is_recorded` is false for the driver's own connections, which never get an attachment."""
        host = connector["host"]
        node = self._host_nodes.get(host.lower()) or self._api.get("hosts", host, "node")["node"]
        entry, is_read_only = self._volumes.get(volume), _is_read_only(volume.id)
        with _lock(volume.id):
            attachments = self._read_attachments(volume.id)
            self._close_deferred(volume.id, attachments)
            try:
                self._api.post("volumes", entry.ref, "open", body={"shared": True, "sticky": True, "node": node})
                view = self._api.get("volumes", entry.ref, "uri", node=node, bound="true")
            except ArchipelagoError as error:
                # The open may exist, and Cinder calls no detach for a failed attachment.
                if error.code in TRANSIENT_CODES:
                    self._defer(volume.id, entry, node)
                raise
            reserved = {each.id for each in attachments if not each.connector}
            if reserved and is_recorded:
                self._unrecorded[volume.id] = Unrecorded(entry, node, reserved, time.monotonic() + RECORDING_SECONDS)
        details = {"node": node, "reconnect_seconds": view["reconnectSeconds"], "read_only": is_read_only}
        return self._describe(view["guestExport"], discard=True, **details)

    def attach_snapshot(self, snapshot: Entry) -> dict[str, Any]:
        """A snapshot is read-only, and needs no open."""
        return self._describe(snapshot.pinned_export)

    def detach(self, volume: Any, connector: Mapping[str, Any] | None) -> None:
        # The connections of cinder-backup and of migrations have no attachment.
        candidates = [each for each in _list_attachments(volume.id) if each.connector == connector]
        entry = self._volumes.find(volume)
        if entry is None:
            return
        with _lock(volume.id):
            if not connector:
                # A forced detach without a connector applies to all hosts.
                self._close(entry, self._api.get("volumes", entry.ref)["hold"]["nodes"])
                self._deferred.pop(volume.id, None)
                return
            attachments = self._read_attachments(volume.id)
            own = candidates[0] if candidates else None
            if own and {each.id for each in candidates} <= {each.id for each in attachments}:
                attachments = [each for each in attachments if each.id != own.id]
            hosts = self._read_hosts()
            nodes = _nodes_of(own, hosts) if own else hosts.get(connector.get("host", "").lower(), set())
            self._close_unused(volume.id, entry, nodes, attachments, hosts)

    def reconcile(self) -> None:
        for volume_id in {*self._deferred, *self._unrecorded}:
            try:
                with _lock(volume_id):
                    self._close_deferred(volume_id, self._read_attachments(volume_id))
            except ArchipelagoError as error:
                LOG.warning("Cannot close the unused opens of volume %s yet: %s", volume_id, error)

    def close_abandoned(self, backend: str) -> None:
        """An open with a client stays, because the database may have been restored to an earlier state."""
        records = objects.VolumeList.get_all_by_host(context.get_admin_context(), backend)
        try:
            rows, hosts = list(self._volumes.list(kind="volume", state="open", fields="id,name")), self._read_hosts()
        except ArchipelagoError as error:
            LOG.warning("Cannot search for abandoned opens: %s", error)
            return
        names, ids = {row["name"] for row in rows}, {row["id"] for row in rows}
        for volume in records:
            # This saves the requests of `find` for each volume that is not open.
            may_be_open = volume.name in names or (volume.provider_id or "").partition("/")[2] in ids
            if may_be_open and not _may_be_copied(volume):
                try:
                    self._close_idle(volume, hosts)
                except ArchipelagoError as error:
                    LOG.warning("Cannot close the abandoned opens of volume %s: %s", volume.id, error)

    def _close_idle(self, volume: Any, hosts: Mapping[str, set[str]]) -> None:
        entry = self._volumes.find(volume)
        if entry is None:
            return
        view = self._api.get("volumes", entry.ref)
        attachments = [each for each in _list_attachments(volume.id) if each.connector or each.attach_time]
        used = [_nodes_of(each, hosts) for each in attachments]
        # An attachment of Cinder's old API may lack its host.
        if all(used):
            busy = {client["node"] for client in view["attached"]} | set(view.get("unresponsiveNodes", []))
            self._close(entry, set(view["hold"]["sticky"]).difference(busy, *used))

    def _describe(self, export: str, **details: object) -> dict[str, Any]:
        return {"driver_volume_type": PROTOCOL, "data": {"socket": self._socket, "export": export, **details}}

    def _read_attachments(self, volume_id: str) -> list[Any]:
        """Waits for an attachment that Cinder is recording."""
        pending = self._unrecorded.pop(volume_id, None)
        while True:
            attachments = _list_attachments(volume_id)
            candidates = [each for each in attachments if pending and each.id in pending.reserved]
            if pending is None or any(each.connector for each in candidates):
                return attachments
            if not candidates or time.monotonic() > pending.deadline:
                # An attachment of Cinder's old API is in use without a connector.
                if all(each.attach_status == "reserved" for each in candidates):
                    self._defer(volume_id, pending.entry, pending.node)
                return attachments
            time.sleep(0.1)

    def _defer(self, volume_id: str, entry: Entry, node: str) -> None:
        self._deferred.setdefault(volume_id, (entry, set()))[1].add(node)

    def _read_hosts(self) -> dict[str, set[str]]:
        hosts = {each["host"].lower(): set(each["nodes"]) for each in self._api.get("hosts")}
        return {**hosts, **{host: {node} for host, node in self._host_nodes.items()}}

    def _close_deferred(self, volume_id: str, attachments: list[Any]) -> None:
        if volume_id in self._deferred:
            self._close_unused(volume_id, self._deferred[volume_id][0], set(), attachments, self._read_hosts())

    def _close_unused(
        self, volume_id: str, entry: Entry, nodes: set[str], attachments: list[Any], hosts: Mapping[str, set[str]]
    ) -> None:
        nodes = nodes | self._deferred.get(volume_id, (entry, set()))[1]
        used = {node for each in attachments for node in _nodes_of(each, hosts)}
        self._close(entry, nodes - used)
        if nodes & used:
            self._deferred[volume_id] = (entry, nodes & used)
        else:
            self._deferred.pop(volume_id, None)

    def _close(self, entry: Entry, nodes: Iterable[str]) -> None:
        remaining = []
        for node in nodes:
            try:
                remaining = self._api.post("volumes", entry.ref, "close", node=node, ifOpen="true")["nodes"]
            except ArchipelagoError as error:
                # The removal of the volume or of the node has ended the open.
                if error.code not in ("not-found", "removed"):
                    raise
        if len(remaining) == 1:
            self._move_ownership(entry, remaining[0])

    def _move_ownership(self, entry: Entry, node: str) -> None:
        """After a live migration, the source's node may still own the volume, and every request would pass it."""
        try:
            self._api.request(
                "POST", ("volumes", entry.ref, "migrate"), {}, {"to": node}, MOVE_SECONDS, is_retried=False
            )
        except ArchipelagoError as error:
            LOG.warning("Cannot move the ownership of volume %s to node %s: %s", entry.ref, node, error)


def _lock(volume_id: str) -> Any:
    return lockutils.lock(f"archipelago-connections-{volume_id}", do_log=False)


def _is_read_only(volume_id: str) -> bool:
    """Cinder's own `access_mode` ignores this flag in the request of a tenant, whose volume object lacks it."""
    return bool(db.volume_admin_metadata_get(context.get_admin_context(), volume_id).get("readonly") == "True")


def _may_be_copied(volume: Any) -> bool:
    """cinder-backup, and the migration of another backend, connect without an attachment."""
    is_migrating = volume.migration_status not in (None, "success", "error")
    return is_migrating or volume.status in ("backing-up", "restoring-backup")


def _list_attachments(volume_id: str) -> list[Any]:
    """Reads the database, because the volume object of a request may be outdated."""
    return list(objects.VolumeAttachmentList.get_all_by_volume_id(context.get_admin_context(), volume_id))


def _nodes_of(attachment: Any, hosts: Mapping[str, set[str]]) -> set[str]:
    """Includes the node of the connection, because its host may have been renamed since."""
    host = (attachment.connector or {}).get("host") or attachment.attached_host or ""
    node = (attachment.connection_info or {}).get("node")
    return hosts.get(host.lower(), set()) | ({node} if node else set())
