/** Limits on unpacking the image in an object. Tenants upload the objects, and a few KiB can expand to many GiB. */
import { ArchipelagoError } from '../../base/index.ts';
import type { UnpackLimit } from '../../images/limits.ts';

const MIB = 2 ** 20;
/** Without a requested size, the limits are this multiple of the object's size, plus an allowance. */
const MAX_RATIO = 100;
const DATA_ALLOWANCE_BYTES = 512 * MIB;
/** The zeros of a compressed stream take no space, but unpacking them takes CPU time. */
const STREAM_ALLOWANCE_BYTES = 64 * 2 ** 30;
/** A disk format stores its holes as metadata. */
const FORMAT_ALLOWANCE_BYTES = 16 * 2 ** 40;
/** An image file can be larger than its disk: it has metadata, and may have internal snapshots. */
const FILE_OVERHEAD = { ratio: 2, bytes: 64 * MIB };

export interface UnpackLimits {
  /** For a disk whose size is known only at the end of a stream. */
  readonly stream: UnpackLimit;
  readonly knownSize: UnpackLimit;
  /** For an image file inside the object, which is unpacked to a temporary file. */
  readonly temporaryFile: UnpackLimit;
}

/** `maxBytes` is the requested size of the volume, or null. */
export function unpackLimits(what: string, objectBytes: number, maxBytes: number | null): UnpackLimits {
  if (maxBytes !== null) {
    const hint = 'request a larger size';
    const exceeded = () =>
      new ArchipelagoError('invalid-argument', `size ${maxBytes} is below that of the disk in ${what}`, { hint });
    const upTo = (lengthBytes: number) => ({ lengthBytes, dataBytes: Number.POSITIVE_INFINITY, exceeded });
    return {
      stream: upTo(maxBytes),
      knownSize: upTo(maxBytes),
      temporaryFile: upTo(FILE_OVERHEAD.ratio * maxBytes + FILE_OVERHEAD.bytes),
    };
  }
  const hint = 'if you trust the image, give the size of its disk with --size';
  const exceeded = () =>
    new ArchipelagoError(
      'invalid-argument',
      `${what} unpacks to more than the limit for an object of ${objectBytes} bytes`,
      { hint },
    );
  const scaled = MAX_RATIO * objectBytes;
  const stream = { lengthBytes: STREAM_ALLOWANCE_BYTES + scaled, dataBytes: DATA_ALLOWANCE_BYTES + scaled, exceeded };
  return { stream, knownSize: { ...stream, lengthBytes: FORMAT_ALLOWANCE_BYTES + scaled }, temporaryFile: stream };
}
