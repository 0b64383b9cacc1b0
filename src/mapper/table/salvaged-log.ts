/** The state of a table according to a log that may be damaged. */
import { nextTurn, type PageRef } from '../../base/index.ts';
import type { VolumeLog } from '../../blocker/index.ts';
import { decodeHeader } from '../core/header.ts';
import { salvageChanges, unlessCorrupt } from '../core/salvage.ts';
import type { VolumeHeader } from '../core/types.ts';
import { damageOf, decodeLog, type LogRules, mayHaveGaps } from '../log-damage.ts';
import type { ByteString } from './core/byte-string.ts';
import type { KeyChange } from './core/change.ts';
import { RecordCodec, type RecordStore } from './core/record-codec.ts';
import { SortedMap } from './core/sorted-map.ts';

const CHANGES_PER_ITERATION = 512;

/** A checkpoint, and the changes since. */
export interface TableState {
  readonly root: PageRef | null;
  readonly journal: SortedMap<ByteString | null>;
}

export interface SalvagedLog extends TableState {
  /** The reason why an owner would reject the log, or null. */
  readonly damage: string | null;
  /** Null if the header is missing or corrupt. */
  readonly header: VolumeHeader | null;
  /** The header is lost or may be outdated, so the store may have a newer checkpoint than `root`. */
  readonly isRootDoubtful: boolean;
  /** Higher than every segment that the store has or the registry expects. */
  readonly nextSegment: number;
}

/** `log` is null if the store has none. Throws `unsupported-version`. */
export async function salvageLog(
  store: RecordStore,
  log: Omit<VolumeLog, 'epoch'> | null,
  rules: LogRules,
): Promise<SalvagedLog> {
  const { volume, expected } = rules;
  const { header: headerBytes = null, segments = [] } = log ?? {};
  const header = headerBytes && unlessCorrupt(() => decodeHeader(headerBytes, volume).header);
  const decoded = unlessCorrupt(() =>
    decodeLog({ header: headerBytes, segments, isCacheLost: log !== null && mayHaveGaps(log, volume) }, rules),
  );
  let damage = decoded === null ? (damageOf(log, rules)?.message ?? null) : null;
  const changes = decoded?.replay.changes ?? salvageChanges(segments, volume, header?.segment ?? 0);
  const codec = new RecordCodec(store, volume);
  function* keyChanges(): Generator<KeyChange> {
    for (const change of changes) {
      const found = change.kind === 'keys' ? unlessCorrupt(() => codec.decode(change)) : [];
      if (found === null) damage ??= 'a record of the journal cannot be decoded';
      yield* found ?? [];
    }
  }
  const journal = await sortChanges(keyChanges());
  const numbers = segments.map(({ number }) => number);
  // Each checkpoint removes the segments before it.
  const lacksStart = !numbers.includes(header?.segment ?? 0);
  if (lacksStart && changes.length > 0) damage ??= 'the header of the log is lost or outdated';
  const isRootDoubtful = damage !== null && (lacksStart || (header === null && headerBytes !== null));
  const nextSegment =
    1 + Math.max(header?.segment ?? 0, typeof expected === 'object' ? (expected?.segment ?? 0) : 0, ...numbers);
  return { root: header?.root ?? null, journal, damage, header, isRootDoubtful, nextSegment };
}

/** Returns the last change of each key, sorted. Yields to the event loop periodically. */
export async function sortChanges(changes: Iterable<KeyChange>): Promise<TableState['journal']> {
  const sorted = new SortedMap<ByteString | null>();
  let count = 0;
  for (const [key, cell] of changes) {
    sorted.set(key, cell);
    if (++count % CHANGES_PER_ITERATION === 0) await nextTurn();
  }
  return sorted;
}
