#!/usr/bin/python3 -IS
# The ExtStorage provider: Ganeti runs this file under the name of what it wants done, with the disk in the environment, and waits without a limit.
#
# A disk is the volume with its VOL_NAME, which Ganeti never gives twice, in the label `ganeti.volume`. The volume is called as the disk is, if that has a
# name, but other disks may have the same one: by its name alone a failed creation would be cleaned up by removing somebody else's volume.
#
# `attach` runs before almost everything else. What costs it time (json, subprocess) is imported by those that need it.
import _json
import _socket
import os
import sys
import time

MIB = 1 << 20
LABEL = "ganeti.volume"
ACCOUNT_LABEL = "archipelago/account"
INFO_LABEL = "ganeti.info"
# Marks a volume that reuse_data took. The value is JSON: the labels that the adoption replaced, with their earlier values.
ADOPTED_LABEL = "ganeti.adopted"
# While a volume has it, nodes that do not have the volume open disconnect the devices of their hosts.
REMOVING_LABEL = "archipelago/removing"
MAX_ANSWER = 16 << 20
# For how long a device that was detached may still count as a client.
LEAVING = 5

given = os.environ


class Failure(Exception):
    def __init__(self, code, message, hint=None):
        Exception.__init__(self, message)
        self.code = code
        self.hint = hint


# ---- what install has written, and what keepers of devices write: a name and a percent-encoded value in each line ----


def decoded(text):
    first, *rest = text.encode().split(b"%")
    return (first + b"".join(bytes([int(part[:2], 16)]) + part[2:] for part in rest)).decode()


def encoded(text):
    safe = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~"
    return "".join(chr(byte) if byte in safe else "%%%02X" % byte for byte in text.encode())


def read_values(path):
    with open(path, encoding="ascii") as file:
        return {name: decoded(value) for name, value in (line.split(" ", 1) for line in file.read().splitlines())}


def variable(name):
    if name not in given:
        raise Failure("invalid-argument", "%s is not set" % name, "Ganeti runs this, and sets it")
    return given[name]


settings = read_values(os.path.join(os.path.dirname(os.path.realpath(__file__)), "settings"))
began = time.monotonic()


# ---- the node of this host ----


def left():
    seconds = int(settings["seconds"])
    rest = began + seconds - time.monotonic()
    if rest <= 0:
        raise Failure("timeout", "it was not done within %d seconds" % seconds, "see `archipelago cluster status`, and try again")
    return rest


def exchange(method, path, body):
    head = "%s %s HTTP/1.0\r\nhost: node\r\n" % (method, path)
    if body is not None:
        head += "content-type: application/json\r\ncontent-length: %d\r\n" % len(body)
    connection = _socket.socket(_socket.AF_UNIX, _socket.SOCK_STREAM)
    answer = b""
    try:
        connection.settimeout(left())
        connection.connect(settings["socket"])
        connection.sendall(head.encode() + b"\r\n" + (body or b""))
        while len(answer) < MAX_ANSWER:
            connection.settimeout(left())
            part = connection.recv(65536)
            if not part:
                break
            answer += part
    except _socket.timeout:
        left()
        raise
    except OSError as error:
        hint = "start it, or run `archipelago ganeti install` again if its socket has moved"
        raise Failure("unavailable", "the node at %s does not answer: %s" % (settings["socket"], error), hint) from error
    finally:
        connection.close()
    head, _, text = answer.partition(b"\r\n\r\n")
    words = head.split(None, 2)
    if len(words) < 2 or not words[1].isdigit():
        raise Failure("unavailable", "the node ended the connection before it answered", "it may have been stopped; try again")
    return int(words[1]), text.decode()


def ask(method, path, body=None):
    """The text of the answer."""
    if body is not None:
        import json

        body = json.dumps(body).encode()
    status, text = exchange(method, path, body)
    if status < 400:
        return text
    import json

    error = json.loads(text)["error"]
    raise Failure(error["code"], error["message"], error["hint"])


def ask_value(method, path, body=None):
    import json

    return json.loads(ask(method, path, body))


def field(text, name):
    """The string that a key of the answer has first; what quotes it has inside are escaped."""
    key = '"%s":"' % name
    at = text.find(key)
    return None if at == -1 else _json.scanstring(text, at + len(key), True)[0]


# ---- the volume of a disk ----


def volume(name):
    return "/v1/volumes/" + encoded(name)


def find():
    """Its address, with id and labels, as the node tells them, or None."""
    own = variable("VOL_NAME")
    for name in dict.fromkeys([given.get("VOL_CNAME") or own, own]):
        try:
            text = ask("GET", volume(name) + "/uri")
        except Failure as failure:
            if failure.code != "not-found":
                raise
            continue
        label = field(text, LABEL)
        # Snapshots have none.
        if label == own or (label is None and name == own):
            return text
    # The disk or the volume was given another name since.
    renamed = ask_value("GET", "/v1/volumes?limit=1&label=" + encoded(LABEL + "=" + own))
    return ask("GET", volume("id:" + renamed[0]["id"]) + "/uri") if renamed else None


def found():
    """As a part of a path; it is the same volume however it is called meanwhile."""
    text = find()
    if text is None:
        raise Failure("not-found", "there is no volume for the disk %s" % disk(), "it was removed, or never created")
    return volume("id:" + field(text, "id"))


def disk():
    name = given.get("VOL_CNAME")
    return "%s (%s)" % (name, variable("VOL_NAME")) if name else variable("VOL_NAME")


# ---- its device ----


def device_of(volume_id):
    """What `archipelago volume map` has noted of it, or None. Its keeper is a process that may be gone, and another may have its number."""
    directory = given.get("ARCHIPELAGO_MAPPED") or "/run/archipelago/mapped"
    try:
        record = read_values(os.path.join(directory, volume_id))
        with open("/proc/%s/stat" % record["keeper"], encoding="latin-1") as file:
            fields = file.read().rpartition(")")[2].split()
    except (FileNotFoundError, ProcessLookupError):
        return None
    except OSError as error:
        hint = "Ganeti runs this script as root, who owns %s" % directory
        raise Failure("forbidden" if isinstance(error, PermissionError) else "io-error", "cannot read the record of the device: %s" % error, hint) from error
    return record if fields[0] != "Z" and fields[19] == record["started"] else None


def run(*words):
    """The command line, whose complaints go where Ganeti shows them."""
    import subprocess

    command = [settings["node"], settings["program"], *words]
    try:
        done = subprocess.run(command, stdout=subprocess.PIPE, timeout=left(), env={**given, "ARCHIPELAGO_SOCKET": settings["socket"], "ARCHIPELAGO_URL": ""}, check=False)
    except subprocess.TimeoutExpired as error:
        raise Failure("timeout", "`archipelago %s` has not ended in time" % " ".join(words), "try again") from error
    if done.returncode != 0:
        raise Failure("failed", "`archipelago %s` ended with status %d" % (" ".join(words), done.returncode))
    return done.stdout.decode().rstrip("\n")


# ---- what Ganeti asks for ----


def create():
    name, own = given.get("VOL_CNAME") or variable("VOL_NAME"), variable("VOL_NAME")
    size = int(variable("VOL_SIZE")) * MIB
    if wants_old_data() or given.get("EXTP_ORIGIN"):
        refuse_wiping()
    if wants_old_data():
        return reuse(name, size)
    text = find()
    # Under a name that nobody else has, until it is labelled: so a creation that was interrupted is gone on with by the next.
    made = make(own, size) if text is None else ask_value("GET", volume("id:" + field(text, "id")))
    path = volume("id:" + made["id"])
    if made["size"] != size:
        raise Failure("exists", "the volume of disk %s has %d MiB, not %d" % (disk(), made["size"] // MIB, size // MIB), "remove the disk first")
    if made["labels"].get(LABEL) != own:
        ask("POST", path + "/labels", {LABEL: own})
    try:
        set_limits(made["id"])
    except Failure:
        if text is None:
            request_removal(path, permanent=True)
        raise
    if made["name"] != name:
        try:
            ask("POST", path + "/rename", {"name": name})
        except Failure as failure:
            # Only what is new is surely empty.
            if text is None:
                request_removal(path, permanent=True)
            raise Failure(failure.code, str(failure), "give the disk another name, or take that volume with reuse_data=true") from failure


def set_limits(volume_id):
    """The CLI parses and validates the values. A limit without a parameter stays as it is."""
    values = {name: given.get("EXTP_" + name.upper()) for name in ("iops", "bandwidth", "burst")}
    options = ["--%s=%s" % (name, value) for name, value in values.items() if value]
    if options:
        run("volume", "limit", "id:" + volume_id, *options)


def refuse_wiping():
    """Ganeti does not pass this setting to providers, and only master candidates have its configuration."""
    import json

    path = settings["ganetiConfig"]
    try:
        with open(path, encoding="utf-8") as file:
            wipes = json.load(file)["cluster"].get("prealloc_wipe_disks")
    except FileNotFoundError:
        return
    except (OSError, ValueError, KeyError) as error:
        raise Failure("io-error", "cannot read prealloc_wipe_disks from %s: %r" % (path, error), "run `gnt-cluster redist-conf`") from error
    if wipes:
        hint = "run `gnt-cluster modify --prealloc-wipe-disks=no`; new volumes read as zeros without it"
        raise Failure("conflict", "Ganeti would overwrite the data of disk %s with zeros: prealloc_wipe_disks is on" % disk(), hint)


def knows_wiping():
    """False on a Ganeti node that is no master candidate: it has the ssconf files, but not the configuration."""
    path = settings["ganetiConfig"]
    return os.path.exists(path) or not os.path.exists(os.path.join(os.path.dirname(path), "ssconf_cluster_name"))


def keep_before_adoption(there):
    name = "before-adoption-%s-%s" % (there["id"], variable("VOL_NAME"))
    ask("POST", volume("id:" + there["id"]) + "/snapshot?ifMissing=true", {"name": name})
    print("archipelago: create: this node cannot read prealloc_wipe_disks, so snapshot '%s' keeps the data" % name, file=sys.stderr)


def make(name, size):
    origin = given.get("EXTP_ORIGIN")
    body = {"name": name, "size": size}
    if given.get("EXTP_ACCOUNT"):
        body["account"] = given["EXTP_ACCOUNT"]
    if origin:
        made = ask_value("POST", "/v1/snapshots/%s/clone?ifMissing=true" % encoded(origin), body)
        if made.get("accountInherited"):
            print("archipelago: create: disk %s belongs to account %s, as its origin does" % (disk(), made["account"]), file=sys.stderr)
        return made
    return ask_value("POST", "/v1/volumes?ifMissing=true", body)


def wants_old_data():
    value = given.get("EXTP_REUSE_DATA", "").lower()
    if value not in ("", "true", "yes", "1", "false", "no", "0"):
        raise Failure("invalid-argument", "reuse_data is '%s'" % value, "it is true or false")
    return value in ("true", "yes", "1")


def reuse(name, size):
    there = ask_value("GET", volume(name))
    own = variable("VOL_NAME")
    if there["size"] != size:
        raise Failure("conflict", "volume '%s' has %d bytes, not %d MiB" % (name, there["size"], size // MIB), "give the disk the size that it has")
    labels = there["labels"]
    if labels.get(LABEL) != own and (there["hold"]["mode"] or there["clients"]):
        raise Failure("in-use", "volume '%s' is in use" % name, "stop the instance that uses it; `archipelago volume info` shows by whom")
    if labels.get(LABEL) != own and there.get("unresponsiveNodes"):
        hint = "try again; if the node is lost, stop its guests or fence its host, then run `archipelago volume disconnect id:%s`" % there["id"]
        raise Failure("in-use", "volume '%s' may be in use: no response from %s" % (name, ", ".join(there["unresponsiveNodes"])), hint)
    # `setinfo` is the last step of creating a disk: without that label, no instance has the volume.
    if labels.get(LABEL, own) != own and INFO_LABEL in labels:
        hint = "if that instance no longer exists, run `archipelago volume label id:%s %s-`" % (there["id"], LABEL)
        raise Failure("in-use", "volume '%s' is the disk %s of another instance (%s)" % (name, labels[LABEL], labels[INFO_LABEL]), hint)
    set_limits(there["id"])
    account = {ACCOUNT_LABEL: given["EXTP_ACCOUNT"]} if given.get("EXTP_ACCOUNT") else {}
    changes = {LABEL: own, **account}
    if labels.get(LABEL) != own:
        import json

        if not knows_wiping():
            keep_before_adoption(there)
        changes[ADOPTED_LABEL] = json.dumps({key: labels.get(key) for key in changes}, separators=(",", ":"))
    ask("POST", volume("id:" + there["id"]) + "/labels", changes)


def attach():
    text = find()
    if text is None:
        raise Failure("not-found", "there is no volume for the disk %s" % disk(), "it was removed, or never created")
    own, uri = field(text, "id"), field(text, "uri")
    # An interrupted `remove` has left it.
    if field(text, REMOVING_LABEL) is not None:
        ask("POST", volume("id:" + own) + "/labels", {REMOVING_LABEL: None})
    server = decoded(uri.partition("?socket=")[2])
    record = device_of(own)
    # What is there for reading only may be right, as for a snapshot, or not: that is told when it is mapped again.
    known = record is not None and record["server"] == server and record["readOnly"] == "no"
    device = record["device"] if known else new_device(own)
    seconds = text[text.index('"reconnectSeconds":') + 19 :].partition(",")[0]
    node = '{"driver":"nbd","server":{"type":"unix","path":%s},"export":"id:%s","reconnect-delay":%s}'
    address = 'json:{"driver":"raw","file":%s}' % (node % (_json.encode_basestring_ascii(server), own, seconds))
    # It becomes the value of `file=`, where a comma is written twice.
    print("%s\nkvm:%s" % (device, address.replace(",", ",,")))


def new_device(volume_id):
    try:
        return run("volume", "map", "id:" + volume_id)
    except Failure as failure:
        if given.get("EXTP_ACCESS") != "userspace":
            raise
        # QEMU goes to the node by itself, and an empty line says that there is no device.
        print("archipelago: attach: no block device: %s" % failure, file=sys.stderr)
        return ""


def detach():
    text = find()
    if text is None:
        return
    own = field(text, "id")
    unmap(own)
    ask("POST", volume("id:" + own) + "/close?ifOpen=true")


def unmap(volume_id):
    record = device_of(volume_id)
    if record is not None:
        run("volume", "unmap", record["device"])


def remove():
    path = found()
    there = ask_value("GET", path)
    labels = there["labels"]
    # Ganeti also calls this to undo a failed `gnt-instance add`. Earlier versions set no label, and the snapshot of an export inherits the parameter.
    if ADOPTED_LABEL in labels or (there["kind"] == "volume" and wants_old_data()):
        return give_back(path, labels)
    # Ganeti takes snapshots only for its exports.
    delete(path, permanent=there["kind"] == "snapshot")


def give_back(path, labels):
    import json

    earlier = json.loads(labels.get(ADOPTED_LABEL, "{}"))
    kept = ask_value("POST", path + "/labels", {LABEL: None, INFO_LABEL: None, ADOPTED_LABEL: None, **earlier})
    print("archipelago: remove: volume '%s' was adopted with reuse_data=true, and is kept" % kept["name"], file=sys.stderr)


def request_removal(path, permanent):
    try:
        return ask("DELETE", path + "?ifExists=true" + ("&permanent=true" if permanent else ""))
    except Failure as failure:
        # A node of version 0.3 refuses the parameter, and has no trash.
        if not permanent or failure.code != "invalid-argument":
            raise
    return request_removal(path, permanent=False)


def delete(path, permanent):
    try:
        return request_removal(path, permanent)
    except Failure as failure:
        if failure.code != "in-use":
            raise
    # Ganeti attaches a disk on hosts where it never closes or detaches it, for example before a migration that fails.
    ask("POST", path + "/labels", {REMOVING_LABEL: "ganeti"})
    try:
        return delete_when_unused(path, permanent)
    except Failure as failure:
        if failure.code == "in-use":
            ask("POST", path + "/labels", {REMOVING_LABEL: None})
        raise


def delete_when_unused(path, permanent):
    deadline = time.monotonic() + LEAVING
    while True:
        try:
            return request_removal(path, permanent)
        except Failure as failure:
            if failure.code != "in-use":
                raise
            if time.monotonic() > deadline:
                there = ask_value("GET", path)
                nodes = ", ".join(sorted({client["node"] for client in there["attached"]}))
                if nodes:
                    failure.hint = "stop its clients on the host of node %s; for a device, run `archipelago volume unmap id:%s` there" % (nodes, there["id"])
                raise
            time.sleep(0.1)


def grow():
    ask("POST", found() + "/resize", {"size": int(variable("VOL_NEW_SIZE")) * MIB})


def setinfo():
    ask("POST", found() + "/labels", {INFO_LABEL: variable("VOL_METADATA")})


def snapshot():
    path, name = found(), variable("VOL_SNAPSHOT_NAME")
    try:
        ask("POST", path + "/snapshot", {"name": name})
    except Failure as failure:
        # Every export of a disk uses this name, and holds the instance's lock: a snapshot that exists was left by an interrupted export.
        if failure.code != "exists" or name != variable("VOL_NAME") + ".snap":
            raise
        stale = ask_value("GET", volume(name))
        if stale["kind"] != "snapshot" or volume("id:%s" % stale["originId"]) != path or LABEL in stale["labels"]:
            raise
        unmap(stale["id"])
        delete(volume("id:" + stale["id"]), permanent=True)
        ask("POST", path + "/snapshot", {"name": name})


def open_volume():
    # Ganeti has decided where the instance runs; whoever had it before, as a host that is lost, changes nothing any more.
    exclusive = given.get("VOL_OPEN_EXCLUSIVE") != "False"
    path = found()
    try:
        ask("POST", path + "/open", {"shared": not exclusive, "sticky": True, "force": exclusive})
        # `gnt-instance modify` changes the parameters without calling the provider.
        set_limits(decoded(path).rpartition(":")[2])
    except Failure as failure:
        # `gnt-backup export` opens a snapshot, which everybody may read.
        if failure.code != "read-only":
            raise


def close():
    text = find()
    if text is None:
        return
    own = field(text, "id")
    # After `gnt-instance migrate --cleanup` no `detach` follows, and an idle device would block `remove`. Ganeti runs `attach` before any further use.
    try:
        unmap(own)
    except Failure as failure:
        print("archipelago: close: the device stays attached: %s" % failure, file=sys.stderr)
    ask("POST", volume("id:" + own) + "/close?ifOpen=true")


def verify():
    wants_old_data()
    ask("GET", "/readyz")
    if given.get("EXTP_ORIGIN"):
        ask("GET", volume(given["EXTP_ORIGIN"]) + "/uri")


ACTIONS = {
    "attach": attach,
    "close": close,
    "create": create,
    "detach": detach,
    "grow": grow,
    "open": open_volume,
    "remove": remove,
    "setinfo": setinfo,
    "snapshot": snapshot,
    "verify": verify,
}


def main():
    action = os.path.basename(sys.argv[0])
    try:
        ACTIONS[action]()
    except Failure as failure:
        print("archipelago: %s: %s (%s)" % (action, failure, failure.code), file=sys.stderr)
        if failure.hint:
            print("archipelago: %s" % failure.hint, file=sys.stderr)
        return 1
    return 0


sys.exit(main())
