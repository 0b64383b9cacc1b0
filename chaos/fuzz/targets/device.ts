/** A volume without data, which checks that its requests meet the contract of `Device`, and records them. */
import assert from 'node:assert/strict';
import { crc32 } from '../../../src/base/index.ts';
import { type Extent, IO_FLUSH, IO_READ, IO_WRITE, type VolumeIo } from '../../../src/volume/device.ts';
import type { Effects } from '../oracle.ts';

/** So large that it limits no 32-bit length. */
const SIZE_BYTES = 2 ** 40;

export function recordingDevice({ record }: Effects) {
  return {
    sizeBytes: SIZE_BYTES,
    submit(io: VolumeIo): void {
      const { kind, offset, length, data } = io;
      assert(kind === IO_FLUSH || (length > 0 && offset + length <= SIZE_BYTES), 'an I/O has a range in the volume');
      if (kind === IO_READ || kind === IO_WRITE) assert.equal(data.length, length);
      if (kind === IO_READ) data.fill(offset % 251);
      record(kind, offset, length, io.fua, kind === IO_WRITE && crc32(data));
      io.done(null);
    },
    async extents(offset: number, length: number): Promise<Extent[]> {
      return [{ lengthBytes: Math.min(length, SIZE_BYTES - offset), allocated: true }];
    },
  };
}

/** The consumers of extents advance by their lengths. */
export function checkExtents(extents: readonly Extent[], lengthBytes: number): void {
  assert(extents.length > 0 && extents.every((extent) => extent.lengthBytes > 0), 'extents make progress');
  assert(extents.reduce((sum, extent) => sum + extent.lengthBytes, 0) <= lengthBytes, 'extents stay in their range');
}
