"""Checks what the driver uses of Cinder and os-brick. Neither promises to keep it, so each start checks it."""

from __future__ import annotations

import inspect
import logging
import pkgutil
from collections.abc import Iterator
from typing import Any

from cinder import exception, version

LOG = logging.getLogger(__name__)

# The major versions of Cinder whose source the driver was compared with.
RELEASES = {"24": "2024.1", "25": "2024.2", "26": "2025.1", "27": "2025.2", "28": "2026.1", "29": "2026.2"}

# Each function, with the number of positional arguments and the keywords that the driver passes. `self` counts too.
CALLS = {
    "cinder.context:get_admin_context": (0, ""),
    "cinder.db.api:volume_admin_metadata_get": (2, ""),
    "cinder.image.glance:GlanceImageService.add_location": (5, ""),
    "cinder.image.glance:GlanceImageService.delete": (3, ""),
    "cinder.image.glance:GlanceImageService.update": (5, "store_id base_image_ref"),
    "cinder.image.image_utils:check_image_conversion_disable": (3, "upload"),
    "cinder.image.image_utils:fetch_to_raw": (5, "size"),
    "cinder.image.image_utils:fixup_disk_format": (1, ""),
    "cinder.image.image_utils:temporary_file": (0, "prefix"),
    "cinder.objects:Snapshot.get_by_id": (2, ""),
    "cinder.objects:Volume.get_by_id": (2, ""),
    "cinder.objects:VolumeAttachmentList.get_all_by_volume_id": (2, ""),
    "cinder.utils:execute": (1, ""),
    "cinder.volume.volume_types:get_volume_type_extra_specs": (1, ""),
    "cinder.volume.volume_types:get_volume_type_qos_specs": (1, ""),
    "cinder.volume.volume_types:is_encrypted": (2, ""),
    "cinder.volume.volume_utils:extract_host": (1, ""),
    "cinder.volume.volume_utils:is_group_a_cg_snapshot_type": (1, ""),
    "cinder.volume.volume_utils:paginate_entries_list": (6, ""),
    "os_brick.initiator.connector:get_connector_mapping": (0, ""),
}

ATTRIBUTES = {
    "cinder.exception": """ImageNotAuthorized ImageUnacceptable Invalid InvalidConnectorException InvalidGroup
        InvalidQoSSpecs InvalidVolumeType ManageExistingInvalidReference SnapshotIsBusy SnapshotNotFound
        VolumeBackendAPIException VolumeIsBusy VolumeNotFound""",
    "cinder.objects:Snapshot": "group_snapshot_id name project_id provider_id volume volume_id volume_name",
    "cinder.objects:Volume": """glance_metadata host migration_status name name_id project_id provider_id
        provider_location service_topic_queue size status volume_type volume_type_id""",
    "cinder.objects:VolumeAttachment": "attach_time attached_host connection_info connector",
    "oslo_config.cfg:CONF": "image_compress_on_upload image_conversion_disable verify_glance_signatures",
}


def check_interfaces(driver_type: type) -> None:
    """Stops the backend at its start, and not at some later request, if Cinder has changed."""
    cinder_version = version.version_string()
    problems = [*_check_calls(), *_check_attributes(), *_check_overrides(driver_type)]
    if problems:
        raise exception.VolumeDriverException(
            message=f"The Archipelago driver does not work with Cinder {cinder_version}: {'; '.join(problems)}. "
            "Upgrade archipelago-openstack."
        )
    if cinder_version.partition(".")[0] not in RELEASES:
        first, *_, last = RELEASES.values()
        LOG.warning("The Archipelago driver supports OpenStack %s to %s, not Cinder %s", first, last, cinder_version)


def _check_calls() -> Iterator[str]:
    for name, (count, keywords) in CALLS.items():
        function = _resolve(name)
        if function is None:
            yield f"{name} is missing"
        elif not _accepts(function, count, keywords.split()):
            yield f"{name} takes other arguments"


def _check_attributes() -> Iterator[str]:
    for name, attributes in ATTRIBUTES.items():
        owner = _resolve(name)
        yield from (f"{name}.{each} is missing" for each in attributes.split() if not hasattr(owner, each))


def _check_overrides(driver_type: type) -> Iterator[str]:
    """Cinder must be able to pass each argument that its base class declares."""
    for name, method in vars(driver_type).items():
        declared = getattr(driver_type.__bases__[0], name, None)
        if inspect.isfunction(method) and inspect.isfunction(declared) and name != "__init__":
            parameters = inspect.signature(declared).parameters.values()
            count = sum(each.kind is each.POSITIONAL_OR_KEYWORD for each in parameters)
            if not _accepts(method, count, [each.name for each in parameters if each.kind is each.KEYWORD_ONLY]):
                yield f"the driver's method {name} has new arguments"


def _resolve(name: str) -> Any:
    try:
        return pkgutil.resolve_name(name)
    except (ImportError, AttributeError):
        return None


def _accepts(function: Any, count: int, keywords: list[str]) -> bool:
    try:
        inspect.signature(function).bind(*[None] * count, **dict.fromkeys(keywords))
    except TypeError:
        return False
    return True
