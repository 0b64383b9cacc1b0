/** A served volume whose store operations a test can observe and hold back. */
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import {
  type ArchipelagoError,
  type Epoch,
  type Generation,
  silentLog,
  type VolumeId,
} from '../../../src/base/index.ts';
import type { BlockStore } from '../../../src/blocker/index.ts';
import { OpenMap, PageCache, SUB_BLOCKS } from '../../../src/mapper/index.ts';
import { type IoKind, VolumeIo } from '../../../src/volume/device.ts';
import { Lease } from '../../../src/volume/lease.ts';
import { ServedVolume, type ServedVolumeOptions } from '../../../src/volume/serving/served-volume.ts';

export const SECTOR = 512;
export const SUB_BLOCK = 4 * SECTOR;
export const BLOCK = SUB_BLOCKS * SUB_BLOCK;
export const SIZE = 2 * BLOCK;

export class Io extends VolumeIo {
  /** `undefined` until there is a response. */
  result: ArchipelagoError | null | undefined = undefined;
  onDone: (() => void) | null = null;

  constructor(kind: IoKind, offset: number, length: number, value = 0) {
    super();
    Object.assign(this, { kind, offset, length, data: new Uint8Array(length).fill(value) });
  }

  override done(error: ArchipelagoError | null): void {
    if (this.result !== undefined) throw new Error('an I/O completes once');
    this.result = error;
    this.onDone?.();
  }
}

export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Takes over the volume. The ownership's generations start at 100 times its epoch. */
export async function openMap(blockStore: BlockStore, number: number): Promise<OpenMap> {
  const [volume, epoch] = [1 as VolumeId, number as Epoch];
  const takeover = await blockStore.takeOver(volume, epoch, false);
  const naming = { generation: (100 * number) as Generation };
  const fixed = { initialRoot: null, bootId: 'b', cache: new PageCache(), log: silentLog };
  return OpenMap.open({ blockStore, takeover, volume, epoch, naming, ...fixed });
}

export function serve(blockStore: BlockStore, map: OpenMap, more: Partial<ServedVolumeOptions> = {}): ServedVolume {
  const lease = new Lease(new ManualClock());
  lease.extend(Number.POSITIVE_INFINITY);
  const owned = { map, epoch: map.store.epoch, lease };
  return new ServedVolume({ blockStore, pages: map.pages, owned, sizeBytes: SIZE, blockSizeBytes: BLOCK, ...more });
}

/** Makes all blocks shared, as a snapshot does. */
export async function share(served: ServedVolume): Promise<void> {
  await served.stopAdmitting();
  const { durable } = await served.map.createSnapshotPoint((served.map.naming + 1) as Generation);
  served.forgetBlocks();
  served.resumeAdmitting();
  await durable;
}
