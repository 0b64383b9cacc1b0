/** The server frees the chunks of a body that an upload has copied, and no others. */
import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { discardChunk, markCopied, silentLog } from '../../../src/base/index.ts';
import { type HttpRequest, text } from '../../../src/gateway/object-http/exchange.ts';
import { startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { BodyBlocks } from '../../../src/objects/data/body-blocks.ts';
import { UploadMemory } from '../../../src/objects/data/memory.ts';
import { TestClock } from '../../objects/support.ts';

const BYTES = randomBytes(BLOCK_BYTES + (1 << 20) + 7);

/** Sends `BYTES` to a server, and returns the chunks that `consume` has received. */
async function chunksAfter(consume: (body: AsyncIterable<Uint8Array>) => Promise<unknown>): Promise<Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  async function* observed({ body }: HttpRequest) {
    for await (const chunk of body!) {
      chunks.push(chunk);
      yield chunk;
    }
  }
  const handler = {
    classify: () => ({ account: null, operation: 'other' }),
    handle: (request: HttpRequest) => consume(observed(request)).then(() => text(200, '')),
  };
  const server = await startObjectServer({ host: '127.0.0.1', port: 0, tls: null, handler, log: silentLog });
  onTestFinished(() => server.close());
  expect((await fetch(`http://127.0.0.1:${server.port}/`, { method: 'PUT', body: BYTES })).status).toBe(200);
  return chunks;
}

it('frees chunks of an upload, whose blocks stay complete', async () => {
  const received: Uint8Array[] = [];
  const chunks = await chunksAfter(async (body) => {
    const memory = new UploadMemory(2 * BLOCK_BYTES, BLOCK_BYTES);
    const blocks = new BodyBlocks({ body, length: BYTES.byteLength, memory, clock: new TestClock() });
    for (let block = await blocks.next(); block !== null; block = await blocks.next()) received.push(block);
  });
  expect(Buffer.concat(received).equals(BYTES)).toBe(true);
  expect(chunks.some(({ byteLength }) => byteLength === 0)).toBe(true);
});

it('keeps the chunks of any other consumer', async () => {
  expect(Buffer.concat(await chunksAfter(buffer)).equals(BYTES)).toBe(true);
});

it('keeps a chunk of which only a part was copied', () => {
  const chunk = new Uint8Array(64 << 10);
  markCopied(chunk.subarray(1));
  discardChunk(chunk);
  expect(chunk.byteLength).toBe(64 << 10);
});
