"""Attachments, as shared sticky opens.

An attachment opens the volume for the node of its host, and gets an export that is bound to that open. Closing the
open fences the host. All attachments of one host share the open, so the invariant is: a node's open stays while a
connection uses the node. `opens.py` decides that, from Cinder's database and from marks on the volume.

Any number of services may run this at once, and none keeps any state:
1. An attach sets its mark, and then opens the volume.
2. A close reads the volume's marks and revision, then the database, and is conditional on that revision. Archipelago
   refuses it if a mark or an open has come in between, and the service then decides again.

A detach fences, at the latest with the next report. A clean-up never does: Archipelago refuses its close while the node
has a client.
"""

from __future__ import annotations

import logging
import time
import uuid
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from cinder import context, exception, objects
from cinder.db import api as db
from cinder.volume import volume_utils
from oslo_concurrency import lockutils

from archipelago_openstack import PROTOCOL
from archipelago_openstack.cinder.opens import (
    ATTACHING,
    DETACHING,
    NAMED,
    TAG,
    Attachment,
    Mark,
    Opens,
    key_of,
    parse_marks,
)
from archipelago_openstack.cinder.volumes import VOLUME_LABEL, Entry, Volumes
from archipelago_openstack.errors import ArchipelagoError

LOG = logging.getLogger(__name__)

# For how long a detach waits until Cinder records a new connection of the same node.
RECORDING_SECONDS = 20
POLL_SECONDS = 0.25
# For how long a detach repeats a close that other requests overtake.
CONTENTION_SECONDS = 120
# The timeout of a request that is tried once, because its failure must not fail or delay the operation.
OPTIONAL_SECONDS = 10


@dataclass(frozen=True)
class Reading:
    """The basis of a close."""

    entry: Entry
    view: Any
    opens: Opens


class Connections:
    def __init__(self, volumes: Volumes, socket: str, host_nodes: Mapping[str, str]) -> None:
        self._volumes = volumes
        self._api = volumes.api
        self._socket = socket
        self._host_nodes = {host.lower(): node for host, node in host_nodes.items()}

    def attach(self, volume: Any, connector: dict[str, Any], is_recorded: bool = True) -> dict[str, Any]:
        """`is_recorded` is false for the driver's own connections, which never get an attachment."""
        host = connector["host"]
        node = self._host_nodes.get(host.lower()) or self._api.get("hosts", host, "node")["node"]
        entry, is_read_only = self._volumes.get(volume), _is_read_only(volume.id)
        if is_recorded and any(map(_is_reserved, _list_attachments(volume))):
            connector[TAG] = uuid.uuid4().hex
        with _lock(entry):
            outdated = self._complete_detaches(volume, entry, node)
            mark = Mark.create(ATTACHING, node, key_of(connector), time.time())
            self._set_mark(entry, mark, outdated)
            try:
                self._api.post("volumes", entry.ref, "open", body={"shared": True, "sticky": True, "node": node})
                # If the open was slow, this restarts the wait of a detach.
                self._set_mark(entry, replace(mark, time=int(time.time())))
                view = self._api.get("volumes", entry.ref, "uri", node=node, bound="true")
            except ArchipelagoError:
                # The open may exist, and Cinder calls no detach for a failed attachment.
                self._try("expire a mark", entry, "labels", {mark.label: replace(mark, time=0).value})
                raise
        details = {"node": node, "reconnect_seconds": view["reconnectSeconds"], "read_only": is_read_only}
        return self._describe(view["guestExport"], discard=True, **details)

    def attach_snapshot(self, snapshot: Entry) -> dict[str, Any]:
        """A snapshot is read-only, and needs no open."""
        return self._describe(snapshot.pinned_export)

    def detach(self, volume: Any, connector: Mapping[str, Any] | None) -> None:
        # The connections of cinder-backup and of migrations have no attachment.
        candidates = [each for each in _list_attachments(volume) if each.connector == connector]
        entry = self._volumes.find(volume)
        if entry is None:
            return
        if not connector:
            # A forced detach without a connector applies to all hosts.
            view = self._api.get("volumes", entry.ref)
            for node in view["hold"]["nodes"]:
                self._close(entry, node)
            self._remove_marks(entry, parse_marks(view["labels"]))
            return
        hosts = self._read_hosts()
        host = connector.get("host", "").lower()
        for node in _nodes_of(candidates[0], hosts) if candidates else frozenset(hosts.get(host, set())):
            self._release(volume, entry, node, key_of(connector), [each.id for each in candidates])

    def clean_up(self, backend: str, *, is_start: bool = False, is_alone: bool = False) -> None:
        """Closes the abandoned opens of the nodes with a mark. A start checks all opens, such as those of 0.7.0.

        `is_alone` declares that no request of any service is in flight, so that no mark protects an open.
        """
        try:
            rows = list(self._volumes.list(kind="volume", state="open", fields="id,name,labels"))
        except ArchipelagoError as error:
            LOG.warning("Cannot search for abandoned opens: %s", error)
            return
        for row in rows:
            try:
                found = self._find_record(row, backend) if is_start or parse_marks(row["labels"]) else None
                if found is not None:
                    self._close_abandoned(*found, is_start, is_alone)
            except ArchipelagoError as error:
                LOG.warning("Cannot close the abandoned opens of volume %s: %s", row["name"], error)

    def _release(self, volume: Any, entry: Entry, node: str, key: str, candidates: list[str]) -> None:
        """Ends one connection, and closes the node's open if that was the last."""
        deadline, is_marked = time.monotonic() + CONTENTION_SECONDS, False
        first_seen: dict[Mark, float] = {}
        while time.monotonic() < deadline:
            with _lock(entry):
                reading = self._read(volume, entry)
                opens, now = reading.opens, time.monotonic()
                own_marks = [mark for mark in opens.marks if mark.subject == key and not mark.is_detach]
                pending = [mark for mark in opens.pending_marks(node) if mark not in own_marks]
                # A repeated detach may still run when its attachment is gone, and must not take another one for it.
                is_current = candidates and set(candidates) <= {each.id for each in opens.attachments}
                if node in opens.nodes and opens.has_other_attachment(node, candidates[0] if is_current else None):
                    if is_marked:
                        return
                    # The next reading shows whether concurrent detaches have ended the other attachments.
                    subject = NAMED + candidates[0] if len(candidates) == 1 else key
                    mark = Mark.create(DETACHING, node, subject, time.time())
                    self._set_mark(entry, mark, own_marks + opens.obsolete_marks())
                    is_marked = True
                    continue
                is_recording = any(now < first_seen.setdefault(mark, now) + RECORDING_SECONDS for mark in pending)
                if not (is_recording and node in opens.nodes) and self._fence(reading, node):
                    # A pending attach may open the volume again, and then needs its mark.
                    ended = [mark for mark in opens.marks if mark.node == node and mark not in pending]
                    self._remove_marks(entry, ended)
                    return
            time.sleep(POLL_SECONDS)
        raise _contention_error(volume)

    def _complete_detaches(self, volume: Any, entry: Entry, node: str) -> list[Mark]:
        """Fences the hosts whose detach has counted an attachment that is gone by now, as an evacuation requires.

        Returns the marks that the new connection of `node` makes obsolete.
        """
        # Unlike the route that shows a volume, this one queries no other node.
        if not parse_marks(self._api.get("volumes", entry.ref, "uri")["labels"]):
            return []
        deadline = time.monotonic() + CONTENTION_SECONDS
        while time.monotonic() < deadline:
            reading = self._read(volume, entry)
            detaches = [mark for mark in reading.opens.marks if mark.is_detach]
            abandoned = [mark.node for mark in detaches if reading.opens.is_abandoned(mark.node)]
            if not abandoned:
                # The new connection may be for the very attachment that a failed detach has marked.
                return reading.opens.obsolete_marks() + [mark for mark in detaches if mark.node == node]
            self._fence(reading, abandoned[0])
        raise _contention_error(volume)

    def _find_record(self, row: Any, backend: str) -> tuple[Any, Entry] | None:
        """Returns the record and the entry of a listed volume, if its opens are this backend's to close."""
        try:
            volume = objects.Volume.get_by_id(context.get_admin_context(), row["labels"][VOLUME_LABEL])
        except (KeyError, exception.VolumeNotFound):
            return None
        if not volume.host or volume_utils.extract_host(volume.service_topic_queue) != backend:
            return None
        entry = None if _may_be_copied(volume) else self._volumes.find(volume)
        return (volume, entry) if entry is not None and entry.id == row["id"] else None

    def _close_abandoned(self, volume: Any, entry: Entry, is_start: bool, is_alone: bool) -> None:
        kept: set[str] = set()
        with _lock(entry):
            while True:
                reading = self._read(volume, entry)
                opens = reading.opens
                if is_alone:
                    opens = replace(opens, marks=[replace(mark, time=0) for mark in opens.marks])
                nodes = opens.nodes if is_start else [mark.node for mark in opens.marks]
                node = next((each for each in nodes if each not in kept and opens.is_abandoned(each)), None)
                if node is None:
                    self._remove_marks(entry, opens.obsolete_marks())
                    return
                if reading.opens.has_unfinished_detach(node):
                    self._fence(reading, node)
                elif self._close_unused(reading, node):
                    LOG.info("Closed the abandoned open of volume %s at node %s", volume.id, node)
                kept.add(node)

    def _read(self, volume: Any, entry: Entry) -> Reading:
        """The order matters: a mark is removed only after the database has changed, so one of the two shows it."""
        try:
            view = self._api.get("volumes", entry.ref, revision="true")
        except ArchipelagoError as error:
            # A node of version 0.7.0 refuses the parameter.
            if error.code != "invalid-argument":
                raise
            view = self._api.get("volumes", entry.ref)
        records = _list_attachments(volume)
        hosts = self._read_hosts() if records else {}
        attachments = [
            Attachment(each.id, each.connector and key_of(each.connector), _nodes_of(each, hosts), _is_reserved(each))
            for each in records
        ]
        opens = Opens(view["hold"]["sticky"], parse_marks(view["labels"]), attachments, time.time())
        return Reading(entry, view, opens)

    def _read_hosts(self) -> dict[str, set[str]]:
        hosts = {each["host"].lower(): set(each["nodes"]) for each in self._api.get("hosts")}
        return {**hosts, **{host: {node} for host, node in self._host_nodes.items()}}

    def _fence(self, reading: Reading, node: str, **conditions: str) -> bool:
        """Closes the open, also under a client. Returns false if the reading is outdated."""
        if "revision" not in reading.view:
            self._close(reading.entry, node)
            return True
        try:
            self._close(reading.entry, node, ifRevision=str(reading.view["revision"]), **conditions)
        except ArchipelagoError as error:
            if error.code != "conflict":
                raise
            return False
        return True

    def _close_unused(self, reading: Reading, node: str) -> bool:
        """A client may be a guest that the database lacks, because it was restored to an earlier state."""
        view = reading.view
        # Below feature level 8, this is the only check.
        if node not in {client["node"] for client in view["attached"]} | set(view.get("unresponsiveNodes", [])):
            try:
                return self._fence(reading, node, ifUnused="true")
            except ArchipelagoError as error:
                if error.code != "in-use":
                    raise
        LOG.warning("Volume %s has no attachment at node %s, but stays open for a client there", view["name"], node)
        return False

    def _close(self, entry: Entry, node: str, **conditions: str) -> None:
        try:
            remaining = self._api.post("volumes", entry.ref, "close", node=node, ifOpen="true", **conditions)["nodes"]
        except ArchipelagoError as error:
            # The removal of the volume or of the node has ended the open.
            if error.code not in ("not-found", "removed"):
                raise
            return
        if len(remaining) == 1:
            # After a live migration, the source's node may still own the volume, and every request would pass it.
            self._try(f"move the ownership to node {remaining[0]}", entry, "migrate", {"to": remaining[0]})

    def _set_mark(self, entry: Entry, mark: Mark, outdated: Iterable[Mark] = ()) -> None:
        changes = _removal_of(outdated)
        changes[mark.label] = mark.value
        self._api.post("volumes", entry.ref, "labels", body=changes)

    def _remove_marks(self, entry: Entry, marks: list[Mark]) -> None:
        if marks:
            self._try("remove its marks", entry, "labels", _removal_of(marks))

    def _try(self, action: str, entry: Entry, route: str, body: object) -> None:
        try:
            self._api.request("POST", ("volumes", entry.ref, route), {}, body, OPTIONAL_SECONDS, is_retried=False)
        except ArchipelagoError as error:
            LOG.warning("Volume %s: cannot %s: %s", entry.ref, action, error)

    def _describe(self, export: str, **details: object) -> dict[str, Any]:
        return {"driver_volume_type": PROTOCOL, "data": {"socket": self._socket, "export": export, **details}}


def _lock(entry: Entry) -> Any:
    """Below feature level 8, a close has no conditions. Only one service may run then, and this orders its requests."""
    return lockutils.lock(f"archipelago-connections-{entry.id}", do_log=False)


def _contention_error(volume: Any) -> ArchipelagoError:
    return ArchipelagoError("timeout", f"other requests keep changing the opens of volume {volume.id}", "try again")


def _removal_of(marks: Iterable[Mark]) -> dict[str, str | None]:
    return {mark.label: None for mark in marks}


def _is_read_only(volume_id: str) -> bool:
    """Cinder's own `access_mode` ignores this flag in the request of a tenant, whose volume object lacks it."""
    return bool(db.volume_admin_metadata_get(context.get_admin_context(), volume_id).get("readonly") == "True")


def _may_be_copied(volume: Any) -> bool:
    """cinder-backup, and the migration of another backend, connect without an attachment."""
    is_migrating = volume.migration_status not in (None, "success", "error")
    return is_migrating or volume.status in ("backing-up", "restoring-backup")


def _list_attachments(volume: Any) -> list[Any]:
    """Reads the database, because the volume object of a request may be outdated.

    The last step of a migration moves the attachments from the temporary record, which has given the volume its
    `name_id`, to the original one. They are read in that order, so that none is missed.
    """
    admin = context.get_admin_context()
    ids = dict.fromkeys([volume.name_id, volume.id])
    lists = [objects.VolumeAttachmentList.get_all_by_volume_id(admin, volume_id) for volume_id in ids]
    return list({each.id: each for attachments in lists for each in attachments}.values())


def _is_reserved(attachment: Any) -> bool:
    return not attachment.connector and not attachment.attach_time


def _nodes_of(attachment: Any, hosts: Mapping[str, set[str]]) -> frozenset[str]:
    """Includes the node of the connection, because its host may have been renamed since."""
    host = (attachment.connector or {}).get("host") or attachment.attached_host or ""
    node = (attachment.connection_info or {}).get("node")
    return frozenset(hosts.get(host.lower(), set()) | ({node} if node else set()))
