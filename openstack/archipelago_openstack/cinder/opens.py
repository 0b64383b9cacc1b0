"""Decides which opens of a volume are in use. This module has no I/O.

Cinder's database names the attachments, but Cinder writes it only after the driver has returned. A *mark* bridges that
time. It is a label of the volume, so every service reads it, and it survives a crash:
- `attaching` is set before an open. It protects that open until the database shows the connection.
- `detaching` is set by a detach that has left the open to others. Concurrent detaches no longer count its attachment.

Each mark also asks the periodic clean-up to check its node, and is removed once the database has caught up.
"""

from __future__ import annotations

import hashlib
import json
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

ATTACHING = "openstack/attaching."
DETACHING = "openstack/detaching."
# Cinder stores the connector as the driver leaves it, and passes it to the detach, which gets no attachment id. This
# key tells the attachments of one host apart, whose connectors are otherwise equal.
TAG = "archipelago_connection"
TAGGED = "tag-"
NAMED = "attachment-"
# Far more than Cinder and Nova wait for a response, and than the clocks of two controllers differ.
MARK_SECONDS = 600


def key_of(connector: Mapping[str, Any]) -> str:
    """Identifies a connection. The connectors of backups, of migrations and of version 0.7.0 have no tag."""
    digest = hashlib.sha256(json.dumps(connector, sort_keys=True, default=str).encode()).hexdigest()[:32]
    return TAGGED + digest if TAG in connector else digest


@dataclass(frozen=True)
class Mark:
    label: str
    node: str
    # The key of a connection. A detach names its attachment instead, if only one has that key.
    subject: str
    # Seconds since 1970.
    time: int

    @staticmethod
    def create(prefix: str, node: str, subject: str, now: float) -> Mark:
        """Each mark has its own label, so that removing an outdated one never removes a new one."""
        return Mark(prefix + uuid.uuid4().hex, node, subject, int(now))

    @property
    def is_detach(self) -> bool:
        return self.label.startswith(DETACHING)

    @property
    def value(self) -> str:
        return f"{self.node} {self.subject} {self.time}"


def parse_marks(labels: Mapping[str, str]) -> list[Mark]:
    marks = []
    for label, value in labels.items():
        words = value.split()
        if label.startswith((ATTACHING, DETACHING)) and len(words) == 3 and words[2].isdecimal():
            marks.append(Mark(label, words[0], words[1], int(words[2])))
    return marks


@dataclass(frozen=True)
class Attachment:
    id: str
    # None without a connector.
    key: str | None
    nodes: frozenset[str]
    # It may still get a connector. Otherwise one without a connector is from Cinder's old API, and is in use.
    is_reserved: bool


@dataclass(frozen=True)
class Opens:
    """The volume's state in Archipelago, and the attachments that were read after it."""

    # The nodes with a sticky open.
    nodes: Sequence[str]
    marks: Sequence[Mark]
    attachments: Sequence[Attachment]
    now: float

    def pending_marks(self, node: str) -> list[Mark]:
        """Returns the marks of the node's connections that the database does not show, and that may be in use."""
        return [mark for mark in self.marks if mark.node == node and self._is_pending(mark)]

    def has_other_attachment(self, node: str, own_id: str | None) -> bool:
        """Decides a detach. Of several concurrent ones, the last to set its mark finds no other attachment."""
        detached = {mark.subject for mark in self.marks if mark.is_detach}
        others = [each for each in self.attachments if each.id != own_id and NAMED + each.id not in detached]
        return any(node in each.nodes for each in others)

    def is_abandoned(self, node: str) -> bool:
        """Decides a clean-up, for which every attachment counts. One with an unknown host may use any node."""
        is_used = any(node in each.nodes or not (each.nodes or each.is_reserved) for each in self.attachments)
        return node in self.nodes and not is_used and not self.pending_marks(node)

    def has_unfinished_detach(self, node: str) -> bool:
        """A recent detach has left the open to attachments that are gone by now, so that detach was the last.

        Only a detach with an attachment's exact connector can tell its own attachment from the others.
        """
        is_detached = any(mark.is_detach and mark.node == node and not self._has_expired(mark) for mark in self.marks)
        return is_detached and self.is_abandoned(node)

    def obsolete_marks(self) -> list[Mark]:
        return [mark for mark in self.marks if self._is_obsolete(mark)]

    def _is_pending(self, mark: Mark) -> bool:
        if mark.is_detach or self._has_expired(mark) or any(each.key == mark.subject for each in self.attachments):
            return False
        # A tagged connection is for a reserved attachment. If none is left, Nova has given up.
        return not mark.subject.startswith(TAGGED) or any(each.is_reserved for each in self.attachments)

    def _is_obsolete(self, mark: Mark) -> bool:
        if self._is_pending(mark) or self.is_abandoned(mark.node):
            return False
        if not mark.is_detach or mark.node not in self.nodes or self._has_expired(mark):
            return True
        # A detach is over when its attachment is gone. If it has named none, it may be for any of them.
        return mark.subject.startswith(NAMED) and all(NAMED + each.id != mark.subject for each in self.attachments)

    def _has_expired(self, mark: Mark) -> bool:
        return self.now - mark.time > MARK_SECONDS
