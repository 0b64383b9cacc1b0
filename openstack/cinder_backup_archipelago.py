"""Cinder's own backup drivers. cinder-backup loads no volume driver, so this module registers the connector there.

It is installed as cinder/backup/drivers/archipelago.py, because Tempest accepts only drivers in that package.
"""

from __future__ import annotations

import functools
import importlib
import inspect
from typing import Any

from archipelago_openstack.connector import register_connector
from cinder.backup import manager

MODULES = {
    "CephBackupDriver": "ceph",
    "GlusterfsBackupDriver": "glusterfs",
    "GoogleBackupDriver": "gcs",
    "NFSBackupDriver": "nfs",
    "PosixBackupDriver": "posix",
    "S3BackupDriver": "s3",
    "SwiftBackupDriver": "swift",
}

register_connector()


class _ChainRestore:
    """Into a new volume, Cinder writes no zeros: not even those with which an incremental backup replaces data."""

    def restore(self, backup: Any, volume_id: str, volume_file: Any, volume_is_new: bool) -> Any:
        return super().restore(backup, volume_id, volume_file, volume_is_new and not backup.parent_id)  # type: ignore[misc]


@functools.cache
def __getattr__(name: str) -> object:
    """Imports only the configured driver, because each needs other libraries."""
    if name not in MODULES:
        raise AttributeError(f"{__name__} has no backup driver {name}; use one of {', '.join(MODULES)}")
    module = f"cinder.backup.drivers.{MODULES[name]}"
    # Cinder restores and deletes only the backups with the configured driver's name, or with a former name of it.
    manager.MAPPING[f"{module}.{name}"] = f"{__name__}.{name}"
    driver = getattr(importlib.import_module(module), name)
    if list(inspect.signature(driver.restore).parameters) != list(inspect.signature(_ChainRestore.restore).parameters):
        raise TypeError(f"{module}.{name}.restore has new arguments; upgrade archipelago-openstack")
    return type(name, (_ChainRestore, driver), {"__module__": __name__})
