/**
 * Taking over what the store has of a volume, in the way in which this process has become its owner, and ending that.
 */
import { ArchipelagoError, assert, type Epoch, type Log } from '../base/index.ts';
import { OpenMap } from '../mapper/index.ts';
import { logOf } from '../registry/generations.ts';
import type { CommandValues, VolumeRecord } from '../registry/index.ts';
import type { HandOverState, VolumeContext } from './context.ts';
import { openOwnedLog } from './owned-log.ts';
import type { ServedVolume } from './serving/served-volume.ts';

/** How long what was served may stay open while guests wait for the next owner. */
export const CLOSE_WITHIN_MS = 1000;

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
  const takeover = await context.blockStore.takeOver(logOf(record), epoch, clean);
  handedOver?.adoptInto(takeover.store);
  try {
    const map = await openOwnedLog(context, record, OpenMap.open, {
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
    if (takeover.lost && (await isNews(context, recordNow(), epoch, takeover.lost.epoch))) {
      await map.close();
      throw new ArchipelagoError('unavailable', 'writes were lost, which all nodes have to know first');
    }
    const openMs = Math.round((context.clock.nowMs() - beganMs) * 10) / 10;
    log.info({ epoch, clean, blocks: map.pages.blocks, openMs }, 'serving');
    return map;
  } catch (error) {
    await takeover.store.close();
    throw error;
  }
}

/**
 * Notes lost writes in the registry. When that is news, the ownership ends with it: no node forwards to the next one
 * before it knows, and so none passes on a flush that has to fail.
 */
async function isNews(
  { registry, clock }: VolumeContext,
  { id, lostWrites }: VolumeRecord,
  epoch: Epoch,
  lostEpoch: Epoch,
): Promise<boolean> {
  if (lostWrites !== undefined && lostWrites.epoch >= lostEpoch) return false;
  const noticedAt = new Date(clock.wallMs()).toISOString();
  try {
    await registry.propose<'noteLoss'>({ type: 'noteLoss', id, epoch, lostEpoch, noticedAt });
  } catch (error) {
    // As long as there are nodes that do not know the command, only who asked is told.
    if (error instanceof ArchipelagoError && error.code === 'conflict') return false;
    throw error;
  }
  await registry.propose<'releaseUnclean'>({ type: 'releaseUnclean', id, epoch });
  return true;
}

/**
 * Closes what was served under an ownership that has ended; everything that was admitted was given back before. A map
 * with many objects open takes long to close, so guests look for the next owner first. What the map still does
 * meanwhile, it does under its own epoch.
 */
export class Closing {
  private readonly log: Log;
  private served: ServedVolume | null = null;
  private closed: Promise<void> = Promise.resolve();

  constructor(log: Log) {
    this.log = log;
  }

  /** Closes it later: after `mayBegin`, which never rejects, or when somebody waits for the end. */
  begin(served: ServedVolume, mayBegin: Promise<unknown>): void {
    assert(this.served === null, 'nothing is served before what was served is closed');
    this.served = served;
    void mayBegin.then(() => this.end());
  }

  /** Resolves when nothing is open any more. */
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
      // It is never used again, and the store has ended it as far as it could.
      this.log.warn({ epoch: served.epoch, error: String(error) }, 'closing a map failed');
    }
  }
}
