/**
 * One run of the scrub: objects with their older versions, then snapshots, then the clones of damaged objects. It holds
 * no data against GC. A failed read therefore counts as damage only if the holder of the data still exists afterwards.
 */
import { abbreviate, type Log, type VolumeId } from '../../base/index.ts';
import type { ObjectName } from '../../blocker/index.ts';
import type { ScrubDamage, ScrubProgress, VolumeRecord } from '../../registry/index.ts';
import { isSameBlock } from '../core/pieces.ts';
import { positionAfter, type ScanCalls, type ScannedContent } from '../index/content-scan.ts';
import { findDamagedBlock } from './clones.ts';
import { type Advance, type Verdict, Verifier, type VerifierOptions } from './verifier.ts';

const SCANNED_RECORDS = 100;
/** With these limits, the progress fits into one registry command. The log names all damaged items. */
const MAX_DAMAGED_JSON_BYTES = 40 << 10;
const MAX_DAMAGED_BLOCKS = 256;
const MAX_PROBLEM_LENGTH = 200;

export interface ScrubOptions extends VerifierOptions {
  readonly index: VerifierOptions['index'] & ScanCalls;
  /** Returns some of the current volumes and snapshots with ids from `from` on, ascending; none after the last. */
  readonly volumes: (from: VolumeId) => Promise<readonly VolumeRecord[]>;
  /** Called after each block. A new run that starts from this progress continues the work. */
  readonly report: (progress: ScrubProgress) => void;
  readonly log: Log;
}

type Stage = ScrubProgress['position']['stage'];
type Findings = ScrubProgress['findings'];

export class Scrub {
  private readonly options: ScrubOptions;
  private readonly verifier: Verifier;
  private progress: ScrubProgress;

  constructor(options: ScrubOptions, from: ScrubProgress) {
    this.options = options;
    this.verifier = new Verifier(options);
    this.progress = from;
  }

  async run(): Promise<Findings> {
    await this.options.expectStore();
    if (this.stage === 'objects') await this.verifyObjects();
    if (this.stage === 'snapshots') await this.verifySnapshots();
    if (this.progress.damagedBlocks.length > 0) await this.findClones();
    return this.progress.findings;
  }

  private get stage(): Stage {
    return this.progress.position.stage;
  }

  private async verifyObjects(): Promise<void> {
    for (let from: string | null = this.progress.position.key; from !== null; ) {
      const { contents, next } = await this.options.index.scanContents({ from, limit: SCANNED_RECORDS });
      for (const content of contents) await this.verifyObject(content);
      await this.verifier.admit(0);
      from = next;
    }
    this.moveTo('snapshots', '');
  }

  private async verifyObject(content: ScannedContent): Promise<void> {
    const { account, container, name, version, part, position, record } = content;
    const verdict = await this.verifier.object(record, this.offsetIn(position), this.advanceIn(position));
    const path = `/${account}/${container}/${name}`;
    if (verdict.problem !== null && (await this.isUnchanged(content))) {
      const item = version === null ? ({ kind: 'object' } as const) : ({ kind: 'version', version } as const);
      const where = part === undefined ? '' : `part ${part.number} of the unfinished upload ${part.id}: `;
      this.addDamage({ ...item, name: path, problem: where + verdict.problem }, verdict.blocks);
    }
    this.count(part === undefined ? 'objects' : null, verdict);
    this.moveTo('objects', positionAfter(position));
  }

  /** A conversion keeps the upload id, but releases the blocks of zeros. */
  private async isUnchanged({ position, record }: ScannedContent): Promise<boolean> {
    const [now] = (await this.options.index.scanContents({ from: position, limit: 1 })).contents;
    return now?.position === position && now.record.upload === record.upload && now.record.merkle === record.merkle;
  }

  private async verifySnapshots(): Promise<void> {
    for await (const record of this.remainingVolumes()) {
      if (record.kind !== 'snapshot') continue;
      const key = String(record.id);
      const verdict = await this.verifier.snapshot(record, this.offsetIn(key), this.advanceIn(key));
      if (verdict.problem !== null) await this.addVolumeDamage(record, verdict.problem);
      this.count(verdict.isUnhashed ? null : 'snapshots', verdict);
      this.moveTo('snapshots', String(record.id + 1));
    }
    this.moveTo('clones', '');
  }

  private async findClones(): Promise<void> {
    const idOf = ({ generation, index }: ObjectName) => `${generation}/${index}`;
    const blocks = new Set(this.progress.damagedBlocks.map(idOf));
    const isDamaged = (block: ObjectName) => blocks.has(idOf(block));
    const pace = () => this.verifier.admit(0).then(() => this.options.report(this.progress));
    for await (const record of this.remainingVolumes()) {
      const isNamed = this.progress.findings.damaged.some(({ name }) => name === record.name);
      const offset = isNamed ? null : await findDamagedBlock(this.options.blockStore, record, isDamaged, pace);
      if (offset !== null)
        await this.addVolumeDamage(record, `shares the block at byte ${offset} with a damaged object`);
      this.moveTo('clones', String(record.id + 1));
    }
  }

  private async *remainingVolumes(): AsyncGenerator<VolumeRecord> {
    for (let from = Number(this.progress.position.key); ; ) {
      const records = await this.options.volumes(from as VolumeId);
      if (records.length === 0) return;
      yield* records;
      from = records.at(-1)!.id + 1;
    }
  }

  private async addVolumeDamage({ id }: VolumeRecord, problem: string): Promise<void> {
    const [now] = await this.options.volumes(id);
    if (now?.id === id)
      this.addDamage({ kind: now.kind === 'snapshot' ? 'snapshot' : 'volume', name: now.name, problem });
  }

  private addDamage(found: ScrubDamage, blocks: readonly ObjectName[] = []): void {
    this.options.log.error({ ...found }, 'the scrub has found damage');
    const { findings, damagedBlocks } = this.progress;
    const longer = [...findings.damaged, { ...found, problem: abbreviate(found.problem, MAX_PROBLEM_LENGTH) }];
    const damaged = Buffer.byteLength(JSON.stringify(longer)) <= MAX_DAMAGED_JSON_BYTES ? longer : findings.damaged;
    const added = blocks.filter((block) => !damagedBlocks.some((known) => isSameBlock(known, block)));
    this.progress = {
      ...this.progress,
      damagedBlocks: [...damagedBlocks, ...added].slice(0, MAX_DAMAGED_BLOCKS),
      findings: { ...findings, damaged, damagedCount: findings.damagedCount + 1 },
    };
  }

  private count(counter: 'objects' | 'snapshots' | null, { isUnhashed }: Verdict): void {
    if (counter !== null) this.add(counter, 1);
    if (isUnhashed) this.add('unhashedSnapshots', 1);
  }

  private add(counter: Exclude<keyof Findings, 'damaged'>, amount: number): void {
    const { findings } = this.progress;
    this.progress = { ...this.progress, findings: { ...findings, [counter]: findings[counter] + amount } };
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
