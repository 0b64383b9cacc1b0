"""The storage classes of Archipelago. A volume has the class of its type, never that of its source."""

from __future__ import annotations

import logging
from typing import Any

from cinder import exception

from archipelago_openstack.api import AdminApi
from archipelago_openstack.cinder.volume_types import CLASS_SPEC, DEFAULT_CLASS
from archipelago_openstack.errors import ArchipelagoError

LOG = logging.getLogger(__name__)

CLASSES_LEVEL = 8
MOVE_POLL_SECONDS = 10


def class_of(view: Any) -> str:
    return str(view.get("class", DEFAULT_CLASS))


def list_classes(api: AdminApi) -> list[Any]:
    """Returns the classes that accept volumes, or nothing below their feature level."""
    return [each for each in api.get("classes") if each["state"] == "ready"] if _has_classes(api) else []


def check_class(api: AdminApi, name: str) -> None:
    if name != DEFAULT_CLASS and not any(each["name"] == name for each in list_classes(api)):
        reason = f"Archipelago has no class '{name}' for {CLASS_SPEC}; see `archipelago class ls`"
        raise exception.InvalidVolumeType(reason=reason)


def class_field(api: AdminApi, name: str) -> dict[str, str]:
    """Returns the field for a request that creates a volume. Version 0.7.0 refuses it, so it needs the level."""
    check_class(api, name)
    return {"class": name} if name != DEFAULT_CLASS or _has_classes(api) else {}


def move(api: AdminApi, ref: str, name: str) -> None:
    """Returns once the volume's own data is in the class. Data that it shares with its origin stays."""
    view = api.get("volumes", ref)
    # The class changes at the start of a move. The view has the move until that is done.
    state = view.get("move", {}).get("state")
    if class_of(view) == name and state is None:
        return
    # A repeated request would reset the rate limit that an operator has set.
    if class_of(view) != name or state != "running":
        check_class(api, name)
        api.post("volumes", ref, "move", body={"class": name})
    status = _await_move(api, ref, name)
    if damaged := status["report"]["damagedBlocks"]:
        LOG.warning("The move of %s has skipped %d damaged blocks; see `archipelago health`", status["name"], damaged)


def _await_move(api: AdminApi, ref: str, name: str) -> Any:
    query = {"waitMs": str(MOVE_POLL_SECONDS * 1000)}
    waiting = None
    while True:
        status = api.request("GET", ("volumes", ref, "move"), query, timeout_seconds=3 * MOVE_POLL_SECONDS)
        subject = f"the move of '{status['name']}' to the class '{name}'"
        if status["class"] != name:
            raise ArchipelagoError("cancelled", f"{subject} was replaced by a move to '{status['class']}'")
        if status["state"] == "cancelled":
            raise ArchipelagoError("cancelled", f"{subject} was cancelled", "repeat the request to complete it")
        if status["state"] == "done":
            return status
        previous, waiting = waiting, (status["progress"] or {}).get("waiting")
        if waiting and waiting != previous:
            LOG.warning("The move of %s is waiting: %s", status["name"], waiting)


def _has_classes(api: AdminApi) -> bool:
    """A node of version 0.7.0 reports no level here."""
    return bool(api.get("node").get("level", 0) >= CLASSES_LEVEL)
