/**
 * The data of a volume. Guests use two windows, which lie in two regions of a backup with the smallest chunks. An image
 * has both, one after the other, and never changes.
 */
import { SECTOR_BYTES } from '../../../../src/base/index.ts';
import { type Device, IO_READ } from '../../../../src/volume/index.ts';
import { submit } from '../../ownership/io.ts';

export const CHUNK_BYTES = 64 << 10;
const REGION_BYTES = 1024 * CHUNK_BYTES;
const WINDOW_BYTES = 6 * CHUNK_BYTES;
const WINDOW_OFFSETS = [0, REGION_BYTES];

/** Some end within a chunk, and some within a page. */
export const SIZES = [
  WINDOW_BYTES,
  WINDOW_BYTES - CHUNK_BYTES - 8192,
  WINDOW_BYTES - 3 * SECTOR_BYTES,
  REGION_BYTES + WINDOW_BYTES,
  REGION_BYTES + 3 * CHUNK_BYTES + 9 * SECTOR_BYTES,
];

export interface Image {
  readonly sizeBytes: number;
  readonly data: Buffer;
}

export const emptyImage = (sizeBytes: number): Image => ({ sizeBytes, data: Buffer.alloc(2 * WINDOW_BYTES) });

/** Returns the parts of the windows that lie within the volume. */
export function windowsOf({ sizeBytes, data }: Image): { offset: number; bytes: Buffer }[] {
  return WINDOW_OFFSETS.filter((offset) => offset < sizeBytes).map((offset, place) => ({
    offset,
    bytes: data.subarray(place * WINDOW_BYTES).subarray(0, Math.min(WINDOW_BYTES, sizeBytes - offset)),
  }));
}

/** Returns a copy with this size. */
export function resized(image: Image, sizeBytes: number): Image {
  const copy = emptyImage(sizeBytes);
  for (const { offset, bytes } of windowsOf(image)) store(copy, offset, bytes);
  return copy;
}

/** Only for an image that is being built. Returns false if the data does not lie within a window. */
export function store(image: Image, offset: number, data: Uint8Array): boolean {
  const window = windowsOf(image).findLast((each) => each.offset <= offset)!;
  const room = window.bytes.subarray(offset - window.offset);
  room.set(data.subarray(0, room.length));
  return data.length <= room.length;
}

/** Each sector gets the number of its write and its own place, so misplaced data differs too. */
export function sectorsOf(value: number, offset: number, lengthBytes: number): Buffer {
  const data = Buffer.alloc(lengthBytes);
  for (let at = 0; at < lengthBytes; at += SECTOR_BYTES) {
    data.writeUInt32LE(value, at);
    data.writeUInt32LE(offset + at, at + SECTOR_BYTES - 4);
  }
  return data;
}

export async function readImage(device: Device): Promise<Image> {
  const image = emptyImage(device.sizeBytes);
  for (const { offset, bytes } of windowsOf(image)) await submit(device, IO_READ, offset, bytes.fill(0xee));
  return image;
}

/** Describes the first difference. Returns null if there is none. */
export function differenceOf(found: Image, expected: Image): string | null {
  if (found.sizeBytes !== expected.sizeBytes) return `has ${found.sizeBytes} bytes, not ${expected.sizeBytes}`;
  if (found.data.equals(expected.data)) return null;
  const place = found.data.findIndex((byte, at) => byte !== expected.data[at]);
  const sector = place - (place % SECTOR_BYTES);
  const offset = WINDOW_OFFSETS[Math.floor(sector / WINDOW_BYTES)]! + (sector % WINDOW_BYTES);
  return `has write ${found.data.readUInt32LE(sector)} at ${offset}, not ${expected.data.readUInt32LE(sector)}`;
}
