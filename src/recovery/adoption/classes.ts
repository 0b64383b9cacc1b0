/** The part of `gc adopt` that gives every record a storage class that the store has. */
import { isDeepStrictEqual } from 'node:util';
import { DEFAULT_CLASS, supports } from '../../base/index.ts';
import type { MapReport } from '../../cluster/recovery-messages.ts';
import { classOf, isUsableClass, type VolumeRecord } from '../../registry/index.ts';
import type { AdoptionDraft, PlannerOptions } from './draft.ts';

type Inspect = (record: VolumeRecord) => Promise<MapReport>;

export class ClassAdoption {
  private readonly draft: AdoptionDraft;
  private readonly inspect: Inspect;

  constructor(draft: AdoptionDraft, inspect: Inspect) {
    this.draft = draft;
    this.inspect = inspect;
  }

  /** Must precede all other steps. A class whose removal was interrupted stays closed. */
  async adoptList(request: PlannerOptions['request']): Promise<void> {
    const { registry } = this.draft;
    if (!supports(registry.level, 'classes')) return;
    const classes = ((await request('storeClasses', {})) ?? []).map(({ id: _, closedAt, ...definition }) => ({
      ...definition,
      ...(closedAt !== undefined && { isClosed: true as const }),
    }));
    if (!isDeepStrictEqual(new Map(registry.classes), new Map(classes.map((each) => [each.name, each]))))
      await this.draft.change<'adoptClasses'>({ type: 'adoptClasses', classes });
  }

  /** Corrects the registered records whose class is gone, or whose newest record in `backedUp` has such a class. */
  async replaceLostClasses(backedUp: readonly VolumeRecord[]): Promise<void> {
    const { registry } = this.draft;
    const outdated = new Map(backedUp.filter((each) => !this.isUsable(each)).map((each) => [each.id, each]));
    // A volume has a lower id than its snapshots.
    for (const { id } of registry.sortedRecords().toSorted((a, b) => a.id - b.id)) {
      const record = registry.recordById(id)!;
      const follows = record.kind === 'snapshot' && record.originId !== null && registry.recordById(record.originId);
      // A move since the recovery is newer than any backup.
      const newest = (record.move === undefined && outdated.get(id)) || record;
      if (follows || this.isUsable(newest)) continue;
      const className = classOf(await this.withUsableClass({ ...record, class: classOf(newest) }));
      if (className !== classOf(record))
        await this.draft.change<'adoptClass'>({ type: 'adoptClass', id, class: className });
    }
  }

  /** Replaces a class that is gone, or is being removed. */
  async withUsableClass(record: VolumeRecord): Promise<VolumeRecord> {
    if (this.isUsable(record)) return record;
    const usable = this.withClassFrom(record, await this.inspect(record));
    if (record.kind === 'volume')
      this.draft.warn(record, `the class '${classOf(record)}' was removed, so it has the class '${classOf(usable)}'`);
    return usable;
  }

  /** Gives a record the class of the newest object in its map, else the default one. */
  withClassFrom({ class: _, ...record }: VolumeRecord, { className = DEFAULT_CLASS }: MapReport): VolumeRecord {
    const isAdded = className !== DEFAULT_CLASS && isUsableClass(this.draft.registry, className);
    return isAdded ? { ...record, class: className } : record;
  }

  /** A recovery ends every move, and leaves its data in both classes. */
  reportMoves(backedUp: readonly VolumeRecord[]): void {
    for (const { id, move } of backedUp) {
      const record = move?.state === 'running' ? this.draft.registry.byId(id) : null;
      if (record === null || record.move !== undefined) continue;
      this.draft.warn(record, `its move may be unfinished; repeat \`volume move --class ${classOf(record)}\``);
    }
  }

  private isUsable(record: VolumeRecord): boolean {
    return isUsableClass(this.draft.registry, classOf(record));
  }
}
