/** Where an export goes. What a file holds stays there until all of the image has been written beside it. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createWriteStream } from 'node:fs';
import { open, readlink, realpath, rename, rm, stat } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { basename, dirname, join, resolve } from 'node:path';
import { ArchipelagoError, type Clock } from '../base/index.ts';
import { NbdClient } from '../gateway/nbd/client.ts';
import { formatSize } from '../terminal/sizes.ts';
import { descriptorOf, isNbd } from './addresses.ts';
import { convert, type Following } from './convert.ts';
import type { ImageSink } from './copy.ts';
import { fileSink, fileSource, nbdSink, streamSink } from './ends.ts';
import { isRbd, newRbdImage } from './rbd-image.ts';

/** Symbolic links behind one another, as many as the kernel follows. */
const MAX_LINKS = 40;

export interface DestinationOptions {
  /** A file, `-`, an NBD URI or a new image of RBD. */
  readonly destination: string;
  readonly format: 'raw' | 'qcow2';
  /** Over an old file, where there is no room for two. */
  readonly inPlace: boolean;
  readonly sizeBytes: number;
  readonly clock: Clock;
}

/** A file in a format of QEMU, which writes it itself. */
interface ConvertedFile {
  copyFrom(uri: string, dataBytes: number, following: Following): Promise<void>;
  close(): Promise<void>;
}

interface Outcome {
  /** After `close`: puts what was written where it belongs. */
  keep?(): Promise<void>;
  /** After `close`: takes away what was written. Without it, half an image is left. */
  discard?(): Promise<void>;
}

export type Destination = (ImageSink | ConvertedFile) & Outcome;

export async function openDestination(options: DestinationOptions): Promise<Destination> {
  const { destination, format, sizeBytes, clock } = options;
  const descriptor = descriptorOf(destination, 1);
  const isElsewhere = isNbd(destination) || isRbd(destination);
  const path = descriptor === null && !isElsewhere ? await followed(resolve(destination)) : null;
  const there = path === null ? null : await stat(path).catch(nothingThere);
  if (there?.isDirectory())
    throw new ArchipelagoError('invalid-argument', `${destination} is a directory`, { hint: 'name a file in it' });
  if (path !== null && (there === null || there.isFile()))
    return openFile(path, there !== null && options.inPlace, options);
  if (format !== 'raw')
    throw new ArchipelagoError('invalid-argument', `${destination} is no file, and takes raw images only`);
  if (descriptor !== null) {
    const sink = streamSink(descriptor === 1 ? process.stdout : createWriteStream('', { fd: descriptor }));
    // What was sent cannot be taken back, and whoever reads it sees our exit status.
    return {
      ...telling(sink, descriptor === 1 ? 'standard output' : destination, 'free some there'),
      discard: async () => undefined,
    };
  }
  if (isRbd(destination)) return newRbdImage(destination, sizeBytes, clock);
  if (path === null) {
    const target = await NbdClient.connect(destination);
    if (target.sizeBytes >= sizeBytes) return nbdSink(target);
    await target.close();
    throw tooSmall(options, target.sizeBytes);
  }
  if (there?.isBlockDevice()) {
    const device = await fileSource(path);
    await device.close();
    if (device.sizeBytes !== null && device.sizeBytes < sizeBytes) throw tooSmall(options, device.sizeBytes);
  }
  return telling(await fileSink(path, destination), destination, 'free some there');
}

/** Before anything there is overwritten. */
function tooSmall({ destination, sizeBytes }: DestinationOptions, foundBytes: number): ArchipelagoError {
  const message = `${destination} has ${formatSize(foundBytes)}, which is less than the ${formatSize(sizeBytes)} of the image`;
  return new ArchipelagoError('invalid-argument', message, { hint: 'export to something at least as large' });
}

async function openFile(
  path: string,
  inPlace: boolean,
  { destination, format }: DestinationOptions,
): Promise<Destination> {
  const written = inPlace ? path : await besides(path, destination);
  const discard = () => rm(written, { force: true });
  const hint = inPlace ? 'free some there' : 'free some there, or write over an old file with --in-place';
  try {
    const file =
      format === 'raw'
        ? telling(await fileSink(written, destination), destination, hint)
        : convertedFile(written, destination, hint);
    return inPlace ? file : { ...file, keep: () => replace(written, path), discard };
  } catch (error) {
    if (!inPlace) await discard();
    throw error;
  }
}

/** Makes an empty file in the same folder, which goes away with this process, however that ends. */
async function besides(path: string, destination: string): Promise<string> {
  const name = join(dirname(path), `.archipelago-${randomBytes(8).toString('hex')}`);
  // Its input ends with us. By then the file has its own name, unless we were killed.
  const guard = spawn('sh', ['-c', 'cat; rm -f "$1"', 'sh', name], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
  });
  await once(guard, 'spawn').catch((error) => {
    throw ArchipelagoError.from(error, 'starting sh');
  });
  guard.unref();
  (guard.stdin as Socket).unref();
  try {
    await (await open(name, 'wx', 0o600)).close();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
      throw ArchipelagoError.from(error, `writing beside ${destination}`);
    throw new ArchipelagoError('not-found', `there is no folder for ${destination}`, { cause: error });
  }
  return name;
}

async function replace(written: string, path: string): Promise<void> {
  try {
    await rename(written, path);
    const folder = await open(dirname(path));
    await folder.sync().finally(() => folder.close());
  } catch (error) {
    throw ArchipelagoError.from(error, `putting the image in its place at ${path}`);
  }
}

function convertedFile(path: string, destination: string, hint: string): ConvertedFile {
  return {
    copyFrom: (uri, dataBytes, following) =>
      told(
        convert(['-f', 'raw', '-O', 'qcow2', uri, path], `writing ${destination}`, dataBytes, following),
        destination,
        hint,
      ),
    async close() {
      const file = await open(path, 'r+');
      await file.sync().finally(() => file.close());
    },
  };
}

function telling(sink: ImageSink, destination: string, hint: string): ImageSink {
  return {
    ...sink,
    write: (offset, data) => told(sink.write(offset, data), destination, hint),
    zero: (offset, length) => told(sink.zero(offset, length), destination, hint),
    finish: (sizeBytes) => told(sink.finish(sizeBytes), destination, hint),
  };
}

/** A full destination is not a full store. */
async function told(step: Promise<void>, destination: string, hint: string): Promise<void> {
  try {
    await step;
  } catch (error) {
    if (ArchipelagoError.from(error, destination).code !== 'no-space') throw error;
    throw new ArchipelagoError('no-space', `there is no space left for ${destination}`, { cause: error, hint });
  }
}

/** Where symbolic links lead, also to what is not there yet. */
async function followed(path: string): Promise<string> {
  let at = path;
  for (let links = 0; links < MAX_LINKS; links++) {
    const folder = await realpath(dirname(at)).catch(() => dirname(at));
    at = join(folder, basename(at));
    // No link: a file, or nothing yet.
    const target = await readlink(at).catch(() => null);
    if (target === null) return at;
    at = resolve(folder, target);
  }
  throw new ArchipelagoError('invalid-argument', `${path} is a symbolic link that leads nowhere`);
}

function nothingThere(error: NodeJS.ErrnoException): null {
  if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return null;
  throw ArchipelagoError.from(error, 'looking at the destination');
}
