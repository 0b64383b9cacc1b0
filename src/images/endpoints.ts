/** Image sources and sinks: files, standard input and output, and NBD. */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import type { Readable, Writable } from 'node:stream';
import { ArchipelagoError, EMPTY, isSystemError } from '../base/index.ts';
import type { NbdClient } from '../nbd/client.ts';
import type { ImageSink, ImageSource } from './copy.ts';

const ZEROS = Buffer.alloc(1024 * 1024);

/** Opens a file, block device or named pipe. `what` names it in error messages. */
export async function fileSource(path: string, what = path): Promise<ImageSource> {
  const file = await openFile(path, constants.O_RDONLY, 'image file', what);
  const stat = await file.stat();
  if (stat.isDirectory()) {
    await file.close();
    throw new ArchipelagoError('invalid-argument', `${what} is a directory`);
  }
  // A pipe or terminal has no size and is not seekable.
  if (!stat.isFile() && !stat.isBlockDevice())
    return { ...streamSource(file.createReadStream()), close: () => file.close() };
  const sizeBytes = stat.isFile() ? stat.size : await endOf(file);
  return {
    sizeBytes,
    read: (offset, length, into) => readFully(file, offset, Math.min(length, sizeBytes - offset), what, into),
    close: () => file.close(),
  };
}

/**
 * Creates or overwrites a file. Zero ranges become holes in a file, and are written to a block device. `what` names it
 * in error messages.
 */
export async function fileSink(path: string, what = path): Promise<ImageSink> {
  const file = await openFile(path, constants.O_WRONLY | constants.O_CREAT, 'destination', what);
  const stat = await file.stat();
  if (!stat.isFile() && !stat.isBlockDevice())
    return { ...streamSink(file.createWriteStream()), close: () => file.close() };
  // After truncation, every range that is not written is a hole.
  if (stat.isFile()) await file.truncate(0);
  return { ...handleSink(file, what, { isFile: stat.isFile() }), close: () => file.close() };
}

/** Returns a sink for an empty file or a block device. The caller opens and closes the handle. */
export function handleSink(file: FileHandle, what: string, { isFile = true, isTemporary = false } = {}): ImageSink {
  return {
    sequential: false,
    write: (offset, data) => writeFully(file, offset, data, what),
    async zero(offset, length) {
      for (let at = 0; !isFile && at < length; at += ZEROS.length) {
        await writeFully(file, offset + at, ZEROS.subarray(0, Math.min(ZEROS.length, length - at)), what);
      }
    },
    async finish(sizeBytes) {
      try {
        if (isFile) await file.truncate(sizeBytes);
        if (!isTemporary) await file.sync();
      } catch (error) {
        throw ArchipelagoError.from(error, `finishing ${what}`);
      }
    },
    async close() {
      // The caller closes the handle.
    },
  };
}

/** Returns a source for standard input or another stream. */
export function streamSource(stream: Readable): ImageSource & Required<Pick<ImageSource, 'peek'>> {
  const chunks = stream[Symbol.asyncIterator]() as AsyncIterator<Uint8Array>;
  /** Bytes that were received but not yet read. */
  let waiting: Uint8Array = EMPTY;
  let reading: Promise<unknown> = Promise.resolve();
  const readNext = async (length: number, into?: Uint8Array): Promise<Uint8Array> => {
    const data = into?.subarray(0, length) ?? Buffer.allocUnsafe(length);
    let filled = 0;
    while (filled < length) {
      if (waiting.length === 0) {
        const next = await chunks.next();
        if (next.done === true) break;
        waiting = next.value;
      }
      const taken = Math.min(waiting.length, length - filled);
      data.set(waiting.subarray(0, taken), filled);
      waiting = waiting.subarray(taken);
      filled += taken;
    }
    return data.subarray(0, filled);
  };
  /** Serializes reads, because a stream has a single position. */
  const inTurn = (step: () => Promise<Uint8Array>): Promise<Uint8Array> => {
    const next = reading.then(step);
    reading = next.catch((error: Error) => error);
    return next;
  };
  return {
    sizeBytes: null,
    read: (_offset, length, into) => inTurn(() => readNext(length, into)),
    peek: (length) =>
      inTurn(async () => {
        const start = await readNext(length);
        waiting = Buffer.concat([start, waiting]);
        return start;
      }),
    abort() {
      stream.destroy();
    },
    async close() {
      stream.destroy();
    },
  };
}

/** Returns a sink for standard output or another stream. Holes are written as zeros. */
export function streamSink(stream: Writable): ImageSink {
  let failure: Error | null = null;
  // The listener stays installed: an error between two writes would otherwise be unhandled.
  stream.on('error', (error) => {
    failure ??= error;
  });
  const write = (data: Uint8Array): Promise<void> =>
    new Promise((resolve, reject) => {
      const failed = (error: Error) => reject(ArchipelagoError.from(error, 'writing the image to a stream'));
      if (failure !== null) failed(failure);
      else stream.write(data, (error) => (error == null ? resolve() : failed(error)));
    });
  return {
    sequential: true,
    write: (_offset, data) => write(data),
    async zero(_offset, length) {
      for (let at = 0; at < length; at += ZEROS.length)
        await write(ZEROS.subarray(0, Math.min(ZEROS.length, length - at)));
    },
    async finish() {
      // Every write has already completed.
    },
    async close() {
      // Standard output must stay open.
    },
  };
}

/** Returns a source for an NBD export. Closing it disconnects the client. */
export function nbdSource(client: NbdClient): ImageSource {
  return {
    sizeBytes: client.sizeBytes,
    maxRequestBytes: client.info.maxPayloadBytes,
    extents: (offset, length) => client.extents(offset, length),
    read: (offset, length, into) => client.read(offset, length, into),
    close: () => client.close(),
  };
}

/** Returns a sink for an NBD export, which must be at least as large as the image. */
export function nbdSink(client: NbdClient): ImageSink {
  return {
    sequential: false,
    blockBytes: client.info.minBlockBytes,
    write: (offset, data) => client.write(offset, data),
    zero: (offset, length) => client.zero(offset, length),
    async finish(sizeBytes) {
      if (sizeBytes > client.sizeBytes)
        throw new ArchipelagoError('invalid-argument', `the image is larger than the export '${client.exportName}'`);
      await client.flush();
    },
    close: () => client.close(),
  };
}

async function openFile(path: string, flags: number, role: string, what = path): Promise<FileHandle> {
  try {
    return await open(path, flags, 0o666);
  } catch (error) {
    if (isSystemError(error, 'ENOENT')) throw new ArchipelagoError('not-found', `no ${role} ${what}`, { cause: error });
    throw ArchipelagoError.from(error, `opening the ${role} ${what}`);
  }
}

/** Returns the size of a block device, which `stat` does not report, by a binary search for the last readable byte. */
async function endOf(file: FileHandle): Promise<number> {
  const byte = Buffer.alloc(1);
  const isInside = async (offset: number) => (await file.read(byte, 0, 1, offset)).bytesRead === 1;
  let high = 512;
  while (await isInside(high - 1)) high *= 2;
  let low = high / 2;
  while (high - low > 1) {
    const middle = Math.floor((low + high) / 2);
    if (await isInside(middle - 1)) low = middle;
    else high = middle;
  }
  return (await isInside(low - 1)) ? low : 0;
}

async function readFully(
  file: FileHandle,
  offset: number,
  length: number,
  path: string,
  into?: Uint8Array,
): Promise<Uint8Array> {
  const data = into?.subarray(0, length) ?? Buffer.allocUnsafe(length);
  let filled = 0;
  try {
    while (filled < length) {
      const { bytesRead } = await file.read(data, filled, length - filled, offset + filled);
      if (bytesRead === 0) break;
      filled += bytesRead;
    }
  } catch (error) {
    throw ArchipelagoError.from(error, `reading ${path}`);
  }
  if (filled < length) throw new ArchipelagoError('io-error', `${path} was truncated while it was being read`);
  return data;
}

async function writeFully(file: FileHandle, offset: number, data: Uint8Array, path: string): Promise<void> {
  let written = 0;
  try {
    while (written < data.length)
      written += (await file.write(data, written, data.length - written, offset + written)).bytesWritten;
  } catch (error) {
    throw ArchipelagoError.from(error, `writing ${path}`);
  }
}
