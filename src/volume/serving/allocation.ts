/**
 * Finds the allocated extents of a volume, at sub-block granularity. A block without a map entry is a hole. Within a
 * mapped block, a sub-block is a hole if it reads as zeros: that is all that a hole guarantees, and it needs no record
 * of past writes. Data usually shows in the first bytes, so a full block costs only a few small reads. Only a sub-block
 * that starts with zeros is read to its end.
 *
 * The reads go through the volume, ordered with all other I/O. The last one completes only while the ownership still
 * holds, which validates all earlier results, including errors.
 */
import { ArchipelagoError, isZero } from '../../base/index.ts';
import { END, type PagedTree, SUB_BLOCKS } from '../../mapper/index.ts';
import { type Extent, IO_READ, VolumeIo } from '../device.ts';

/** Bytes of a sub-block that are read first. */
const PROBE_BYTES = 4096;
/** Bytes examined together, which bounds the memory of one call. */
const WINDOW_BYTES = 1 << 20;
/** Maximum bytes of mapped blocks that one call scans. The caller requests the rest with another call. */
const MAX_SCAN_BYTES = 128 << 20;

export interface ScannedVolume {
  readonly pages: PagedTree;
  readonly sizeBytes: number;
  readonly blockSizeBytes: number;
  readonly admits: boolean;
  submit(io: VolumeIo): void;
}

/** The volume is stopped or has moved, so the caller must retry at the current owner. */
function notServedNow(): ArchipelagoError {
  return new ArchipelagoError('stale-epoch', 'the volume is not served here now');
}

class Reads {
  private remaining = 0;
  private error: ArchipelagoError | null = null;
  private ended: (() => void) | null = null;

  begin(): void {
    this.remaining++;
  }

  end(error: ArchipelagoError | null): void {
    this.error ??= error;
    if (--this.remaining === 0) this.ended?.();
  }

  /** Resolves when all started reads have completed. */
  async all(): Promise<void> {
    if (this.remaining > 0) await new Promise<void>((resolve) => (this.ended = resolve));
    if (this.error) throw this.error;
  }
}

class ScanIo extends VolumeIo {
  private readonly reads: Reads;

  constructor(reads: Reads, offset: number, into: Uint8Array) {
    super();
    this.reads = reads;
    this.kind = IO_READ;
    this.offset = offset;
    this.length = into.byteLength;
    this.data = into;
    this.takesHoles = true;
  }

  /** Valid once the read has completed. */
  get zero(): boolean {
    return this.hole || isZero(this.data);
  }

  override done(error: ArchipelagoError | null): void {
    this.reads.end(error);
  }

  override moved(): boolean {
    this.reads.end(notServedNow());
    return true;
  }
}

async function read(volume: ScannedVolume, pieces: readonly { offset: number; into: Uint8Array }[]): Promise<ScanIo[]> {
  const reads = new Reads();
  if (!volume.admits) throw notServedNow();
  const ios = pieces.map(({ offset, into }) => {
    reads.begin();
    return new ScanIo(reads, offset, into);
  });
  for (const io of ios) volume.submit(io);
  await reads.all();
  return ios;
}

/** Collects extents, joining adjacent ones with the same state. */
class Extents {
  readonly list: { lengthBytes: number; allocated: boolean }[] = [];
  private readonly max: number;

  constructor(max: number) {
    this.max = max;
  }

  /** Returns false if the extent would exceed the maximum count. */
  add(lengthBytes: number, allocated: boolean): boolean {
    const last = this.list.at(-1);
    if (last?.allocated === allocated) last.lengthBytes += lengthBytes;
    else if (this.list.length === this.max) return false;
    else this.list.push({ lengthBytes, allocated });
    return true;
  }
}

/** See `Device.extents`. Rejects with `stale-epoch` if the volume is no longer served here. */
export async function findExtents(
  volume: ScannedVolume,
  offsetBytes: number,
  lengthBytes: number,
  maxExtents: number,
): Promise<Extent[]> {
  const found = new Extents(maxExtents);
  let failure: unknown = null;
  try {
    await scan(volume, offsetBytes, Math.min(offsetBytes + lengthBytes, volume.sizeBytes), found);
  } catch (error) {
    // For an owner that was paused, pages may be missing because its successor superseded them and GC removed them.
    failure = error;
  }
  await read(volume, [{ offset: offsetBytes, into: new Uint8Array(1) }]);
  if (failure !== null) throw failure;
  return found.list;
}

async function scan(volume: ScannedVolume, offsetBytes: number, end: number, found: Extents): Promise<void> {
  const { blockSizeBytes, pages } = volume;
  let buffer: Uint8Array | null = null;
  let looked = 0;
  for (let at = offsetBytes; at < end && looked < MAX_SCAN_BYTES; ) {
    const index = Math.floor(at / blockSizeBytes);
    const next = await pages.nextAllocated(index);
    if (next !== index) {
      const to = next === END ? end : Math.min(end, next * blockSizeBytes);
      if (!found.add(to - at, false)) return;
      at = to;
      continue;
    }
    const to = Math.min(end, (index + 1) * blockSizeBytes, (Math.floor(at / WINDOW_BYTES) + 1) * WINDOW_BYTES);
    buffer ??= new Uint8Array(WINDOW_BYTES);
    if (!(await scanWindow(volume, at, buffer.subarray(0, to - at), found))) return;
    looked += to - at;
    at = to;
  }
}

/** Adds the extents in one window of a block. Returns false once the maximum count is reached. */
async function scanWindow(volume: ScannedVolume, offset: number, window: Uint8Array, found: Extents): Promise<boolean> {
  const grainBytes = Math.min(WINDOW_BYTES, volume.blockSizeBytes / SUB_BLOCKS);
  const grains: { offset: number; bytes: Uint8Array }[] = [];
  for (let at = 0; at < window.byteLength; ) {
    const to = Math.min(window.byteLength, at + grainBytes - ((offset + at) % grainBytes));
    grains.push({ offset: offset + at, bytes: window.subarray(at, to) });
    at = to;
  }
  const probes = await read(
    volume,
    grains.map((grain) => ({ offset: grain.offset, into: grain.bytes.subarray(0, PROBE_BYTES) })),
  );
  const zero = probes.map((probe) => probe.zero);
  const unsure = grains.filter(({ bytes }, place) => zero[place] && bytes.byteLength > PROBE_BYTES);
  const rests = await read(
    volume,
    unsure.map((grain) => ({ offset: grain.offset + PROBE_BYTES, into: grain.bytes.subarray(PROBE_BYTES) })),
  );
  rests.forEach((rest, place) => {
    if (!rest.zero) zero[grains.indexOf(unsure[place] as (typeof grains)[number])] = false;
  });
  return grains.every(({ bytes }, place) => found.add(bytes.byteLength, !zero[place]));
}
