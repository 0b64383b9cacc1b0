/**
 * The in-memory log: all entries after the base. It is bounded, because the shell compacts applied entries and the core
 * rejects proposals above a limit. The core therefore never reads from disk.
 *
 *   base < applied ≤ committed ≤ last      base ≤ persisted ≤ last      handedOut ≤ last
 */
import { assert, broken } from '../../base/index.ts';
import { decodeConfiguration } from './configuration.ts';
import type { Configuration, Entry, InitialState, LogIndex, SnapshotMeta, Term } from './types.ts';

/** Returns the size of an entry for byte limits: its data plus an allowance for the header. */
export function entryBytes(entry: { readonly data: Uint8Array }): number {
  return entry.data.byteLength + 48;
}

interface LoggedConfiguration {
  readonly index: LogIndex;
  readonly configuration: Configuration;
}

export class RaftLog {
  private entries: Entry[];
  private base: SnapshotMeta;
  /** Configurations in the log, oldest first. The first is that of the base, and the last is in effect. */
  private configurations: LoggedConfiguration[];
  committed: LogIndex;
  applied: LogIndex;
  /** Highest committed index passed to the shell for applying. */
  delivered: LogIndex;
  /** Highest index passed to the shell for writing. Truncation lowers it. */
  handedOut: LogIndex;
  /** Highest index that is durable locally and has not been overwritten since. */
  persisted: LogIndex;
  /** Total size of the entries in memory. */
  bytes = 0;

  constructor(initial: InitialState) {
    this.base = initial.base;
    this.entries = [];
    this.configurations = [{ index: initial.base.index, configuration: initial.base.configuration }];
    this.committed = initial.applied;
    this.applied = initial.applied;
    this.delivered = initial.applied;
    for (const entry of initial.entries) this.push(entry);
    this.handedOut = this.lastIndex;
    this.persisted = this.lastIndex;
    assert(initial.applied >= this.base.index, 'state is at least as new as the base of the log');
    assert(initial.applied <= this.lastIndex, 'state is not ahead of the log');
  }

  get baseIndex(): LogIndex {
    return this.base.index;
  }

  get lastIndex(): LogIndex {
    return (this.base.index + this.entries.length) as LogIndex;
  }

  get lastTerm(): Term {
    return this.entries.at(-1)?.term ?? this.base.term;
  }

  /** The configuration in effect: the newest in the log, committed or not. */
  get configuration(): Configuration {
    return this.newestConfiguration.configuration;
  }

  /** Index of the newest configuration. */
  get configurationIndex(): LogIndex {
    return this.newestConfiguration.index;
  }

  private get newestConfiguration(): LoggedConfiguration {
    return this.configurations[this.configurations.length - 1] as LoggedConfiguration;
  }

  /** Returns the committed configuration and the later ones, which may still be truncated. */
  openConfigurations(): Configuration[] {
    const settled = this.configurations.findLastIndex(({ index }) => index <= this.committed);
    return this.configurations.slice(Math.max(0, settled)).map(({ configuration }) => configuration);
  }

  configurationAt(index: LogIndex): Configuration {
    const held = this.configurations.findLast((logged) => logged.index <= index);
    if (held === undefined) broken(`the configuration at ${index} is compacted away`);
    return held.configuration;
  }

  /** Returns null if `index` is compacted or past the end of the log. */
  termAt(index: LogIndex): Term | null {
    if (index === this.base.index) return this.base.term;
    return this.entries[index - this.base.index - 1]?.term ?? null;
  }

  matches(index: LogIndex, term: Term): boolean {
    return this.termAt(index) === term;
  }

  /** Returns true if a log with this last entry is at least as up-to-date as this one (Raft 5.4.1). */
  isUpToDate(lastIndex: LogIndex, lastTerm: Term): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex);
  }

  /** Returns the entries in (`after`, `to`], limited to `maxBytes` but at least one. */
  slice(after: LogIndex, to: LogIndex, maxBytes: number): Entry[] {
    if (after < this.base.index || to > this.lastIndex) broken(`entries ${after}..${to} are not all in the log`);
    const start = after - this.base.index;
    let end = start;
    let bytes = 0;
    while (end < to - this.base.index) {
      bytes += entryBytes(this.entries[end] as Entry);
      if (bytes > maxBytes && end > start) break;
      end++;
    }
    return this.entries.slice(start, end);
  }

  /** Appends entries that directly follow the last one. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) this.push(entry);
  }

  /**
   * Merges entries from the leader that follow a matching index. Matching entries are kept, so a delayed message cannot
   * truncate entries from a newer one. The first conflicting entry and all that follow it are truncated.
   */
  merge(entries: readonly Entry[]): void {
    for (const [position, entry] of entries.entries()) {
      if (this.matches(entry.index, entry.term)) continue;
      if (entry.index <= this.lastIndex) this.truncate(entry.index);
      this.append(entries.slice(position));
      return;
    }
  }

  /**
   * Returns the last index up to `from` whose term is at most `term`. Two logs may match there, which lets probing skip
   * a whole term in one round trip.
   */
  lastIndexWithTermUpTo(from: LogIndex, term: Term): LogIndex {
    let index = Math.min(from, this.lastIndex);
    while (index > this.base.index && (this.termAt(index as LogIndex) as Term) > term) index--;
    return index as LogIndex;
  }

  /** Returns true if the commit index advanced. */
  commitTo(index: LogIndex): boolean {
    if (index <= this.committed) return false;
    if (index > this.lastIndex)
      broken(`commit index ${index} is beyond the end of the log at ${this.lastIndex}: acknowledged entries were lost`);
    this.committed = index;
    return true;
  }

  /** Records a completed write, unless its entries have been overwritten since. */
  notePersisted(index: LogIndex, term: Term): void {
    if (index > this.persisted && this.matches(index, term)) this.persisted = index;
  }

  noteApplied(index: LogIndex): void {
    if (index < this.applied || index > this.delivered)
      broken(`applied index ${index} is outside the range from ${this.applied} to ${this.delivered}`);
    this.applied = index;
  }

  compactionTarget(keepEntries: number, keepBytes: number): LogIndex {
    let index = this.applied as number;
    let bytes = 0;
    while (index > this.base.index && this.applied - index < keepEntries) {
      bytes += entryBytes(this.entries[index - this.base.index - 1] as Entry);
      if (bytes > keepBytes) break;
      index--;
    }
    return index as LogIndex;
  }

  /** Discards the entries up to `index`, which must be applied. */
  compact(index: LogIndex): void {
    if (index <= this.base.index) return;
    assert(index <= this.applied, `cannot compact to ${index}, beyond the applied index ${this.applied}`);
    const term = this.termAt(index) as Term;
    const configuration = this.configurationAt(index);
    for (const dropped of this.entries.splice(0, index - this.base.index)) this.bytes -= entryBytes(dropped);
    this.base = { index, term, configuration };
    this.configurations = [{ index, configuration }, ...this.configurations.filter((logged) => logged.index > index)];
  }

  /** Replaces the whole log with a snapshot. */
  restore(snapshot: SnapshotMeta): void {
    assert(snapshot.index > this.committed, 'a snapshot that replaces the log is ahead of the commit index');
    this.base = snapshot;
    this.entries = [];
    this.bytes = 0;
    this.configurations = [{ index: snapshot.index, configuration: snapshot.configuration }];
    this.committed = snapshot.index;
    this.applied = snapshot.index;
    this.delivered = snapshot.index;
    this.handedOut = snapshot.index;
    this.persisted = snapshot.index;
  }

  private push(entry: Entry): void {
    if (entry.index !== this.lastIndex + 1) broken(`entry ${entry.index} does not follow ${this.lastIndex}`);
    if (entry.term < this.lastTerm)
      broken(`terms must not decrease along the log: ${entry.term} after ${this.lastTerm} at ${entry.index}`);
    this.entries.push(entry);
    this.bytes += entryBytes(entry);
    if (entry.kind === 'configuration')
      this.configurations.push({ index: entry.index, configuration: decodeConfiguration(entry.data) });
  }

  /** Removes the entry at `from` and all later ones. */
  private truncate(from: LogIndex): void {
    assert(
      from > this.committed,
      `entry ${from} is committed and cannot be truncated (commit index ${this.committed})`,
    );
    for (const dropped of this.entries.splice(from - this.base.index - 1)) this.bytes -= entryBytes(dropped);
    while (this.configurationIndex >= from) this.configurations.pop();
    this.handedOut = Math.min(this.handedOut, from - 1) as LogIndex;
    this.persisted = Math.min(this.persisted, from - 1) as LogIndex;
  }
}
