/** Encodes and compresses a full backup. A large registry is processed in chunks, without blocking the event loop. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGzip, gzipSync } from 'node:zlib';
import type { StoredEntry } from '../../../registry/index.ts';
import { type CopyOrigin, copyText } from './format.ts';

/** Chunk size. The event loop runs between chunks. */
const PIECE_CHARACTERS = 64 * 1024;
const GZIP = { level: 1 };

export async function packCopy(origin: CopyOrigin, entries: Iterable<StoredEntry>): Promise<Buffer> {
  const text = pieces(copyText(origin, entries));
  const first = text.next().value as string;
  // A short chunk is the last one. A small registry needs no worker thread, which keeps simulation runs deterministic.
  if (first.length < PIECE_CHARACTERS) return gzipSync(first, GZIP);
  const stream = Readable.from(text);
  stream.unshift(first);
  return pipeline(stream, createGzip(GZIP), buffer);
}

function* pieces(lines: Iterable<string>): Generator<string> {
  let piece = '';
  for (const line of lines) {
    piece += line;
    if (piece.length < PIECE_CHARACTERS) continue;
    yield piece;
    piece = '';
  }
  yield piece;
}
