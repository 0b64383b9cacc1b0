/**
 * Opens the log of a volume or of the object index for its new owner, and keeps the registry's record of that log up to
 * date.
 */
import { ArchipelagoError } from '../../base/index.ts';
import { expectedByOwner, mayHaveGaps, type OpenLogOptions, type OpenMap } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { VolumeContext } from '../context.ts';

type OpenedLog = Pick<OpenMap, 'checkpoint' | 'flush' | 'recordEnd' | 'close'>;

/**
 * `record` must belong to this ownership. A log that holds less than the record expects is `corrupt`. Closes the
 * takeover's store on failure.
 */
export async function openOwnedLog<Options extends OpenLogOptions, Opened extends OpenedLog>(
  context: Pick<VolumeContext, 'registry' | 'blockStore' | 'clock' | 'onGarbageEvent' | 'snapshotsOf'>,
  record: VolumeRecord,
  open: (options: Options) => Promise<Opened>,
  options: Options,
): Promise<Opened> {
  const { registry, blockStore, clock, onGarbageEvent } = context;
  const { takeover, epoch } = options;
  const ends = {
    record: (end: NonNullable<VolumeRecord['logEnd']>) =>
      registry.propose<'noteLog'>({ type: 'noteLog', id: record.id, epoch, end }),
    previous: record.logEnd,
    clock: record.kind === 'volume' ? clock : null,
  };
  let log: Opened | null = null;
  try {
    const expected = await expectedByOwner(blockStore, record, takeover, () => context.snapshotsOf?.(record.id) ?? []);
    log = await openTaken(open, { ...options, expected, ends, onGarbageEvent });
    if (!record.logEnd || expected === 'anything')
      await recordCreation(log, record.kind === 'volume' && takeover.header === null);
    return log;
  } catch (error) {
    // A late takeover creates the log of a removed volume again.
    onGarbageEvent?.();
    await (log ?? takeover.store).close();
    throw error;
  }
}

/**
 * Opens a log that was taken over. If the disk failed to write the tail of a journal, the page cache may have dropped
 * part of it and kept later parts. That is not damage: the flushed records are valid, as after a power failure. Only a
 * failed sync proves this case. After one, the log is read that way from the start, because a record may be present
 * without its data. An owner that has recorded anything since has already read it that way, and its acknowledged writes
 * are valid like any others.
 */
export async function openTaken<Options extends OpenLogOptions, Opened>(
  open: (options: Options) => Promise<Opened>,
  options: Options,
): Promise<Opened> {
  const { takeover, volume } = options;
  const isCacheLost = mayHaveGaps(takeover, volume);
  try {
    return await open({ ...options, takeover: { ...takeover, isCacheLost } });
  } catch (error) {
    if (!(error instanceof ArchipelagoError && error.code === 'corrupt')) throw error;
    // Both calls sync. `abandon` also leaves the log in place, so that an operator can restore its missing parts.
    await (takeover.store.abandon?.() ?? takeover.store.sync());
    throw error;
  }
}

/**
 * Runs before the first write is acknowledged. The checkpoint has the root of a clone, so a recovery can read the
 * volume from its log alone.
 */
async function recordCreation(log: OpenedLog, needsCheckpoint: boolean): Promise<void> {
  try {
    if (needsCheckpoint) await log.checkpoint();
    await log.flush();
  } catch (error) {
    // A full store must still serve reads and removals. The first flush that succeeds records the log.
    if (error instanceof ArchipelagoError && error.code === 'no-space') return;
    throw error;
  }
  await log.recordEnd();
}
