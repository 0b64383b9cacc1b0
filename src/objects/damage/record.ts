/** One process's copy of the registry's damage record. It may lag, so it cannot prove that a block is intact. */
import type { ObjectName } from '../../blocker/index.ts';
import {
  type Command,
  commandBatches,
  type DamageEntry,
  type DamageReport,
  damageKey,
  MAX_DAMAGE_ENTRIES,
} from '../../registry/index.ts';
import type { KnownDamage } from '../../volume/index.ts';
import type { Samples } from './samples.ts';

export type DamageCommand = Extract<Command, { type: 'recordDamage' | 'keepDamage' | 'recordHealing' }>;

export class DamageRecord {
  /** The record as reads of snapshots consult it. */
  readonly known: KnownDamage = { has: (block) => this.isDamaged(block) };
  private readonly propose: (command: DamageCommand) => Promise<unknown>;
  /** False until the first `replace`. Nothing is proposed then. */
  private isLoaded = false;
  private readonly entries = new Map<string, DamageEntry>();
  /** The entries that are not healed, by their hash or failed digest. */
  private readonly byDigest = new Map<string | null, Set<DamageEntry>>();
  private damagedCount = 0;

  constructor(propose: DamageRecord['propose']) {
    this.propose = propose;
  }

  /** Whether all damage that was found is on record. */
  get isComplete(): boolean {
    return this.isLoaded && this.damagedCount < MAX_DAMAGE_ENTRIES;
  }

  get hasDamage(): boolean {
    return this.damagedCount > 0;
  }

  /** `entries` is the result of `Registry.damageEntries`. */
  replace(entries: readonly DamageEntry[]): void {
    this.isLoaded = true;
    for (const entry of this.entries.values()) this.update(entry, true);
    for (const entry of entries) this.update(entry, false);
  }

  update(entry: DamageEntry, isDropped: boolean): void {
    const before = this.entryOf(entry);
    if (before?.isHealed === false) {
      const same = this.byDigest.get(digestOf(before))!;
      same.delete(before);
      if (same.size === 0) this.byDigest.delete(digestOf(before));
      this.damagedCount--;
    }
    if (isDropped) this.entries.delete(damageKey(entry));
    else this.entries.set(damageKey(entry), entry);
    if (isDropped || entry.isHealed) return;
    this.byDigest.set(digestOf(entry), (this.byDigest.get(digestOf(entry)) ?? new Set<DamageEntry>()).add(entry));
    this.damagedCount++;
  }

  entryOf(block: ObjectName): DamageEntry | undefined {
    return this.entries.size === 0 ? undefined : this.entries.get(damageKey(block));
  }

  isDamaged(block: ObjectName): boolean {
    return this.entryOf(block)?.isHealed === false;
  }

  damaged(): DamageEntry[] {
    return [...this.entries.values()].filter(({ isHealed }) => !isHealed);
  }

  sampled(): DamageEntry[] {
    return [...this.entries.values()].filter(({ samples }) => samples !== undefined);
  }

  countSamples(): number {
    return this.sampled().reduce((count, { samples }) => count + samples!.length, 0);
  }

  /** Returns the damaged blocks whose hash or failed digest is `digest`. */
  withDigest(digest: string): DamageEntry[] {
    return [...(this.byDigest.get(digest) ?? [])];
  }

  async add(reports: readonly DamageReport[]): Promise<void> {
    for (const blocks of this.batches(reports.map(reportOf))) await this.propose({ type: 'recordDamage', blocks });
  }

  async addSampled(report: DamageReport, samples: Samples): Promise<void> {
    const block = { ...reportOf(report), ...(samples.length > 0 && { samples }) };
    if (this.isLoaded) await this.propose({ type: 'recordDamage', blocks: [block] });
  }

  async keep(names: readonly ObjectName[]): Promise<void> {
    for (const blocks of this.batches(names.map(nameOf))) await this.propose({ type: 'keepDamage', blocks });
  }

  async markHealed(reports: readonly DamageReport[]): Promise<void> {
    for (const blocks of this.batches(reports.map(reportOf))) await this.propose({ type: 'recordHealing', blocks });
  }

  private batches<Block>(blocks: readonly Block[]): Block[][] {
    return this.isLoaded ? commandBatches(blocks.slice(0, MAX_DAMAGE_ENTRIES)) : [];
  }
}

const digestOf = ({ sha256, failedDigest }: DamageReport) => sha256 ?? failedDigest;

/** Registry commands allow no further fields. */
export const nameOf = ({ generation, index }: ObjectName): ObjectName => ({ generation, index });

function reportOf({ generation, index, sha256, failedDigest }: DamageReport): DamageReport {
  return { generation, index, sha256, failedDigest };
}
