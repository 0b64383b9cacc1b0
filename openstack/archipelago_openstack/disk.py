"""A volume as a file object over libnbd, which needs neither root nor a block device."""

from __future__ import annotations

import errno
import io
from collections.abc import Callable
from functools import partial
from typing import Any, TypeVar

from archipelago_openstack.blocking import run_blocking

T = TypeVar("T")

REQUEST_BYTES = 4 << 20
ZERO_REQUEST_BYTES = 1 << 30


class Disk(io.RawIOBase):
    """Reads are short only at the end, and writes never. `flush` and `close` make the writes durable.

    Both may have any alignment. On an encrypted store, libnbd sends only whole sectors, so partial ones are read first.
    """

    def __init__(self, socket: str, export: str) -> None:
        super().__init__()
        self._has_unflushed_writes = False
        self._handle: Any = None
        self._offset = 0
        self.name = f"NBD export {export} at {socket}"
        # Hosts that run only Glance or Nova do not need libnbd.
        import nbd

        self._error_type: type[Exception] = nbd.Error
        handle = nbd.NBD()
        handle.set_export_name(export)
        self._call(partial(handle.connect_unix, socket))
        self._handle = handle
        self.size: int = handle.get_size()
        self._block_bytes: int = handle.get_block_size(nbd.SIZE_MINIMUM) or 1

    def readable(self) -> bool:
        return True

    def writable(self) -> bool:
        return not self._handle.is_read_only()

    def seekable(self) -> bool:
        return True

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        target = offset + {io.SEEK_SET: 0, io.SEEK_CUR: self._offset, io.SEEK_END: self.size}[whence]
        if target < 0:
            raise OSError(errno.EINVAL, f"{self.name}: negative offset")
        self._offset = target
        return target

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")[: max(0, self.size - self._offset)]

        def read() -> None:
            for start in range(0, len(view), REQUEST_BYTES):
                part = view[start : start + REQUEST_BYTES]
                part[:] = self._read_at(self._offset + start, len(part))

        self._call(read)
        self._offset += len(view)
        return len(view)

    def write(self, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")
        if self._offset + len(view) > self.size:
            raise OSError(errno.ENOSPC, f"{self.name}: write beyond its {self.size} bytes")

        def write() -> None:
            for start in range(0, len(view), REQUEST_BYTES):
                self._write_at(self._offset + start, bytes(view[start : start + REQUEST_BYTES]))

        self._has_unflushed_writes = True
        self._call(write)
        self._offset += len(view)
        return len(view)

    def zero_rest(self) -> None:
        """Zeroes everything from the current offset on."""

        def zero() -> None:
            padding = -self._offset % self._block_bytes
            if padding and self._offset < self.size:
                self._write_at(self._offset, bytes(padding))
            for start in range(self._offset + padding, self.size, ZERO_REQUEST_BYTES):
                self._handle.zero(min(ZERO_REQUEST_BYTES, self.size - start), start)

        self._has_unflushed_writes = True
        self._call(zero)

    def flush(self) -> None:
        if self._has_unflushed_writes:
            self._call(self._handle.flush)
            self._has_unflushed_writes = False

    def close(self) -> None:
        try:
            super().close()
        finally:
            handle, self._handle, self._has_unflushed_writes = self._handle, None, False
            if handle is not None and handle.aio_is_ready():
                self._call(handle.shutdown)

    def _read_at(self, offset: int, length: int) -> bytes:
        head, tail = offset % self._block_bytes, -(offset + length) % self._block_bytes
        blocks: bytes = self._handle.pread(head + length + tail, offset - head)
        return blocks[head : head + length] if head or tail else blocks

    def _write_at(self, offset: int, data: bytes) -> None:
        end = offset + len(data)
        head, tail = offset % self._block_bytes, -end % self._block_bytes
        if head:
            data = self._read_at(offset - head, head) + data
        if tail:
            data += self._read_at(end, tail)
        # Cinder's migrations and restores write every byte, which would allocate the whole volume.
        if data == bytes(len(data)):
            self._handle.zero(len(data), offset - head)
        else:
            self._handle.pwrite(data, offset - head)

    def _call(self, call: Callable[[], T]) -> T:
        try:
            return run_blocking(call)
        except self._error_type as error:
            raise OSError(getattr(error, "errnum", 0) or errno.EIO, f"{self.name}: {error}") from error
