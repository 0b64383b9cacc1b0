/** Opens a volume's map after an acquisition or a handover, and closes it when the ownership ends. */
import { ArchipelagoError, assert, type Epoch, type Generation, type Log } from '../../base/index.ts';
import { OpenMap } from '../../mapper/index.ts';
import { logOf } from '../../registry/generations.ts';
import { type CommandValues, classOfGeneration, type VolumeRecord } from '../../registry/index.ts';
import type { HandOverState, VolumeContext } from '../context.ts';
import type { ServedVolume } from '../serving/served-volume.ts';
import { openOwnedLog } from './owned-log.ts';

/** How long the map of an ended ownership may stay open while guests wait for the next owner. */
export const CLOSE_WITHIN_MS = 1000;
/** How long it stays open once their I/O is forwarded: closing its files would delay the requests that were held. */
export const CLOSE_DELAY_MS = 20;

export async function openMap(
  context: VolumeContext,
  recordNow: () => VolumeRecord,
  epoch: Epoch,
  clean: boolean,
  beginning: HandOverState | CommandValues['acquire'],
  log: Log,
): Promise<OpenMap> {
  const record = recordNow();
  const handedOver = 'prepared' in beginning ? beginning.prepared : null;
  const beganMs = context.clock.nowMs();
  const classOf = (generation: Generation) => classOfGeneration(recordNow(), generation);
  const takeover = await context.blockStore.takeOver(logOf(record), epoch, clean, classOf);
  handedOver?.adoptInto(takeover.store);
  let map: OpenMap | null = null;
  try {
    map = await openOwnedLog(context, record, OpenMap.open, {
      blockStore: context.blockStore,
      takeover,
      volume: logOf(record),
      epoch,
      initialRoot: record.root,
      warm: handedOver?.takeTree() ?? null,
      naming:
        'prepared' in beginning
          ? { nextPageSequence: beginning.nextPageSequence }
          : { generation: beginning.generation },
      bootId: context.bootId,
      cache: context.pageCache,
      log,
    });
    if (takeover.lost && (await recordLoss(context, recordNow(), epoch, takeover.lost.epoch)))
      throw new ArchipelagoError('unavailable', 'writes were lost, and the loss must reach all nodes first');
    const openMs = Math.round((context.clock.nowMs() - beganMs) * 10) / 10;
    log.info({ epoch, clean, blocks: map.pages.blocks, openMs }, 'serving');
    return map;
  } catch (error) {
    await (map ?? takeover.store).close();
    throw error;
  }
}

/**
 * Records lost writes in the registry. If the loss is new, also ends the ownership and returns true. Every node then
 * sees the loss before it forwards to the next owner, so none acknowledges a flush that must fail.
 */
async function recordLoss(
  { registry, clock }: VolumeContext,
  { id, lostWrites }: VolumeRecord,
  epoch: Epoch,
  lostEpoch: Epoch,
): Promise<boolean> {
  if (lostWrites !== undefined && lostWrites.epoch >= lostEpoch) return false;
  const noticedAt = new Date(clock.wallMs()).toISOString();
  await registry.propose<'noteLoss'>({ type: 'noteLoss', id, epoch, lostEpoch, noticedAt });
  await registry.propose<'releaseUnclean'>({ type: 'releaseUnclean', id, epoch });
  return true;
}

/**
 * Closes the served volume of an ended ownership, after all admitted I/O was returned. A map with many open block
 * objects is slow to close, so guests connect to the next owner first. Any remaining work of the map runs under its own
 * epoch.
 */
export class Closing {
  private readonly log: Log;
  private served: ServedVolume | null = null;
  private closed: Promise<void> = Promise.resolve();

  constructor(log: Log) {
    this.log = log;
  }

  /** Schedules the close for when `mayBegin` resolves (it must not reject) or `end` is called. */
  begin(served: ServedVolume, mayBegin: Promise<unknown>): void {
    assert(this.served === null, 'the previous map is closed before the volume is served again');
    this.served = served;
    void mayBegin.then(() => this.end());
  }

  /** Closes the map now, and resolves when it is closed. */
  end(): Promise<void> {
    if (this.served !== null) this.closed = this.close(this.served);
    this.served = null;
    return this.closed;
  }

  private async close(served: ServedVolume): Promise<void> {
    served.forgetBlocks();
    try {
      await served.owned?.map.close();
      this.log.info({ epoch: served.epoch }, 'no longer serving');
    } catch (error) {
      // The map is never used again, and the store has closed it as far as possible.
      this.log.warn({ epoch: served.epoch, error: String(error) }, 'closing a map failed');
    }
  }
}
