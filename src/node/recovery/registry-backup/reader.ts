/** Finds in the parts that a store has the newest registry of each incarnation. */
import { ArchipelagoError } from '../../../base/index.ts';
import { type CopyOrigin, decodeChanges, decodeCopy } from './format.ts';
import { LAST_PART } from './sets.ts';

export interface FoundCopy {
  /** Of the newest change. */
  readonly origin: CopyOrigin;
  /** As `Registry.load` takes them. */
  readonly entries: ReadonlyMap<string, Uint8Array>;
}

/** A part as the data process sends it. */
export interface StoredPart {
  readonly set: number;
  readonly part: number;
  /** Base64. */
  readonly bytes: string;
}

export interface FoundCopies {
  /** The newest of each incarnation; the last incarnation first. */
  readonly copies: readonly FoundCopy[];
  /** What cannot be read: with any, a copy may be older than it looks, and speak of what was collected since. */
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
        throw new ArchipelagoError('conflict', `a copy is of cluster ${copy.origin.clusterId}`);
      if (index > (newest.get(incarnation)?.origin.index ?? -1)) newest.set(incarnation, copy);
    } catch (error) {
      problems.push(ArchipelagoError.from(error, 'a copy of the registry').message);
    }
  }
  return { copies: [...newest.values()].sort((a, b) => b.origin.incarnation - a.origin.incarnation), problems };
}

/**
 * The whole, and the changes behind it as far as they follow. What comes then is left from an earlier copy, or was
 * being written.
 */
function copyIn(whole: StoredPart, parts: readonly StoredPart[], problems: string[]): FoundCopy {
  const what = `a copy of the registry in the store (${whole.set})`;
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
