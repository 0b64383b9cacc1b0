/** Assembles the newest registry backup of each incarnation from the parts in the store. */
import { ArchipelagoError } from '../../../base/index.ts';
import { type CopyOrigin, decodeChanges, decodeCopy } from './format.ts';
import { LAST_PART } from './sets.ts';

export interface FoundCopy {
  /** The origin of the last part applied. */
  readonly origin: CopyOrigin;
  /** Entry values by key, in the encoding that `Registry.load` takes. */
  readonly entries: ReadonlyMap<string, Uint8Array>;
}

/** A part as returned by the data process. */
export interface StoredPart {
  readonly set: number;
  readonly part: number;
  /** Base64. */
  readonly bytes: string;
}

export interface FoundCopies {
  /** The newest backup of each incarnation, newest first. */
  readonly copies: readonly FoundCopy[];
  /** Read errors. If there are any, a newer backup may be missing, and these may refer to data that GC has deleted. */
  readonly problems: readonly string[];
}

export function findCopies(parts: readonly StoredPart[], clusterId: string): FoundCopies {
  const newest = new Map<number, FoundCopy>();
  const problems: string[] = [];
  for (const whole of parts.filter(({ part }) => part === 0)) {
    try {
      const copy = copyIn(
        whole,
        parts.filter(({ set }) => set === whole.set),
        problems,
      );
      const { incarnation, index } = copy.origin;
      if (copy.origin.clusterId !== clusterId)
        throw new ArchipelagoError('conflict', `a registry backup belongs to cluster ${copy.origin.clusterId}`);
      if (index > (newest.get(incarnation)?.origin.index ?? -1)) newest.set(incarnation, copy);
    } catch (error) {
      problems.push(ArchipelagoError.from(error, 'a registry backup').message);
    }
  }
  return { copies: [...newest.values()].sort((a, b) => b.origin.incarnation - a.origin.incarnation), problems };
}

/**
 * Applies consecutive incremental parts to a full backup. Any parts after a mismatch are left over from an earlier
 * backup or were still being written.
 */
function copyIn(whole: StoredPart, parts: readonly StoredPart[], problems: string[]): FoundCopy {
  const what = `a registry backup in the store (${whole.set})`;
  const copy = decodeCopy(Buffer.from(whole.bytes, 'base64'), what);
  const entries = new Map(copy.entries.map(({ key, value }) => [key, value]));
  let { origin } = copy;
  for (let number = 1; number <= LAST_PART; number++) {
    const found = parts.find(({ part }) => part === number);
    if (found === undefined) break;
    let changes: ReturnType<typeof decodeChanges>;
    try {
      changes = decodeChanges(Buffer.from(found.bytes, 'base64'), `part ${number} of ${what}`);
    } catch (error) {
      problems.push(ArchipelagoError.from(error, what).message);
      break;
    }
    const { base, part, ...changed } = changes.origin;
    if (
      base !== copy.origin.index ||
      part !== number ||
      changed.incarnation !== origin.incarnation ||
      changed.term !== origin.term
    )
      break;
    for (const { key, value } of changes.entries) {
      if (value === null) entries.delete(key);
      else entries.set(key, value);
    }
    origin = changed;
  }
  return { origin, entries };
}
