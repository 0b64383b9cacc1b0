/** Encodes and compresses a full backup. A large registry is processed in chunks, without blocking the event loop. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGzip, gzipSync } from 'node:zlib';
import type { StoredEntry } from '../../registry/index.ts';
import { type BackupOrigin, backupText } from './format.ts';

/** Chunk size. The event loop runs between chunks. */
const CHUNK_CHARACTERS = 64 * 1024;
const GZIP = { level: 1 };

export async function packBackup(origin: BackupOrigin, entries: Iterable<StoredEntry>): Promise<Buffer> {
  const text = chunks(backupText(origin, entries));
  const first = text.next().value as string;
  // A short chunk is the last one. A small registry needs no worker thread, which keeps simulation runs deterministic.
  if (first.length < CHUNK_CHARACTERS) return gzipSync(first, GZIP);
  const stream = Readable.from(text);
  stream.unshift(first);
  return pipeline(stream, createGzip(GZIP), buffer);
}

function* chunks(lines: Iterable<string>): Generator<string> {
  let chunk = '';
  for (const line of lines) {
    chunk += line;
    if (chunk.length < CHUNK_CHARACTERS) continue;
    yield chunk;
    chunk = '';
  }
  yield chunk;
}
