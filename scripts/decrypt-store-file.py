#!/usr/bin/python3
"""Writes the plaintext of a block object, a page or a registry backup part of an encrypted store to standard output.

    decrypt-store-file.py KEY_FILE STORE_DIRECTORY blocks/0000000000000002/00000000
    decrypt-store-file.py KEY_FILE CLUSTER_BACKUP_FILE

It implements "Encrypted store" of docs/reference/formats.md, and shares no code with Archipelago.
"""

import base64
import hashlib
import hmac
import json
import re
import sys
import unicodedata
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

SECTOR, UNIT = 512, 4096
WHITE_SPACE = "\t\v\f\ufeff\u2028\u2029 \xa0\u1680\u202f\u205f\u3000" + "".join(map(chr, range(0x2000, 0x200B)))


def mac(key: bytes, data: bytes) -> bytes:
    return hmac.digest(key, data, "sha256")


def parse_key(content: bytes) -> bytes:
    if content[:2] in (b"\xff\xfe", b"\xfe\xff") and len(content) % 2 == 0:
        content = content.decode("utf-16", "replace").encode()
    else:
        content = content.removeprefix(b"\xef\xbb\xbf")
    try:
        lines = [line.strip(WHITE_SPACE) for line in re.split("[\r\n]", content.decode())]
    except UnicodeDecodeError:
        return content.rstrip(b"\r\n")
    return unicodedata.normalize("NFC", "\n".join(filter(None, lines)).replace("\xa0", " ")).encode()


def unseal(key: bytes, name: str, sealed: bytes) -> bytes:
    cipher = AESGCM(mac(key, sealed[:32] + name.encode()))
    starts = [32, *range(32 + 4096 + 16, len(sealed), 256 * 1024 + 16)]
    segments = (sealed[start:end] for start, end in zip(starts, [*starts[1:], len(sealed)], strict=True))
    content = b"".join(cipher.decrypt(number.to_bytes(12, "big"), each, None) for number, each in enumerate(segments))
    if len(content) != int.from_bytes(sealed[4:8], "big"):
        raise InvalidTag
    return content


def find_master(store: Path, key: bytes) -> bytes:
    superblock = json.loads((store / "superblock").read_bytes())
    if superblock["version"] != 3:
        sys.exit(f"{store} is not an encrypted store of version 3")
    key_id = superblock["keyId"]
    paths = [*store.glob(f"keys/{key_id}.*"), *store.glob(f"spare-keys/{key_id}.*")]
    return unwrap([path.read_bytes() for path in paths], key_id, key, store)


def unwrap(slots: list[bytes], key_id: str, key: bytes, source: Path) -> bytes:
    for slot in slots:
        wrapping_key = hashlib.scrypt(key, salt=slot[:32], n=32768, r=8, p=3, maxmem=64 << 20, dklen=32)
        try:
            master = unseal(wrapping_key, "master", slot[32:])
        except InvalidTag:
            continue
        if mac(master, b"id").hex()[:16] == key_id:
            return master
    sys.exit(f"the key opens no key slot of {source}")


def decrypt_block(master: bytes, generation: int, index: int, stored: bytes) -> bytes:
    key = HKDF(SHA256(), 64, salt=None, info=f"blocks {generation}".encode()).derive(master)
    plain = bytearray()
    for start in range(0, len(stored), UNIT):
        tweak = (start // UNIT).to_bytes(8, "little") + index.to_bytes(8, "little")
        plain += Cipher(algorithms.AES(key), modes.XTS(tweak)).decryptor().update(stored[start : start + UNIT])
    for start in range(0, len(stored), SECTOR):
        if not any(stored[start : start + SECTOR]):
            plain[start : start + SECTOR] = bytes(SECTOR)
    return bytes(plain)


def decrypt(key_file: Path, store: Path, path: str) -> bytes:
    match = re.fullmatch("(blocks|pages|registry)/([0-9a-f]{16})[/.]([0-9a-f]+)", path)
    if match is None:
        sys.exit(f"{path} is not a block object, a page or a registry backup part")
    kind, first, second = match[1], int(match[2], 16), int(match[3], 16)
    master, stored = find_master(store, parse_key(key_file.read_bytes())), (store / path).read_bytes()
    if kind == "blocks":
        return decrypt_block(master, first, second, stored)
    prefix = "page" if kind == "pages" else "registry backup"
    try:
        return unseal(mac(master, b"files"), f"{prefix} {first:016x}/{second:016x}", stored)
    except InvalidTag:
        sys.exit(f"{path} fails its authentication")


def decrypt_cluster_backup(key_file: Path, file: Path) -> bytes:
    line, _, sealed = file.read_bytes().partition(b"\n")
    if not line.startswith(b'{"format":"archipelago-sealed-registry","version":1,'):
        sys.exit(f"{file} is not a sealed cluster backup of version 1")
    header = json.loads(line)
    slots = [base64.b64decode(slot) for slot in header["slots"]]
    master = unwrap(slots, header["keyId"], parse_key(key_file.read_bytes()), file)
    try:
        return unseal(mac(master, b"files"), f"cluster backup {header['clusterId']}", sealed)
    except InvalidTag:
        sys.exit(f"{file} fails its authentication")


if __name__ == "__main__":
    if len(sys.argv) == 3:
        sys.stdout.buffer.write(decrypt_cluster_backup(Path(sys.argv[1]), Path(sys.argv[2])))
    elif len(sys.argv) == 4:
        sys.stdout.buffer.write(decrypt(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]))
    else:
        sys.exit(__doc__)
