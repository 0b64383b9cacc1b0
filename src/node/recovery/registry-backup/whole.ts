/** Packs a whole copy. Of a large registry that takes a while, in which the process goes on. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGzip, gzipSync } from 'node:zlib';
import type { StoredEntry } from '../../../registry/index.ts';
import { type CopyOrigin, copyText } from './format.ts';

/** A pause follows each piece. */
const PIECE_CHARACTERS = 64 * 1024;
const GZIP = { level: 1 };

export async function packCopy(origin: CopyOrigin, entries: Iterable<StoredEntry>): Promise<Buffer> {
  const text = pieces(copyText(origin, entries));
  const first = text.next().value as string;
  // A short piece is the last one. A small registry needs no other thread, which keeps simulated runs deterministic.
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
