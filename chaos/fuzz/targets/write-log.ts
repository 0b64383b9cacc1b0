/** The slots of a write log, with a valid checksum around the damage. An owner must be able to replay what it accepts. */
import assert from 'node:assert/strict';
import { BufferPool, crc32, EMPTY, SECTOR_BYTES } from '../../../src/base/index.ts';
import { encryptStore, openMemoryStore } from '../../../src/blocker/index.ts';
import { type Frame, FrameCodec, type LogRecord, PAGE_BYTES } from '../../../src/volume/write-log/frames.ts';
import { LogOverlay } from '../../../src/volume/write-log/overlay.ts';
import { salvageReplay, selectReplay } from '../../../src/volume/write-log/replay.ts';
import { SIM_KEY } from '../../sim/encryption.ts';
import type { Mutator } from '../mutator.ts';
import { mustSucceed } from '../oracle.ts';

const LOG_ID = 7;
const BLOCK_BYTES = 64 << 10;
const HEADER_BYTES = 64;
const BODY_LENGTH_AT = 8;
const CIPHER = encryptStore(openMemoryStore(), SIM_KEY).cipher;
const pool = new BufferPool();

function sampleRecord(mutator: Mutator): LogRecord {
  const offset = mutator.pick([0, 7, 127, 2 ** 30]) * SECTOR_BYTES;
  // Mutations would mostly hit data, which has no structure.
  if (mutator.chance(0.7)) return { offset, length: mutator.pick([0, 1, 300]) * SECTOR_BYTES, data: EMPTY };
  const length = mutator.pick([1, 1, 2, 9]) * SECTOR_BYTES;
  return { offset, length, data: new Uint8Array(length).fill(1) };
}

function mutateFrame(mutator: Mutator, codec: FrameCodec, sequence: number): Buffer {
  const records = mutator.several(4, () => sampleRecord(mutator));
  const encoded = Buffer.from(codec.encode({ epoch: 3, sequence, start: 1, first: 1, confirmed: sequence, records }));
  const header = mutator.bytes(encoded.subarray(0, HEADER_BYTES), 0.25);
  const body = mutator.bytes(encoded.subarray(HEADER_BYTES, HEADER_BYTES + encoded.readUInt32BE(BODY_LENGTH_AT)), 0.4);
  const frame = Buffer.concat([header, body], Math.ceil((HEADER_BYTES + body.length) / PAGE_BYTES) * PAGE_BYTES);
  if (mutator.chance(0.9)) frame.writeUInt32BE(body.length, BODY_LENGTH_AT);
  frame.writeUInt32BE(crc32(frame.subarray(8)), 4);
  return frame;
}

function replay(start: number, frames: readonly Frame[]): void {
  const overlay = new LogOverlay(BLOCK_BYTES, pool);
  overlay.startAt(start);
  for (const frame of frames) {
    for (const record of frame.records) if (record.data.byteLength > 0) overlay.reserve(record);
    overlay.apply(frame);
  }
  assert.equal(overlay.reservedPages, 0);
}

export function fuzzSlot(mutator: Mutator): void {
  const codec = new FrameCodec(LOG_ID, pool, mutator.chance(0.2) ? CIPHER : undefined);
  const slot = Buffer.concat(mutator.several(3, (place) => mutateFrame(mutator, codec, 1 + place)));
  const stored = codec.decode(0, mutator.bytes(slot, 0.1));
  const { start, frames } = mutator.chance(0.3) ? salvageReplay(stored) : selectReplay(LOG_ID, stored, 0);
  mustSucceed(() => {
    replay(start, frames);
    for (const frame of stored) {
      const bytes = Buffer.from(codec.encode(frame));
      assert.deepEqual(Buffer.from(codec.encode(codec.decode(0, bytes)[0]!)), bytes);
    }
  });
}
