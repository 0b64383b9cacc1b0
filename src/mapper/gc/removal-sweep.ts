/** The sweep of a scoped cycle: its candidates come from removed maps. */
import { ArchipelagoError, type Generation, type PageRef } from '../../base/index.ts';
import type { CollectedKind, ObjectName } from '../../blocker/index.ts';
import type { Removal } from '../../registry/index.ts';
import { decodeHeader } from '../core/header.ts';
import { ID_SET_MIN_BYTES, IdSet } from '../core/id-set.ts';
import { visitJournalReferences } from '../core/journal-references.ts';
import { PageWalk } from '../core/walk.ts';
import { type CycleContext, LOG_OPERATIONS } from './cycle-context.ts';
import { isGarbage, type Marks } from './marks.ts';

/** The pages that wait for their deletion. Further ones are left to the full scan. */
const MAX_DEAD_PAGES = 250_000;
/** The memory for the ids that were visited already, as a share of the memory for marks. */
const VISITED_PART = 0.125;

export class RemovalSweep {
  /** False if the sweep has left something to the full scan. */
  isComplete = true;
  private readonly context: CycleContext;
  private readonly marks: Marks;
  /** Snapshots share most of their pages and objects. A set that is full only causes repeated work. */
  private readonly visited: Record<CollectedKind, IdSet>;
  private deadObjects: ObjectName[] = [];
  /** Parents before their children. */
  private readonly deadPages: ObjectName[] = [];

  /** `marks` must cover the scopes of all removals that are swept. */
  constructor(context: CycleContext, marks: Marks) {
    this.context = context;
    // Only closed generations count.
    this.marks = { ...marks, superseded: new Map() };
    const bytes = Math.max(ID_SET_MIN_BYTES, context.options.memoryBytes * VISITED_PART);
    this.visited = { object: new IdSet(bytes), page: new IdSet(bytes) };
    if (marks.object.limit !== null || marks.page.limit !== null) this.isComplete = false;
  }

  /** Deletes the block objects that only the removed map names. */
  async sweepObjects(removal: Removal): Promise<void> {
    const object = (generation: Generation, index: number) => {
      const name = { generation, index };
      if (!this.visited.object.add(generation, index)) return;
      this.context.countExamined(1);
      if (this.isDead(removal, 'object', name)) this.deadObjects.push(name);
    };
    const walk = new PageWalk({ page: () => this.context.countExamined(1), object }, this.visited.page);
    walk.add(removal.hasLog ? await this.readLog(removal, object) : removal.root);
    for (let page = walk.next(); page !== null; page = walk.next()) {
      const name = { generation: page.generation, index: page.sequence };
      // Everything below a page that is reachable or inherited is so too.
      if (!this.isDead(removal, 'page', name)) continue;
      await this.context.take(1);
      try {
        walk.supply(page, await this.context.options.store.readPage(page.generation, page.sequence));
      } catch (error) {
        this.skipDamage(error);
      }
      this.context.counts.pagesRead++;
      if (this.deadPages.length < MAX_DEAD_PAGES) this.deadPages.push(name);
      else this.isComplete = false;
      await this.removeDeadObjects();
    }
    await this.removeDeadObjects();
  }

  /** Deletes the pages, children first, and then the logs, so that an interrupted cycle can find the rest again. */
  async sweepMaps(removals: readonly Removal[]): Promise<void> {
    await this.context.remove('page', this.deadPages.toReversed());
    for (const { id, hasLog } of removals) if (hasLog) await this.context.removeLog(id);
  }

  private isDead({ scope }: Removal, kind: CollectedKind, name: ObjectName): boolean {
    return name.generation >= scope.firstGeneration && isGarbage(this.marks, kind, name);
  }

  /** Visits the objects that the journal references, and returns the root of the last checkpoint. */
  private async readLog(
    { id, root }: Removal,
    visit: (generation: Generation, index: number) => void,
  ): Promise<PageRef | null> {
    await this.context.take(LOG_OPERATIONS);
    try {
      const log = await this.context.options.store.readLog(id);
      if (log === null) this.isComplete = false;
      const header = log?.header ? decodeHeader(log.header, id).header : null;
      visitJournalReferences(log?.segments ?? [], id, header?.segment ?? 0, visit);
      return header === null ? root : header.root;
    } catch (error) {
      this.skipDamage(error);
      return null;
    }
  }

  /** A removed map may be damaged, or another cycle may have deleted a part of it. That only hides candidates. */
  private skipDamage(error: unknown): void {
    if (!(error instanceof ArchipelagoError) || (error.code !== 'corrupt' && error.code !== 'not-found')) throw error;
    this.isComplete = false;
  }

  private removeDeadObjects(): Promise<void> {
    const names = this.deadObjects;
    this.deadObjects = [];
    return this.context.remove('object', names);
  }
}
