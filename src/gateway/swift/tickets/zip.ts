/** Connects the ZIP library, which uses web streams, to the gateway's chunks. */

/** The library computes the checksum of a chunk without a pause. */
const SLICE_BYTES = 256 << 10;
/** Headers are a few dozen bytes each, and are not worth a write of their own. */
const MIN_WRITE_BYTES = 32 << 10;
/** More than the distance from the end of a file within which programs search for the directory of an archive. */
const PADDING_BYTES = 128 << 10;
const END_RECORD_BYTES = 22;
/** The range of a time in a ZIP archive, in any time zone. */
const [FIRST_MS, LAST_MS] = [Date.UTC(1980, 0, 2), Date.UTC(2107, 11, 30)];

type Content = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

export interface ZipEntry {
  readonly path: string;
  readonly modifiedAtMs: number;
  /** Null for a folder. */
  readonly content: Content | null;
}

export async function* zipChunks(
  entries: AsyncIterable<ZipEntry>,
  takeTurn: () => unknown,
): AsyncGenerator<Uint8Array> {
  const { makeZip } = await import('client-zip');
  let reading: AsyncGenerator<Uint8Array> | undefined;
  let count = 0;
  async function* inputs() {
    for await (const { path: name, modifiedAtMs, content } of entries) {
      count++;
      const lastModified = new Date(Math.min(Math.max(modifiedAtMs, FIRST_MS), LAST_MS));
      reading = content === null ? undefined : slicesOf(content);
      yield reading
        ? { name, lastModified, mode: 0o644, input: ReadableStream.from(reading) }
        : { name, lastModified, mode: 0o755 };
    }
  }
  const source = inputs();
  let [batch, bytes, hasBegun] = [[] as Uint8Array[], 0, false];
  try {
    for await (const chunk of makeZip(source).values({ preventCancel: true })) {
      if (bytes >= MIN_WRITE_BYTES) {
        yield batch.length === 1 ? batch[0]! : Buffer.concat(batch);
        [batch, bytes, hasBegun] = [[], 0, true];
        await takeTurn();
      }
      batch.push(chunk);
      bytes += chunk.byteLength;
    }
    yield withEntryCount(Buffer.concat(batch), count);
  } catch (error) {
    // If the last file was itself an archive, programs would take its directory for that of the broken download.
    if (hasBegun) yield Buffer.concat([...batch, Buffer.alloc(PADDING_BYTES)]);
    throw error;
  } finally {
    // The library's own cancellation leaves the current file open.
    await source.return();
    await reading?.return(undefined);
  }
}

/**
 * Below 4 GiB the library writes no ZIP64 records, even if the count exceeds the 16 bits of the end record. Some
 * programs would then unpack only 65,535 entries.
 */
function withEntryCount(tail: Buffer, count: number): Buffer {
  const end = tail.subarray(-END_RECORD_BYTES);
  const [directoryBytes, directoryOffset] = [end.readUInt32LE(12), end.readUInt32LE(16)];
  if (count < 0xffff || directoryOffset === 0xffff_ffff) return tail;
  const longs = (...values: number[]) => Buffer.from(BigUint64Array.from(values, BigInt).buffer);
  return Buffer.concat([
    tail.subarray(0, -END_RECORD_BYTES),
    // The ZIP64 end record: its signature, its remaining 44 bytes, version 4.5 twice, and disk 0 twice.
    Buffer.from('504b06062c000000000000002d032d000000000000000000', 'hex'),
    longs(count, count, directoryBytes, directoryOffset),
    // Its locator: the signature and disk 0, the offset, and the number of disks.
    Buffer.from('504b060700000000', 'hex'),
    longs(directoryOffset + directoryBytes),
    Buffer.of(1, 0, 0, 0),
    end,
  ]);
}

/** The library reads ahead, so it needs copies. */
async function* slicesOf(content: Content): AsyncGenerator<Uint8Array> {
  for await (const chunk of content)
    for (let at = 0; at < chunk.byteLength; at += SLICE_BYTES) yield Buffer.from(chunk.subarray(at, at + SLICE_BYTES));
}
