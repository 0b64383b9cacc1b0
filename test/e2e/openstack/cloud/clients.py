"""OpenStack's own clients, with the credentials of the environment."""

import time

import cinderclient.client
import novaclient.client

import openstack

connection = openstack.connect()
cinder = cinderclient.client.Client("3.70", session=connection.session)
nova = novaclient.client.Client("2.94", session=connection.session)


def wait_until(condition, seconds, pause_seconds=1):
    """Returns whether the condition has become true in time."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(pause_seconds)
    return True
