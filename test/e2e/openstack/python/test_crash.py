"""Concurrent calls of the driver while the node that serves its API is killed."""

import json
import os
import signal
import uuid

import eventlet
from cinder import objects
from cinder_services import CinderTest, eventually

from cluster import DATA, cli, names, show


class Crash(CinderTest):
    def test_leaves_no_volume_and_no_open(self):
        project, type_id, created = str(uuid.uuid4()), self.create_type().id, []

        def use_volume(number):
            volume = objects.Volume(self.context, project_id=project, size=1, volume_type_id=type_id)
            volume.create()
            connector = {"host": f"compute{2 + number % 2}"}
            volume.update(self.driver.create_volume(volume))
            created.append(volume)
            self.driver.initialize_connection(volume, connector)
            self.driver.terminate_connection(volume, connector)
            return volume

        calls = [eventlet.spawn(use_volume, number) for number in range(50)]
        eventually(lambda: created)
        self.assertFalse(all(call.dead for call in calls))
        pid = json.loads((DATA / "n1/node.pid").read_text())["pid"]
        os.kill(pid, signal.SIGKILL)
        eventually(lambda: not os.path.exists(f"/proc/{pid}"))
        cli("up", "--detach")
        volumes = [call.wait() for call in calls]

        self.assertEqual(len(names(label=f"openstack/project={project}")), 50)
        self.assertEqual([show(volume.name)["hold"]["nodes"] for volume in volumes], [[]] * 50)
        list(eventlet.GreenPool().imap(self.driver.delete_volume, volumes))
        self.assertEqual(names(label=f"openstack/project={project}"), [])
