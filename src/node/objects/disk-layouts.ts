/**
 * Lays out the disk in an object, once for all volumes that are cloned from it. A raw image is used in place. A QEMU
 * image, a compressed file or an archive is unpacked into new blocks. So is a small object, whose blocks share a
 * generation with others.
 */
import { posix } from 'node:path';
import { ArchipelagoError, type Clock, type Generation } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { ALLOW_BACKING_HINT } from '../../images/backing-chain.ts';
import { copyImage, type ImageSink, type ImageSource } from '../../images/copy.ts';
import { isWebPage, SIGNATURE_BYTES } from '../../images/formats.ts';
import { limitedSink, type UnpackLimit } from '../../images/limits.ts';
import { unwrapImage } from '../../images/open.ts';
import {
  DiskBlocks,
  type DiskLayout,
  type DiskQuery,
  type IndexCaller,
  type ObjectData,
  type ObjectRecord,
} from '../../objects/index.ts';
import type { LayoutRequest } from './methods.ts';
import { unpackLimits } from './unpack-limits.ts';

export interface DiskLayoutsOptions {
  readonly blockStore: BlockStore;
  readonly data: ObjectData;
  readonly files: IndexCaller;
  readonly clock: Clock;
}

export class DiskLayouts {
  private readonly options: DiskLayoutsOptions;
  /** The layouts in flight, by query. Concurrent requests for the same disk share one. */
  private readonly inFlight = new Map<string, { readonly maxBytes: number | null; readonly done: Promise<null> }>();

  constructor(options: DiskLayoutsOptions) {
    this.options = options;
  }

  layOut({ maxBytes, ...query }: LayoutRequest): Promise<null> {
    const key = JSON.stringify(query);
    const running = this.inFlight.get(key);
    // A layout that fails with another limit may succeed with this one.
    if (running !== undefined)
      return running.maxBytes === maxBytes
        ? running.done
        : running.done.catch(() => this.layOut({ ...query, maxBytes }));
    const done = this.run(query, maxBytes).finally(() => this.inFlight.delete(key));
    this.inFlight.set(key, { maxBytes, done });
    return done;
  }

  private async run(query: DiskQuery, maxBytes: number | null): Promise<null> {
    const { data, files } = this.options;
    const { account, container, name, reading } = query;
    const what = `/${account}/${container}/${name}`;
    const { object } = await files('look', { account, container, name });
    // The caller looks the object up again, and reports that it is missing.
    if (object === null) return null;
    if (object.size === 0) throw new ArchipelagoError('invalid-argument', `${what} is empty`);
    const file: ImageSource = sourceOf(data, object);
    const limits = unpackLimits(what, object.size, maxBytes);
    const disk = reading === 'raw' ? file : await unwrapObject(what, file, limits.temporaryFile);
    try {
      const { upload } = object;
      const limit = disk.sizeBytes === null ? limits.stream : limits.knownSize;
      if ((disk.sizeBytes ?? 0) > limit.lengthBytes) throw limit.exceeded();
      if (reading === 'auto' && !('copyTo' in disk)) await refuseWebPage(what, disk);
      if (disk === file && isDisk(object)) {
        await files('layOut', { ...query, upload, disk: null });
        return null;
      }
      const source = 'copyTo' in disk ? await disk.read(this.options.clock) : disk;
      try {
        await data.withGeneration((generation) =>
          this.write(source, limit, generation, (layout) => files('layOut', { ...query, upload, disk: layout })),
        );
      } finally {
        if (source !== disk) await source.close();
      }
      return null;
    } finally {
      await disk.close();
    }
  }

  private async write<Result>(
    source: ImageSource,
    limit: UnpackLimit,
    generation: Generation,
    commit: (disk: DiskLayout & { generation: Generation }) => Promise<Result>,
  ): Promise<Result> {
    const blocks = new DiskBlocks(this.options.blockStore, generation);
    const sink: ImageSink = {
      sequential: true,
      write: (_, bytes) => blocks.write(bytes),
      zero: (_, length) => blocks.zero(length),
      finish: async () => undefined,
      close: async () => undefined,
    };
    try {
      await copyImage({ source, sink: limitedSink(sink, limit) });
    } catch (error) {
      // The next garbage collection can then free the blocks. If this request fails, the gateway's periodic report
      // releases the generation.
      await this.options.files('keepGenerations', { generations: [], released: [generation] }).catch(() => undefined);
      throw error;
    }
    return commit({ ...(await blocks.finish()), generation });
  }
}

async function unwrapObject(
  what: string,
  source: ImageSource,
  temporaryFileLimit: UnpackLimit,
): ReturnType<typeof unwrapImage> {
  const layer = { what, fileName: posix.basename(what), path: null, source };
  try {
    return await unwrapImage(
      layer,
      { format: 'auto', allowBacking: null, temporaryFileLimit },
      new AbortController().signal,
    );
  } catch (error) {
    if (!(error instanceof ArchipelagoError) || error.hint !== ALLOW_BACKING_HINT) throw error;
    const hint = 'upload a self-contained image, which `qemu-img convert -O qcow2 IMAGE FLAT.qcow2` creates';
    throw new ArchipelagoError(error.code, error.message, { cause: error, hint });
  }
}

async function refuseWebPage(what: string, disk: ImageSource): Promise<void> {
  if (!isWebPage(await (disk.peek?.(SIGNATURE_BYTES) ?? disk.read(0, Math.min(SIGNATURE_BYTES, disk.sizeBytes ?? 0)))))
    return;
  const hint = 'a failed download may have saved an error page; --format raw takes its bytes as they are';
  throw new ArchipelagoError('invalid-argument', `${what} holds HTML or XML, not a disk image`, { hint });
}

/** Whether block `i` of the object is block object `i` of one generation, as a disk requires. */
function isDisk({ blocks: [run, ...others] }: ObjectRecord): boolean {
  return others.length === 0 && run?.first === 0;
}

function sourceOf(data: ObjectData, object: ObjectRecord): ImageSource {
  return {
    sizeBytes: object.size,
    async read(offset, length, into = Buffer.allocUnsafe(length)) {
      const end = Math.min(offset + length, object.size);
      let at = 0;
      for await (const piece of data.read(object, offset, end)) {
        into.set(piece, at);
        at += piece.byteLength;
      }
      return into.subarray(0, at);
    },
    close: async () => undefined,
  };
}
