/** Writes a long JSON array in slices, because encoding it at once would block the event loop. */
import { Readable } from 'node:stream';
import type { FastifyReply } from 'fastify';
import { nextTurn } from '../../base/index.ts';
import type { Redact } from './redaction.ts';

const ITEMS_PER_SLICE = 1000;

/** Streams a long list, or the view of a job whose result is one. Returns any other body for Fastify to encode. */
export function streamIfLong(body: unknown, reply: FastifyReply, redact: Redact): unknown {
  if (isLongList(body)) return stream(encode('', body, '', redact), reply);
  const result = (body as { result?: unknown } | null | undefined)?.result;
  if (!isLongList(result)) return redact(body);
  const view = JSON.stringify(redact({ ...(body as object), result: undefined }));
  return stream(encode(`${view.slice(0, -1)},"result":`, result, '}', redact), reply);
}

/** Returns the length of a value's JSON. For a long list, it is extrapolated from evenly spaced items. */
export function estimateJsonLength(value: unknown): number {
  if (!isLongList(value)) return JSON.stringify(value).length;
  const step = value.length / ITEMS_PER_SLICE;
  const sample = Array.from({ length: ITEMS_PER_SLICE }, (_, place) => value[Math.floor(place * step)]);
  return Math.round(JSON.stringify(sample).length * step);
}

function isLongList(value: unknown): value is unknown[] {
  return Array.isArray(value) && value.length > ITEMS_PER_SLICE;
}

function stream(slices: AsyncIterable<string>, reply: FastifyReply): FastifyReply {
  const text = Readable.from(slices, { objectMode: false });
  return reply.type('application/json; charset=utf-8').send(text);
}

async function* encode(head: string, items: readonly unknown[], tail: string, redact: Redact): AsyncGenerator<string> {
  for (let first = 0; first < items.length; first += ITEMS_PER_SLICE) {
    const slice = redact(items.slice(first, first + ITEMS_PER_SLICE));
    yield (first === 0 ? `${head}[` : ',') + JSON.stringify(slice).slice(1, -1);
    // A fast client causes no backpressure.
    await nextTurn();
  }
  yield `]${tail}`;
}
