/**
 * Evidence of a lost log outside the volume's record. A volume that was last opened below feature level 4 has no
 * recorded log end, but its snapshots, blocks and pages show that the log existed.
 */
import type { ArchipelagoError, VolumeId } from '../base/index.ts';
import type { BlockStore, Takeover, VolumeLog } from '../blocker/index.ts';
import {
  type ExpectedLog,
  expectedLog,
  incarnationOf,
  logOf,
  ownersOfLog,
  type VolumeRecord,
} from '../registry/index.ts';
import { damageOf, isEmptyLog } from './log-damage.ts';

type LogContent = Pick<VolumeLog, 'header' | 'segments'>;
type ListedStore = Pick<BlockStore, 'kind' | 'list' | 'listLogs'>;

/** How often a reader waits for an owner to create its log. */
const CREATION_WAITS = 10;

/**
 * Reads a log for `validateLog`, and gives a first owner time to create it. On RADOS, the validation of an empty log
 * lists both pools, and would take the blocks that this owner writes meanwhile as evidence of a loss.
 */
export async function readCreatedLog(
  store: Pick<BlockStore, 'kind'>,
  record: VolumeRecord,
  read: () => Promise<VolumeLog | null>,
  wait: () => Promise<void>,
): Promise<VolumeLog | null> {
  const mayBeOpening = store.kind === 'rados' && record.owner !== null && expectedLog(record) === null;
  for (let waits = 0; ; waits++) {
    const log = await read();
    if (!mayBeOpening || waits === CREATION_WAITS || (log !== null && !isEmptyLog(log))) return log;
    await wait();
  }
}

/** Returns the minimum content of the log that an owner has taken over. `record` must belong to that ownership. */
export async function expectedByOwner(
  store: ListedStore,
  record: VolumeRecord,
  takeover: Takeover,
  snapshots: () => readonly VolumeRecord[],
): Promise<ExpectedLog | null> {
  const expected = expectedByRegistry(record, takeover, snapshots);
  if (expected !== 'start' || ownersOfLog(record) < 2 || !isEmptyLog(takeover)) return expected;
  // In other stores, a power failure or a stale owner can leave blocks next to a log that is rightly empty.
  const isConclusive = takeover.store.isExact === true || (takeover.from === null && takeover.isCacheLost !== true);
  return isConclusive && (await hasWritten(store, record)) ? 'anything' : expected;
}

/**
 * Validates a log without owning it. Returns the error with which an owner would refuse it, null if it is valid, or
 * `undecided` if only a takeover can show which. `record` and `records` must have been read before `log`.
 */
export async function validateLog(
  { store, bootId }: { readonly store: ListedStore; readonly bootId: string },
  record: VolumeRecord,
  log: VolumeLog | null,
  records: readonly VolumeRecord[],
): Promise<ArchipelagoError | 'undecided' | null> {
  const volume = logOf(record);
  const rules = { volume, bootId, isSelfContained: record.kind === 'table', isExact: store.kind === 'rados' };
  const content = log ?? { header: null, segments: [] };
  const expected = expectedByRegistry(record, content, () => records);
  const mayBeLost = expected === 'start' && isEmptyLog(content) && log?.isCacheLost !== true;
  if (!mayBeLost || !(await hasWritten(store, record))) return damageOf(log, { ...rules, expected });
  // An empty log may be the copy of an owner that is about to refuse it. One that is only listed had not settled before
  // a power failure.
  if (!rules.isExact && (log !== null || (await isListed(store, volume)))) return 'undecided';
  return damageOf(log, { ...rules, expected: 'anything' });
}

function expectedByRegistry(
  record: VolumeRecord,
  { header, segments }: LogContent,
  records: () => readonly VolumeRecord[],
): ExpectedLog | null {
  const expected = expectedLog(record);
  if (expected !== null || record.kind !== 'volume' || record.logEnd === null || header !== null) return expected;
  // A journal that still has its first segment needs no header.
  const isComplete = segments.some(({ number, bytes }) => number === 0 && bytes.byteLength > 0);
  if (isComplete || ownersOfLog(record) === 0) return 'start';
  return records().some((each) => provesCheckpoint(each, record)) ? 'checkpoint' : 'start';
}

/**
 * An owner registers a snapshot only after its header is durable. A snapshot with a lower id than the log precedes a
 * revert. One of an earlier incarnation may belong to another log, or to one whose loss an operator has accepted.
 */
function provesCheckpoint({ kind, id, originId }: VolumeRecord, volume: VolumeRecord): boolean {
  if (kind !== 'snapshot' || originId !== volume.id) return false;
  return id > logOf(volume) && incarnationOf(id) === incarnationOf(volume.epoch);
}

/** An owner writes blocks and pages only after its first journal record. */
async function hasWritten(store: ListedStore, { openGenerations }: VolumeRecord): Promise<boolean> {
  if (openGenerations.length === 0) return false;
  for (const kind of ['page', 'object'] as const)
    for await (const batch of store.list(kind, (generation) => openGenerations.includes(generation)))
      if (batch.length > 0) return true;
  return false;
}

async function isListed(store: ListedStore, log: VolumeId): Promise<boolean> {
  for await (const batch of store.listLogs()) if (batch.includes(log)) return true;
  return false;
}
