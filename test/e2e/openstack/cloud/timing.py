"""timing.py IMAGE:TYPE...: creates ten volumes of each pair in turn, and prints the seconds until each is available."""

import json
import sys
import time

from clients import cinder, wait_until

TIMEOUT_SECONDS = 600
volumes = []


def create(image, volume_type):
    start = time.monotonic()
    volume = cinder.volumes.create(1, imageRef=image, volume_type=volume_type)
    volumes.append(volume)
    wait_until(lambda: cinder.volumes.get(volume.id).status in ("available", "error"), TIMEOUT_SECONDS, 0.05)
    seconds = time.monotonic() - start
    assert cinder.volumes.get(volume.id).status == "available"
    return seconds


rounds = [[create(*pair.split(":")) for pair in sys.argv[1:]] for _ in range(10)]
print(json.dumps(list(zip(*rounds, strict=True))))
for volume in volumes:
    volume.delete()
assert wait_until(
    lambda: not {each.id for each in volumes} & {each.id for each in cinder.volumes.list()}, TIMEOUT_SECONDS
)
