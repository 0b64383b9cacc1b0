import { describe, expect, it } from 'vitest';
import { SIM_KEY } from '../../../chaos/sim/encryption.ts';
import { BufferPool, crc32, EMPTY, viewOf } from '../../../src/base/index.ts';
import { encryptStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { type Frame, FrameCodec } from '../../../src/volume/write-log/frames.ts';

const { cipher } = encryptStore(openMemoryStore(), SIM_KEY);
const pool = new BufferPool(1 << 20, (length) => new Uint8Array(length).fill(0xaa));
const plain = new FrameCodec(7, pool);
const encrypted = new FrameCodec(7, pool, cipher);
const DATA = new Uint8Array(4096).fill(0x5a);
const FRAME: Frame = {
  epoch: 3,
  sequence: 2 ** 40 + 9,
  start: 2 ** 40,
  first: 5,
  confirmed: 2 ** 40 + 7,
  records: [
    { offset: 2 ** 51, length: 4096, data: DATA },
    { offset: 512, length: 2 ** 44, data: EMPTY },
  ],
};
const CORRUPT = expect.objectContaining({ code: 'corrupt' });

/** Changes a frame, and repairs its checksum. */
function altered(codec: FrameCodec, change: (view: DataView) => void): Uint8Array {
  const bytes = codec.encode(FRAME);
  change(viewOf(bytes));
  viewOf(bytes).setUint32(4, crc32(bytes.subarray(8)));
  return bytes;
}

describe.each([
  ['plain', plain],
  ['encrypted', encrypted],
])('%s frames', (_, codec) => {
  it('decode to what was encoded', () => {
    const frames = [FRAME, { ...FRAME, sequence: FRAME.sequence + 1, records: [] }];
    const slot = new Uint8Array(Buffer.concat(frames.map((frame) => codec.encode(frame))));
    expect(slot.byteLength).toBe(3 * 4096);
    const hex = ({ records, ...header }: Frame) => ({
      ...header,
      records: records.map((record) => ({ ...record, data: Buffer.from(record.data).toString('hex') })),
    });
    expect(codec.decode(0, slot).map(hex)).toEqual(frames.map(hex));
  });

  it('are corrupt if they are torn, or followed by zeros', () => {
    const bytes = codec.encode(FRAME);
    for (const length of [1, 63, 64, 4096, 8191])
      expect(() => codec.decode(0, bytes.subarray(0, length))).toThrow(CORRUPT);
    expect(() => codec.decode(0, Buffer.concat([bytes, new Uint8Array(4096)]))).toThrow(CORRUPT);
    expect(() => codec.decode(0, bytes.fill(0, 4096))).toThrow(CORRUPT);
  });

  it('are corrupt with a flipped bit in any field, the data or the padding', () => {
    for (const at of [...Array(82).keys(), 4000, 8191]) {
      const bytes = codec.encode(FRAME);
      bytes[at]! ^= 1;
      expect(() => codec.decode(0, bytes), `byte ${at}`).toThrow(CORRUPT);
    }
  });

  it('are refused by another log, and with a newer version', () => {
    const foreign = altered(codec, (view) => view.setUint8(23, 8));
    expect(() => codec.decode(2, foreign)).toThrow('the frame at byte 0 of slot 2 belongs to another log');
    const newer = altered(codec, (view) => view.setUint16(12, 2));
    expect(() => codec.decode(0, newer)).toThrow(expect.objectContaining({ code: 'unsupported-version' }));
  });
});

it('a frame has no earlier content of its buffer', () => {
  expect(plain.encode(FRAME).includes(0xaa, 64)).toBe(false);
});

it.each<[string, (view: DataView) => void]>([
  ['a sequence number beyond 2^53', (view) => view.setUint8(32, 1)],
  ['a start beyond its sequence number', (view) => view.setUint8(47, 10)],
  ['an unknown record', (view) => view.setUint8(64 + 17 + 4096, 3)],
  ['an unaligned record', (view) => view.setUint8(72, 1)],
  ['data beyond its body', (view) => view.setUint8(79, 0x20)],
  ['half a record', (view) => view.setUint32(8, view.getUint32(8) - 1)],
])('a frame with a valid checksum and %s is corrupt', (_, change) => {
  expect(() => plain.decode(0, altered(plain, change))).toThrow(CORRUPT);
});

it('encryption hides the data, authenticates the header, and is never optional', () => {
  expect(Buffer.from(encrypted.encode(FRAME)).includes(Buffer.from(DATA.subarray(0, 16)))).toBe(false);
  for (const at of [31, 39, 47, 55, 63]) {
    const bytes = altered(encrypted, (view) => view.setUint8(at, view.getUint8(at) + 1));
    expect(() => encrypted.decode(0, bytes), `byte ${at}`).toThrow(CORRUPT);
  }
  expect(() => encrypted.decode(0, plain.encode(FRAME))).toThrow(CORRUPT);
  expect(() => plain.decode(0, encrypted.encode(FRAME))).toThrow(CORRUPT);
});
