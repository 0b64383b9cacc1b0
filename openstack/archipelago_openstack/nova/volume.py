"""Attaches a volume through QEMU's NBD client, which needs no root, device or os-brick connector."""

from __future__ import annotations

import json
from functools import partial
from typing import Any

from nova import exception
from nova.virt.libvirt.volume import volume

from archipelago_openstack.blocking import run_blocking
from archipelago_openstack.nova.disk_xml import SocketSource

# Earlier versions drop `reconnect`, and their guests would get I/O errors as soon as a volume grows.
MIN_LIBVIRT_VERSION = (9, 2, 0)


class VolumeDriver(volume.LibvirtBaseVolumeDriver):  # type: ignore[misc]
    def __init__(self, host: Any) -> None:
        super().__init__(host, is_block_dev=False)

    def connect_volume(self, connection_info: dict[str, Any], instance: Any) -> None:
        if not self.host.has_min_version(lv_ver=MIN_LIBVIRT_VERSION):
            raise exception.InternalError("Archipelago volumes need libvirt 9.2 or later")

    def get_config(self, connection_info: dict[str, Any], disk_info: dict[str, Any]) -> Any:
        data = connection_info["data"]
        disk = super().get_config(connection_info, disk_info)
        disk.source_type, disk.source_protocol, disk.source_name = "network", "nbd", data["export"]
        disk.socket_source = SocketSource(data["socket"], str(data["reconnect_seconds"]))
        disk.readonly = disk.readonly or data.get("read_only", False)
        return disk

    def extend_volume(self, connection_info: dict[str, Any], instance: Any, requested_size: int) -> int:
        """QEMU gets the new size only with its next request, so this reads a sector. Nova then resizes the disk."""
        guest = self.host.get_guest(instance)
        if guest.is_active():
            export = connection_info["data"]["export"]
            # The export's last part is the number of the open.
            volume_prefix = export.rpartition("/")[0] + "/"
            nodes = _execute(guest, "query-named-block-nodes", {"flat": True})
            node = next((each for each in nodes if each["drv"] == "nbd" and volume_prefix in each["file"]), None)
            if node is None:
                raise exception.DiskNotFound(location=export)
            _execute(guest, "human-monitor-command", {"command-line": f'qemu-io {node["node-name"]} "read -q 0 512"'})
        return requested_size


def _execute(guest: Any, command: str, arguments: dict[str, Any]) -> Any:
    # Nova imports libvirt late too, after it has set up its threads.
    import libvirt_qemu

    request = json.dumps({"execute": command, "arguments": arguments})
    response = json.loads(run_blocking(partial(libvirt_qemu.qemuMonitorCommand, guest._domain, request, 0)))
    if "error" in response:
        raise exception.InternalError(f"QEMU has refused {command}: {response['error']['desc']}")
    return response["return"]
