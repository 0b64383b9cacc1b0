"""churn.py PHASE [COMMAND]: sends one request for each of 50 volumes at once. COMMAND kills services meanwhile.

Like a user, it repeats the requests that have failed. It prints how many those were.
"""

import contextlib
import json
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import cinderclient.exceptions
import novaclient.exceptions
from clients import cinder, connection, nova, wait_until

NAMES = [f"churn{number}" for number in range(50)]
SERVERS = nova.servers.list(search_opts={"name": "^churn"})
IMAGE = connection.image.find_image("idle", ignore_missing=False)
KILL_AFTER = 5
# A request that RabbitMQ has delivered to a killed service is lost.
STALL_SECONDS = 150
ROUNDS = 4


def list_volumes():
    return {volume.name: volume for volume in cinder.volumes.list() if volume.name in NAMES}


def server_of(name):
    return SERVERS[NAMES.index(name) % len(SERVERS)]


def create(name, volume):
    if volume is not None:
        volume.force_delete()
        assert wait_until(lambda: name not in list_volumes(), STALL_SECONDS)
    cinder.volumes.create(1, name=name, imageRef=IMAGE.id if NAMES.index(name) % 2 else None)


def attach(name, volume):
    nova.volumes.create_server_volume(server_of(name).id, volume.id)


def detach(name, volume):
    nova.volumes.delete_server_volume(server_of(name).id, volume.id)


def delete(name, volume):
    volume.force_delete() if volume.status == "deleting" else volume.delete()


GOALS = {create: "available", attach: "in-use", detach: "available", delete: None}


def list_pending(phase):
    volumes = list_volumes()
    return {name: volumes.get(name) for name in NAMES if getattr(volumes.get(name), "status", None) != GOALS[phase]}


def send(phase, name, volume):
    with contextlib.suppress(cinderclient.exceptions.ClientException, novaclient.exceptions.ClientException):
        phase(name, volume)


def kill_services(phase, command):
    assert wait_until(lambda: len(list_pending(phase)) <= len(NAMES) - KILL_AFTER, STALL_SECONDS, 0.1)
    subprocess.run(command, shell=True, check=True)
    return len(list_pending(phase))


def settle(phase):
    """Returns the volumes that have not reached the goal when progress has stopped."""
    pending, deadline = None, None
    while (current := list_pending(phase)) and (deadline is None or time.monotonic() < deadline):
        if pending is None or len(current) < len(pending):
            pending, deadline = current, time.monotonic() + STALL_SECONDS
        time.sleep(2)
    return current


def run(phase, command=None):
    report, pending = {"repeated": 0}, list_pending(phase)
    for attempt in range(ROUNDS):
        with ThreadPoolExecutor(len(NAMES)) as pool:
            requests = [pool.submit(send, phase, name, volume) for name, volume in pending.items()]
            if attempt == 0 and command:
                report["pendingAtKill"] = kill_services(phase, command)
            for request in requests:
                request.result()
        if not (pending := settle(phase)):
            return report
        report["repeated"] += len(pending)
    sys.exit(f"these have failed: { {name: volume and volume.status for name, volume in pending.items()} }")


print(json.dumps(run({phase.__name__: phase for phase in GOALS}[sys.argv[1]], *sys.argv[2:])))
