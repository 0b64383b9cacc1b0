/** From what the user names to the disk that is in it. */
import { fstatSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { basename, resolve } from 'node:path';
import { ArchipelagoError, type Clock } from '../base/index.ts';
import { NbdClient } from '../gateway/nbd/client.ts';
import { descriptorOf, isNbd } from './addresses.ts';
import type { ImageSource } from './copy.ts';
import { type Disk, openDisk, sparseFile } from './disk.ts';
import { fileSource, nbdSource, streamSource } from './ends.ts';
import {
  chooseFormat,
  formatByContent,
  formatByName,
  type ImageFormat,
  isDisk,
  isPacked,
  MARKED_BYTES,
} from './formats.ts';
import type { UnpackLimit } from './limits.ts';
import { isRbd, rbdSource } from './rbd-image.ts';
import { diskInArchive, type Layer, spooled, unpacked } from './unpack.ts';

/** A compressed ova with a compressed disk has three. */
const MAX_WRAPPINGS = 4;
/** Fewer holes are read sooner than somebody is found who can tell where they are. */
const MANY_HOLES_BYTES = 64 * 1024 * 1024;

export interface ImageRequest {
  /** A file, `-`, an NBD URI or an image of RBD. */
  readonly source: string;
  /** Null: what name and content agree on. `auto`: what the content says. */
  readonly format: ImageFormat | 'auto' | null;
  /** The folder in which other files that the image names may lie; null for none. */
  readonly allowBacking: string | null;
}

export async function openImage(
  { source, ...options }: ImageRequest,
  clock: Clock,
  signal: AbortSignal,
): Promise<ImageSource | Disk> {
  return unwrapped(await outerLayer(source, clock), options, signal);
}

/** The disk that is in `outer`. It is closed with that, or when this fails. */
export async function unwrapped(
  outer: Layer,
  {
    format,
    allowBacking,
    temporaryFileLimit,
  }: Omit<ImageRequest, 'source'> & { readonly temporaryFileLimit?: UnpackLimit },
  signal: AbortSignal,
): Promise<ImageSource | Disk> {
  let layer = outer;
  // A pipe to which nobody writes is waited for without end.
  const abort = () => layer.source.abort?.();
  signal.addEventListener('abort', abort, { once: true });
  try {
    let asked = format;
    for (let depth = 0; depth < MAX_WRAPPINGS; depth++) {
      const { what, fileName } = layer;
      const named = formatByName(fileName);
      // A fixed vhd shows only at its end.
      if (layer.path === null && (named === 'vhd' || asked === 'vhd'))
        layer = await spooled(layer, signal, temporaryFileLimit);
      const chosen =
        asked === 'raw'
          ? 'raw'
          : chooseFormat({ what, asked, named, found: await contentOf(layer), isInner: depth > 0 });
      if (chosen === 'raw') return layer.path === null ? layer.source : await withoutHoles(layer, layer.path);
      if (isPacked(chosen)) {
        layer = unpacked(layer, chosen);
      } else {
        const file =
          layer.path === null ? await spooled(layer, signal, temporaryFileLimit) : { ...layer, path: layer.path };
        layer = file;
        if (isDisk(chosen)) {
          const disk = await openDisk({ what, path: file.path, format: chosen }, { allowBacking, signal });
          return closingBoth(disk, file.source);
        }
        layer = await diskInArchive(file);
      }
      // It was said of this wrapping, not of what is in it.
      if (asked === chosen) asked = null;
    }
    throw new ArchipelagoError('invalid-argument', `${outer.what} is wrapped more than ${MAX_WRAPPINGS} times`, {
      hint: 'unpack it first',
    });
  } catch (error) {
    await layer.source.close();
    throw error;
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

async function outerLayer(source: string, clock: Clock): Promise<Layer> {
  if (isRbd(source)) return { what: source, fileName: null, path: null, source: await rbdSource(source, clock) };
  if (isNbd(source))
    return { what: source, fileName: null, path: null, source: nbdSource(await NbdClient.connect(source)) };
  const descriptor = descriptorOf(source);
  if (descriptor === null) return fileLayer(source, resolve(source), basename(source));
  const what = descriptor === 0 ? 'standard input' : source;
  // `import - NAME < image` is a file after all, with a size.
  if (descriptor === 0 && !fstatSync(0).isFile())
    return { what, fileName: null, path: null, source: streamSource(process.stdin) };
  return fileLayer(what, `/proc/${process.pid}/fd/${descriptor}`, null);
}

async function fileLayer(what: string, path: string, fileName: string | null): Promise<Layer> {
  const source = await fileSource(path, what);
  return source.sizeBytes === null ? { what, fileName: null, path: null, source } : { what, fileName, path, source };
}

/** By its first and last bytes, as far as they can be had without reading all. */
async function contentOf({ source }: Layer): Promise<string> {
  const { sizeBytes } = source;
  const nothing = new Uint8Array(0);
  if (sizeBytes === null) return formatByContent((await source.peek?.(MARKED_BYTES)) ?? nothing, nothing);
  const length = Math.min(MARKED_BYTES, sizeBytes);
  if (length === 0) return 'raw';
  return formatByContent(await source.read(0, length), await source.read(sizeBytes - length, length));
}

/** Without QEMU the holes are read, which is slow and right as well. */
async function withoutHoles({ source, what }: Layer, path: string): Promise<ImageSource | Disk> {
  const { size, blocks } = await stat(path);
  const dataBytes = blocks * 512;
  const disk = size - dataBytes < MANY_HOLES_BYTES ? null : await sparseFile(path, what, size, dataBytes);
  return disk === null ? source : closingBoth(disk, source);
}

function closingBoth<Source extends { close(): Promise<void> }>(
  source: Source,
  other: { close(): Promise<void> },
): Source {
  return {
    ...source,
    async close() {
      await source.close();
      await other.close();
    },
  };
}
