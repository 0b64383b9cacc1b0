import { expect, it } from 'vitest';
import { Prng } from '../../../src/base/index.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import * as nbd from '../../../src/nbd/protocol.ts';
import { RamVolume } from './ram-device.ts';
import { noise, RawClient, requestHeader, serve } from './support.ts';

const KIB = 1024;
const SIZE = 2048 * KIB;

async function serveImage(image: Buffer) {
  const served = await serve({ v: new RamVolume(SIZE) });
  const client = await NbdClient.connect(served.uri('v'));
  await client.write(0, image);
  return { client, path: served.path };
}

it.each([
  { flags: 0, chunks: ['hole 0 300', 'data 300 4', 'hole 304 720 done'] },
  { flags: nbd.CMD_FLAG_DF, chunks: ['data 0 1024 done'] },
])('a large read with the flags $flags has the chunks $chunks', async ({ flags, chunks }) => {
  const { client, path } = await serveImage(Buffer.alloc(SIZE).fill(7, 301 * KIB, 302 * KIB));
  await client.close();
  const raw = new RawClient(path);
  await raw.attach('v', { structured: true });
  raw.send(requestHeader({ command: nbd.CMD_READ, length: 1024 * KIB, flags }));
  for (const expected of chunks) {
    const { type, payload, flags } = await raw.chunk();
    const isHole = type === nbd.REPLY_OFFSET_HOLE;
    const length = isHole ? payload.readUInt32BE(8) : payload.length - 8;
    const words = [isHole ? 'hole' : 'data', Number(payload.readBigUInt64BE(0)) / KIB, length / KIB];
    expect([...words, ...(flags === nbd.REPLY_FLAG_DONE ? ['done'] : [])].join(' ')).toBe(expected);
  }
});

it('concurrent large reads return the same bytes wherever they and the zeros start and end', async () => {
  const prng = new Prng(1);
  const pick = (values: number[]) => values[prng.below(values.length)]!;
  const nearBoundary = (limit: number) =>
    Math.max(0, prng.below(limit / (64 * KIB)) * 64 * KIB + pick([0, 1, 59, 60, 4096, 5000]) * pick([-1, 1]));
  for (let round = 0; round < 20; round++) {
    const image = Buffer.alloc(SIZE);
    for (let piece = 0; piece < round; piece++)
      noise(pick([1, 60, 4096, 70_000]), piece).copy(image, nearBoundary(SIZE));
    const { client } = await serveImage(image);
    const reads = Array.from({ length: 20 }, async () => {
      const [start, end] = [nearBoundary(SIZE / 2), SIZE - nearBoundary(SIZE / 2)];
      expect(image.compare(await client.read(start, end - start), 0, end - start, start, end)).toBe(0);
    });
    await Promise.all(reads);
    await client.close();
  }
});
