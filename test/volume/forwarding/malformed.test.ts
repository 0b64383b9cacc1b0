/** A malformed message on a data link fails one request, and both nodes continue. */
import { expect, test, vi } from 'vitest';
import { read, write } from '../../../chaos/sim/ownership/io.ts';
import { EMPTY } from '../../../src/base/index.ts';
import { IO_READ } from '../../../src/volume/device.ts';
import { SessionServer } from '../../../src/volume/forwarding/session-server.ts';
import {
  DONE,
  decodeCompleted,
  decodeExtents,
  decodeObjectNames,
  encodeCompleted,
  encodeExtents,
  FAILED,
  handOverCodec,
  ioCodec,
} from '../../../src/volume/forwarding/wire.ts';
import { attach, cluster, ownedByA } from '../ownership-support.ts';

const MALFORMED = expect.objectContaining({ code: 'io-error', message: expect.stringContaining('malformed') });

async function remoteClient() {
  await ownedByA();
  await cluster.until(write(await attach('a'), 0, 9));
  const client = await attach('b');
  await cluster.until(read(client, 0));
  return client;
}

test.each([
  ['a length above that of its payload', { length: 1024 }],
  ['a length below that of its payload', { length: 1 }],
  ['no length', { kind: IO_READ, length: 0 }],
  ['a length above its credit', { kind: IO_READ, length: 2 ** 31 }],
  ['an unsafe offset', { offset: 2 ** 60 }],
  ['the last safe sequence number', { sequence: Number.MAX_SAFE_INTEGER }],
])('the owner refuses an I/O with %s', async (_, fields) => {
  const client = await remoteClient();
  const { encode } = ioCodec;
  vi.spyOn(ioCodec, 'encode').mockImplementationOnce((message) => encode({ ...message, ...fields }));
  await expect(cluster.until(write(client, 0, 1))).rejects.toEqual(MALFORMED);
  expect(await cluster.until(read(client, 0))).toBe(9);
});

test.each([
  ['too short', DONE, 511],
  ['too long', DONE, 513],
  ['an unreadable error', FAILED, 0],
])('a read fails if its response is %s', async (_, status, length) => {
  const client = await remoteClient();
  vi.spyOn(SessionServer.prototype, 'request').mockImplementationOnce((_link, _type, _metadata, _payload, responder) =>
    responder.reply(status, Uint8Array.of(0xff), new Uint8Array(length)),
  );
  await expect(cluster.until(read(client, 0))).rejects.toEqual(MALFORMED);
  expect(await cluster.until(read(client, 0))).toBe(9);
});

const extent = (lengthBytes: number) => encodeExtents([{ lengthBytes, allocated: true }]);
const completed = (oldest: number) => encodeCompleted([{ node: 'a', origin: 1, oldest, sequences: [] }]);

test.each([
  ['a truncated message', () => ioCodec.decode(Uint8Array.of(8))],
  ['a truncated block id', () => decodeObjectNames(new Uint8Array(15))],
  ['an unsafe block id', () => decodeObjectNames(new Uint8Array(16).fill(0xff))],
  ['a truncated window', () => decodeCompleted(completed(1).subarray(0, -1))],
  ['a window beyond the safe integers', () => decodeCompleted(completed(Number.MAX_SAFE_INTEGER))],
  ['a node name that is not UTF-8', () => decodeCompleted(completed(1).fill(0xff, 1, 2))],
  ['no extent', () => decodeExtents(EMPTY, 512)],
  ['an empty extent', () => decodeExtents(extent(0), 512)],
  ['an extent beyond the range', () => decodeExtents(extent(513), 512)],
])('%s gives a coded error', (_, decode) => {
  expect(decode).toThrow(MALFORMED);
});

test('a handover may omit an empty deduplication state', () => {
  expect(decodeCompleted(handOverCodec.decode(EMPTY).answered)).toEqual([]);
});
