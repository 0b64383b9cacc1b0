/** Reads a write log without a takeover. */
import { ArchipelagoError, BufferPool, type VolumeId } from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import { damagedLog, type Frame, FrameCodec } from './frames.ts';
import { salvageReplay, selectReplay } from './replay.ts';

export interface StoredWrites {
  /** The end of the highest logged write that may not be home, also in a damaged log. 0 if there is none. */
  readonly endBytes: number;
  /** The error that a takeover would fail with. */
  readonly damage: ArchipelagoError | null;
}

type SlotContents = readonly (Uint8Array | null)[];

/** Logged data moves from the slots to the map. A caller that needs both must therefore read the map afterwards. */
export async function readStoredWrites(store: BlockStore, logId: VolumeId): Promise<StoredWrites> {
  const read = async () => (await store.readSlots?.(logId)) ?? [];
  const contents = await read();
  const writes = examine(new FrameCodec(logId, new BufferPool(), store.cipher), contents);
  // The reads are not atomic. Slots that change have an owner, whose takeover has found them intact.
  return writes.damage === null || isSame(contents, await read()) ? writes : { ...writes, damage: null };
}

function examine(codec: FrameCodec, contents: SlotContents): StoredWrites {
  const frames: Frame[] = [];
  let damage: ArchipelagoError | null = null;
  const attempt = (step: () => unknown) => {
    try {
      step();
    } catch (error) {
      if (!(error instanceof ArchipelagoError && error.code === 'corrupt')) throw error;
      damage ??= error;
    }
  };
  for (const [slot, content] of contents.entries()) {
    if (content === null) damage ??= damagedLog(codec.logId, `slot ${slot} is missing`);
    else attempt(() => codec.decode(slot, content, frames));
  }
  attempt(() => selectReplay(codec.logId, frames, 0));
  let endBytes = 0;
  // Frames beyond a gap count too: an accepted loss replays them, and an owner may have closed the gap.
  for (const { records } of salvageReplay(frames).frames)
    for (const { offset, data } of records)
      if (data.byteLength > 0) endBytes = Math.max(endBytes, offset + data.byteLength);
  return { endBytes, damage };
}

function isSame(first: SlotContents, second: SlotContents): boolean {
  const isEqual = (one: Uint8Array | null, other: Uint8Array | null) =>
    one === null || other === null ? one === other : Buffer.compare(one, other) === 0;
  return first.length === second.length && first.every((content, slot) => isEqual(content, second[slot] ?? null));
}
