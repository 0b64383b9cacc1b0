/**
 * Opens the log of a volume or of the object index for its new owner, and keeps the registry's record of that log true.
 */
import { ArchipelagoError, type Generation } from '../base/index.ts';
import type { BlockStore, Takeover } from '../blocker/index.ts';
import { mayHaveGaps, type OpenLogOptions, type OpenMap } from '../mapper/index.ts';
import { type ExpectedLog, expectedLog, LOG_END_LEVEL, ownersOfLog, type VolumeRecord } from '../registry/index.ts';
import type { VolumeContext } from './context.ts';

type OpenedLog = Pick<OpenMap, 'fold' | 'flush' | 'noteEnd' | 'close'>;

/**
 * `record` is of this ownership. A log with less than the record expects is `corrupt`. Closes the takeover's store on
 * failure.
 */
export async function openOwnedLog<Options extends OpenLogOptions, Opened extends OpenedLog>(
  { registry, level, blockStore, clock }: Pick<VolumeContext, 'registry' | 'level' | 'blockStore' | 'clock'>,
  record: VolumeRecord,
  open: (options: Options) => Promise<Opened>,
  options: Options,
): Promise<Opened> {
  const { takeover, epoch } = options;
  const ends = {
    isEnabled: () => level() >= LOG_END_LEVEL,
    record: (end: NonNullable<VolumeRecord['logEnd']>) =>
      registry.propose<'noteLog'>({ type: 'noteLog', id: record.id, epoch, end }),
    clock: record.kind === 'volume' ? clock : null,
  };
  let log: Opened | null = null;
  try {
    const expected =
      expectedLog(record) ??
      (mayBeLostLog(record, takeover) ? await expectedByBlocks(blockStore, record.openGenerations) : null);
    log = await openTaken(open, { ...options, expected, ends });
    if (ends.isEnabled() && !record.logEnd)
      await recordCreation(log, record.kind === 'volume' && takeover.header === null);
    return log;
  } catch (error) {
    await (log ?? takeover.store).close();
    throw error;
  }
}

/**
 * Where the disk did not take the end of a journal, the page cache may have forgotten some of it and still have what
 * follows. That is no damage: what was flushed counts, as after a power failure. It is known for sure only once a sync
 * has failed; where one has, the log is read that way from the start, since a record may be there whose data is not.
 * Who has recorded anything since has read it so, and what that owner was answered counts like anything else.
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
    // Both sync. The first also leaves the log in its place, where an operator can put back what it has lost.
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
    if (needsCheckpoint) await log.fold();
    await log.flush();
  } catch (error) {
    // A full store must still serve reads and removals. The first flush that succeeds records the log.
    if (error instanceof ArchipelagoError && error.code === 'no-space') return;
    throw error;
  }
  await log.noteEnd();
}

/** Whether the volume had an owner below level 4 that left no log, and no power failure explains that. */
function mayBeLostLog(record: VolumeRecord, { store, header, segments, from, isCacheLost }: Takeover): boolean {
  if (record.kind !== 'volume' || record.logEnd === null || ownersOfLog(record) < 2) return false;
  if (header !== null || segments.some(({ bytes }) => bytes.byteLength > 0)) return false;
  return store.isExact === true || (from === null && isCacheLost !== true);
}

/** An owner writes blocks only after its first journal record. */
async function expectedByBlocks(store: BlockStore, generations: readonly Generation[]): Promise<ExpectedLog | null> {
  for await (const batch of store.list('object', (generation) => generations.includes(generation)))
    if (batch.length > 0) return 'anything';
  return null;
}
