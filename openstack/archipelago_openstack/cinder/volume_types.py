"""What a volume type demands of a volume. A demand that the driver cannot meet is refused."""

from __future__ import annotations

import re
from collections.abc import Mapping

from cinder import context, exception
from cinder.volume import volume_types

# Each QoS key also has the forms KEY_per_gb and KEY_per_gb_min.
RATE_KEYS = {"iops": "total_iops_sec", "bandwidth": "total_bytes_sec"}
BURST_KEY = "burst_seconds"
BACK_END_KEYS = [key + form for key in RATE_KEYS.values() for form in ("", "_per_gb", "_per_gb_min")] + [BURST_KEY]
FRONT_END_KEY = re.compile(r"(read|write|total)_(iops|bytes)_sec(_max|_per_gb|_per_gb_min)?|size_iops_sec")
# The API has the same ranges. This check comes before the volume is created or grown.
RANGES = {"iops": (1, 10_000_000), "bandwidth": (4096, 1 << 40), "burstSeconds": (1, 3600)}
UNSUPPORTED_SPECS = {"provisioning:type": "thick", "replication_enabled": "<is> true"}
CLASS_SPEC = "archipelago:class"
DEFAULT_CLASS = "default"


def check_type(type_id: str | None, size_gib: int) -> dict[str, int]:
    """Raises if the type is not supported. Returns the I/O limits of a volume of that size, where 0 means none."""
    if type_id is None:
        return _compute_limits({}, size_gib)
    if volume_types.is_encrypted(context.get_admin_context(), type_id):
        raise exception.InvalidVolumeType(reason="Archipelago does not support encrypted volume types")
    extra_specs = volume_types.get_volume_type_extra_specs(type_id)
    for key, value in UNSUPPORTED_SPECS.items():
        if extra_specs.get(key, "").lower() == value:
            raise exception.InvalidVolumeType(reason=f"Archipelago does not support {key}={extra_specs[key]}")
    return _compute_limits(_read_back_end_specs(type_id), size_gib)


def class_of_type(type_id: str | None) -> str:
    extra_specs = {} if type_id is None else volume_types.get_volume_type_extra_specs(type_id)
    return str(extra_specs.get(CLASS_SPEC, DEFAULT_CLASS))


def _read_back_end_specs(type_id: str) -> dict[str, int]:
    qos = volume_types.get_volume_type_qos_specs(type_id)["qos_specs"]
    if not qos or qos["consumer"] == "front-end":
        return {}
    specs = {}
    for key, value in qos["specs"].items():
        if key in BACK_END_KEYS:
            if not re.fullmatch("[0-9]+", value):
                raise exception.InvalidQoSSpecs(reason=f"{key} must be a whole number, and is '{value}'")
            specs[key] = int(value)
        elif not (qos["consumer"] == "both" and FRONT_END_KEY.fullmatch(key)):
            supported = ", ".join(BACK_END_KEYS)
            raise exception.InvalidQoSSpecs(reason=f"Archipelago does not support {key}, but only {supported}")
    return specs


def _compute_limits(specs: Mapping[str, int], size_gib: int) -> dict[str, int]:
    limits = {"burstSeconds": specs.get(BURST_KEY, 0)}
    for name, key in RATE_KEYS.items():
        if f"{key}_per_gb" in specs:
            limits[name] = max(specs[f"{key}_per_gb"] * size_gib, specs.get(f"{key}_per_gb_min", 0))
        elif f"{key}_per_gb_min" in specs:
            raise exception.InvalidQoSSpecs(reason=f"{key}_per_gb_min needs {key}_per_gb")
        else:
            limits[name] = specs.get(key, 0)
    for name, (lowest, highest) in RANGES.items():
        if limits[name] != 0 and not lowest <= limits[name] <= highest:
            key = RATE_KEYS.get(name, BURST_KEY)
            raise exception.InvalidQoSSpecs(reason=f"{key} must be {lowest} to {highest}, and is {limits[name]}")
    return limits
