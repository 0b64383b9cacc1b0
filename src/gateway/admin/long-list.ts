/** Writes a long JSON array in slices, because encoding it at once would block the event loop. */
import { Readable } from 'node:stream';
import type { FastifyReply } from 'fastify';
import { nextTurn } from '../../base/index.ts';

const ITEMS_PER_SLICE = 1000;

export function isLongList(result: unknown): result is unknown[] {
  return Array.isArray(result) && result.length > ITEMS_PER_SLICE;
}

export function sendLongList(items: readonly unknown[], reply: FastifyReply): FastifyReply {
  return reply.type('application/json; charset=utf-8').send(Readable.from(encode(items), { objectMode: false }));
}

async function* encode(items: readonly unknown[]): AsyncGenerator<string> {
  for (let first = 0; first < items.length; first += ITEMS_PER_SLICE) {
    yield (first === 0 ? '[' : ',') + JSON.stringify(items.slice(first, first + ITEMS_PER_SLICE)).slice(1, -1);
    // A fast client causes no backpressure.
    await nextTurn();
  }
  yield ']';
}
