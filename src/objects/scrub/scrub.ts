/**
 * One run of the scrub: objects with their older versions, then snapshots, then the users of damaged blocks. It holds
 * no data against GC. A failed read therefore counts as damage only if the holder of the data still exists afterwards.
 */

import { type ArchipelagoError, BoundedMap, type Log, type VolumeId } from '../../base/index.ts';
import type { ObjectName } from '../../blocker/index.ts';
import { type BlockEntry, searchFor } from '../../mapper/index.ts';
import { logOf } from '../../registry/generations.ts';
import {
  type DamageEntry,
  type DamageReport,
  damageKey,
  isDamageCertain,
  isHidden,
  MAX_DAMAGE_ENTRIES,
  type ScrubDamage,
  type ScrubProgress,
  type VolumeRecord,
} from '../../registry/index.ts';
import { hashmapPrefix, snapshotMapOf } from '../core/hashmaps.ts';
import { BLOCK_BYTES, isSameBlock } from '../core/pieces.ts';
import { nameOf } from '../damage/record.ts';
import { describeCopiedDamage } from '../damage/samples.ts';
import { contentsFrom, type ScannedContent, type UnreadableContent } from '../data/scanned-content.ts';
import { type Advance, type Verification, Verifier, type VerifierOptions } from '../data/verifier.ts';
import { positionAfter } from '../index/content-scan.ts';
import { isolate } from '../isolation.ts';
import { type Findings, withDamage } from './findings.ts';

/** With this limit, the progress fits into one registry command. */
const MAX_DAMAGED_BLOCKS = 256;

export interface ScrubOptions extends VerifierOptions {
  /** Returns some volumes and snapshots, also hidden ones, with ids from `from` on, ascending; none after the last. */
  readonly volumes: (from: VolumeId) => Promise<readonly VolumeRecord[]>;
  /** See `Registry.damageEntries`. */
  readonly damageEntries: () => Promise<readonly DamageEntry[]>;
  /** Called after each block. A new run that starts from this progress continues the work. */
  readonly report: (progress: ScrubProgress) => void;
  /** Whether the findings of this run have volume ids. An old, unfinished run has none. */
  readonly recordsIds: boolean;
  readonly log: Log;
}

type Stage = ScrubProgress['position']['stage'];

function itemOf({ account, container, name, version }: ScannedContent): Omit<ScrubDamage, 'problem'> {
  const path = `/${account}/${container}/${name}`;
  return version === null ? { kind: 'object', name: path } : { kind: 'version', version, name: path };
}

export class Scrub {
  private readonly options: ScrubOptions;
  private readonly verifier: Verifier;
  private progress: ScrubProgress;
  private hasSkipped = false;
  /** The keys of the damaged blocks that this process has recorded as in use. */
  private readonly recorded = new BoundedMap<string, true>(MAX_DAMAGE_ENTRIES);

  constructor(options: ScrubOptions, from: ScrubProgress) {
    this.options = options;
    this.verifier = new Verifier(options);
    this.progress = from;
  }

  async run(): Promise<Findings> {
    const { healer, damageEntries } = this.options;
    await this.options.expectStore();
    healer.record.replace(await damageEntries());
    if (this.stage === 'objects') await this.verifyObjects();
    if (this.stage === 'snapshots') await this.verifySnapshots();
    healer.record.replace(await damageEntries());
    if (this.progress.position.key === '') {
      await this.recordTruncated();
      await this.healRecorded();
    }
    await this.findUsers();
    return this.progress.findings;
  }

  private get stage(): Stage {
    return this.progress.position.stage;
  }

  private contentsFrom(position: string, skip: (content: UnreadableContent) => Promise<void>) {
    return contentsFrom(this.options.index, position, () => this.pace(0), skip);
  }

  /** The report shows that the scrub is not stalled. */
  private async pace(bytes: number): Promise<void> {
    await this.verifier.admit(bytes);
    this.options.report(this.progress);
  }

  private async verifyObjects(): Promise<void> {
    const contents = this.contentsFrom(this.progress.position.key, (content) => this.skipUnreadable(content));
    for await (const content of contents) await this.verifyObject(content);
    this.moveTo('snapshots', '');
  }

  private async skipUnreadable({ account, container, name, position, problem }: UnreadableContent): Promise<void> {
    await this.beforeSkip();
    const path = `/${account}/${container}/${name}`;
    this.addDamage({ kind: 'object', name: path, problem: `the object index is unreadable at this name: ${problem}` });
    this.moveTo('objects', positionAfter(position));
  }

  private readonly unverifiable = async ({ message }: ArchipelagoError): Promise<Verification> => {
    await this.beforeSkip();
    return { problem: `it cannot be verified: ${message}`, blocks: [], isUnhashed: false };
  };

  /** Fails if the whole store or index is unreadable, for which no single item must be reported. */
  private async beforeSkip(): Promise<void> {
    const { expectStore, index, healer } = this.options;
    await expectStore();
    await index.scanContents({ from: '', limit: 1, skipsDamage: true });
    // The item may use any of the damaged blocks.
    if (!this.hasSkipped) await healer.record.keep(healer.record.damaged());
    this.hasSkipped = true;
  }

  private async verifyObject(content: ScannedContent): Promise<void> {
    const { part, position, record } = content;
    const verify = () => this.verifier.object(record, this.offsetIn(position), this.advanceIn(position));
    const verdict = await isolate(verify, this.unverifiable);
    if (verdict.problem !== null) {
      const exists = await this.isUnchanged(content);
      await this.recordBlocks(verdict.blocks, exists);
      const where = part === undefined ? '' : `part ${part.number} of the unfinished upload ${part.id}: `;
      if (exists) this.addDamage({ ...itemOf(content), problem: where + verdict.problem }, verdict.blocks.map(nameOf));
    }
    this.count(part === undefined ? 'objects' : null, verdict);
    this.moveTo('objects', positionAfter(position));
  }

  /** A conversion keeps the upload id, but releases the blocks of zeros. */
  private async isUnchanged({ position, record }: ScannedContent): Promise<boolean> {
    const [now] = (await this.options.index.scanContents({ from: position, limit: 1, skipsDamage: true })).contents;
    return now?.position === position && now.record.upload === record.upload && now.record.merkle === record.merkle;
  }

  private async verifySnapshots(): Promise<void> {
    for await (const record of this.remainingVolumes()) {
      if (record.kind !== 'snapshot' || isHidden(record.name)) continue;
      const key = String(record.id);
      const verify = () => this.verifier.snapshot(record, this.offsetIn(key), this.advanceIn(key));
      const verdict = await isolate(verify, this.unverifiable);
      if (verdict.problem !== null) {
        await this.recordBlocks(verdict.blocks, (await this.current(record)) !== null);
        await this.addVolumeDamage(record, verdict.problem);
      }
      this.count(verdict.isUnhashed ? null : 'snapshots', verdict);
      this.moveTo('snapshots', String(record.id + 1));
    }
    this.moveTo('clones', '');
  }

  /** Without their holder, missing blocks may be garbage. The others are damaged, and clones may still use them. */
  private async recordBlocks(blocks: readonly DamageReport[], hasHolder: boolean): Promise<void> {
    const { blockStore, healer } = this.options;
    const damaged: DamageReport[] = [];
    for (const block of blocks) if (hasHolder || (await blockStore.objectExists(block))) damaged.push(block);
    await healer.record.add(this.unrecorded(damaged));
  }

  private unrecorded<Block extends ObjectName>(blocks: readonly Block[]): Block[] {
    const { recorded } = this;
    return blocks.filter((block) => !recorded.has(damageKey(block)) && recorded.set(damageKey(block), true));
  }

  /** Needs no hash, so it covers every snapshot, and the volumes that share its blocks. */
  private async recordTruncated(): Promise<void> {
    const { blockStore, healer } = this.options;
    for await (const names of blockStore.lengths?.listTruncated() ?? []) {
      const found = names.filter((name) => !healer.record.isDamaged(name));
      await healer.record.add(found.map((name) => ({ ...name, sha256: null, failedDigest: null })));
      await this.pace(0);
    }
  }

  /** A block on record is intact if an operator has restored it, or if its healing was interrupted. */
  private async healRecorded(): Promise<void> {
    const { healer } = this.options;
    for (const entry of healer.record.damaged()) {
      if (entry.sha256 === null) continue;
      await this.pace(BLOCK_BYTES);
      const { sha256 } = entry;
      await isolate<unknown>(
        async () => (await healer.heal(entry, sha256, entry)) || healer.healFromIndex(entry),
        // The block stays on record, so the next stage names its users.
        ({ message }) => this.options.log.error({ ...nameOf(entry), error: message }, 'the scrub cannot heal a block'),
      );
    }
  }

  /** A volume in the trash keeps its blocks on record, and is named once it is restored. */
  private async findUsers(): Promise<void> {
    const damage = this.options.healer.record;
    const ofObjects = this.progress.damagedBlocks.filter((block) => !damage.entryOf(block)?.isHealed);
    const blocks = [...ofObjects, ...damage.damaged()];
    const wanted = [...blocks, ...damage.sampled()];
    if (wanted.length === 0) return;
    const search = searchFor(this.options.blockStore, wanted, () => this.pace(0));
    const hiddenMaps = new Map<string, string>();
    const problemOf = async (record: VolumeRecord) => {
      const partials: BlockEntry[] = [];
      const found = await search(record.root, record.kind === 'snapshot' ? null : logOf(record), partials);
      const uses = found.uses.filter(({ name }) => !damage.entryOf(name)?.isHealed);
      // An unreadable map may use any block.
      await damage.keep(this.unrecorded(found.isComplete ? uses.map(({ name }) => name) : blocks));
      return uses[0]
        ? this.describeUse(uses[0].name, uses[0].block * record.blockSizeBytes)
        : this.findCopiedDamage(record, partials);
    };
    const skip = async (error: ArchipelagoError) => (await this.unverifiable(error)).problem;
    for await (const record of this.remainingVolumes()) {
      const problem = await isolate(() => problemOf(record), skip);
      if (problem && isHidden(record.name) && record.kind === 'snapshot')
        hiddenMaps.set(hashmapPrefix(record), problem);
      else if (problem && !this.isNamed(record)) await this.addVolumeDamage(record, problem);
      // A run that continues from here must find the hidden maps again.
      if (hiddenMaps.size === 0) this.moveTo('clones', String(record.id + 1));
    }
    if (hiddenMaps.size > 0) await this.findSnapshotCopies(hiddenMaps);
  }

  /** Any source that is newer than a healed one may have copied from it. */
  private async findCopiedDamage(user: VolumeRecord, partials: readonly BlockEntry[]): Promise<string | null> {
    const { healer } = this.options;
    for (const entry of partials) {
      for (const [source, object] of entry.sources.entries()) {
        const bases = entry.sources.slice(source + 1).flatMap((base) => healer.record.entryOf(base) ?? []);
        if (bases.length === 0) break;
        await this.pace(BLOCK_BYTES);
        const bytes = await healer.read(object);
        for (const base of bases) {
          const problem = bytes && describeCopiedDamage({ entry, source, bytes }, base, user);
          if (problem) return problem;
        }
      }
    }
    return null;
  }

  /** Names the objects that hidden snapshots back. `problems` is keyed by `hashmapPrefix`. */
  private async findSnapshotCopies(problems: ReadonlyMap<string, string>): Promise<void> {
    // The first stage has reported the unreadable records.
    for await (const content of this.contentsFrom('', async () => undefined)) {
      const map = snapshotMapOf(content.record);
      const problem = map && problems.get(hashmapPrefix(map));
      if (problem && !this.isNamed(itemOf(content))) this.addDamage({ ...itemOf(content), problem });
    }
  }

  private describeUse(block: ObjectName, offset: number): string {
    if (this.progress.damagedBlocks.some((each) => isSameBlock(each, block)))
      return `shares the block at byte ${offset} with a damaged object`;
    const entry = this.options.healer.record.entryOf(block);
    const isCertain = entry === undefined || isDamageCertain(entry);
    return `the block at byte ${offset} is on record as ${isCertain ? '' : 'possibly '}damaged`;
  }

  private isNamed(item: Pick<ScrubDamage, 'name' | 'version'> & { readonly id?: VolumeId }): boolean {
    return this.progress.findings.damaged.some(({ name, version, volumeId }) =>
      volumeId === undefined ? name === item.name && version === item.version : volumeId === item.id,
    );
  }

  private async *remainingVolumes(): AsyncGenerator<VolumeRecord> {
    for (let from = Number(this.progress.position.key); ; ) {
      const records = await this.options.volumes(from as VolumeId);
      if (records.length === 0) return;
      yield* records.filter(({ kind }) => kind !== 'table');
      from = records.at(-1)!.id + 1;
    }
  }

  private async current({ id }: VolumeRecord): Promise<VolumeRecord | null> {
    const [now] = await this.options.volumes(id);
    return now?.id === id ? now : null;
  }

  private async addVolumeDamage(record: VolumeRecord, problem: string): Promise<void> {
    const now = await this.current(record);
    if (now === null || isHidden(now.name)) return;
    const id = this.options.recordsIds && { volumeId: now.id };
    this.addDamage({ kind: now.kind === 'snapshot' ? 'snapshot' : 'volume', name: now.name, problem, ...id });
  }

  private addDamage(found: ScrubDamage, blocks: readonly ObjectName[] = []): void {
    this.options.log.error({ ...found }, 'the scrub has found damage');
    const { findings, damagedBlocks } = this.progress;
    const added = blocks.filter((block) => !damagedBlocks.some((known) => isSameBlock(known, block)));
    this.progress = {
      ...this.progress,
      damagedBlocks: [...damagedBlocks, ...added].slice(0, MAX_DAMAGED_BLOCKS),
      findings: withDamage(findings, found),
    };
  }

  private count(counter: 'objects' | 'snapshots' | null, { isUnhashed }: Verification): void {
    if (counter !== null) this.add(counter, 1);
    if (isUnhashed) this.add('unhashedSnapshots', 1);
  }

  private add(counter: Exclude<keyof Findings, 'damaged'>, amount: number): void {
    const { findings } = this.progress;
    const sum = Math.min(findings[counter] + amount, Number.MAX_SAFE_INTEGER);
    this.progress = { ...this.progress, findings: { ...findings, [counter]: sum } };
  }

  private offsetIn(key: string): number {
    const { position } = this.progress;
    return position.key === key ? position.offset : 0;
  }

  private advanceIn(key: string): Advance {
    return (bytes, resumeOffset) => {
      this.add('bytes', bytes);
      this.moveTo(this.stage, key, resumeOffset ?? this.offsetIn(key));
    };
  }

  /** The findings of an item must be added in the same turn as the move past it, so that they count once. */
  private moveTo(stage: Stage, key: string, offset = 0): void {
    this.progress = { ...this.progress, position: { stage, key, offset } };
    this.options.report(this.progress);
  }
}
