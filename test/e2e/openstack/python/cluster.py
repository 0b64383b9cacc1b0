"""The Archipelago cluster of the tests, which `start_cluster` runs inside the test host."""

import functools
import json
import os
import re
import subprocess
from pathlib import Path

from archipelago_openstack.api import AdminApi
from archipelago_openstack.disk import Disk
from archipelago_openstack.transport import Servers

MIB, GIB = 1 << 20, 1 << 30
DATA = Path("/tmp/archipelago-data")
API_URL = "http://127.0.0.1:7480"
# Nothing listens there.
DEAD_URL = "http://127.0.0.1:7481"
TOKEN_FILE, KEY_FILE = "/tmp/cinder.token", "/tmp/glance.key"

admin = AdminApi(Servers([f"{DATA}/n1/admin.sock"], None, 120), None)


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False, cwd=DATA.parent)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def cli(*words):
    return run("node", "/opt/bin/archipelago.js", *words)


@functools.cache
def start_cluster():
    """Node n1 is on this host, n2 on compute2, and n3 on compute3. Returns the URL of the object gateway."""
    key_file = DATA.parent / "store.key"
    key_file.write_text("the key of every encrypted test cluster")
    is_encrypted = os.environ.get("ARCHIPELAGO_TEST_ENCRYPTION") == "1"
    cli("up", "--detach", *(["--key-file", key_file] if is_encrypted else []))
    cli("down")
    for number in 1, 2, 3:
        path = DATA / f"n{number}/node.toml"
        text = path.read_text()
        if number > 1:
            path.write_text(f'host = "compute{number}"\n{text}')
        else:
            path.write_text(f'{text}\n[http]\nlisten = "{API_URL.removeprefix("http://")}"\n')
    cli("up", "--detach")
    cli("trash", "retention", "1d")
    account = cli("account", "create", "glance")
    Path(KEY_FILE).write_text(re.search(r"ST_KEY=(\S+)", account)[1])
    token = cli("token", "create", "cinder", "--role", "operator", "--bucket", "/glance/images", "--publish")
    Path(TOKEN_FILE).write_text(token)
    return re.search(r"ST_AUTH=(\S+)/auth", account)[1]


def socket_of(node):
    return f"{DATA}/{node}/nbd.sock"


def show(name):
    return admin.get("volumes", name)


def names(**query):
    return [each["name"] for each in admin.get("volumes", fields="name", **query)]


def read(name, offset, length):
    with Disk(socket_of("n1"), name) as disk:
        disk.seek(offset)
        return disk.read(length)


def write(name, offset, data):
    with Disk(socket_of("n1"), name) as disk:
        disk.seek(offset)
        disk.write(data)


def stored_bytes():
    return int(run("du", "--summarize", "--block-size=1", DATA / "store").split()[0])


def image_info(path):
    return json.loads(run("qemu-img", "info", "--output=json", path))
