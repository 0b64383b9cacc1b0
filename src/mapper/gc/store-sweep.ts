/** The sweep of a full scan: its candidates come from a listing of the store. */
import type { Generation } from '../../base/index.ts';
import type { CollectedKind } from '../../blocker/index.ts';
import { logOf } from '../../registry/generations.ts';
import type { CycleContext } from './cycle-context.ts';
import { candidateLimit, isGarbage, type Marks } from './marks.ts';

/** Listing this many ids costs as much as removing one block object. */
const IDS_PER_OPERATION = 64;

export class StoreSweep {
  private readonly context: CycleContext;

  constructor(context: CycleContext) {
    this.context = context;
  }

  /** Starts at the position of an interrupted cycle, if there is one. */
  async sweep(kind: CollectedKind, marks: Marks): Promise<void> {
    const { context } = this;
    const resumed = context.begun.position;
    if (kind === 'object' && resumed?.kind === 'page') return;
    const cursor = { position: resumed?.kind === kind ? resumed.cursor : 0 };
    // With several passes, the part before the cursor is not finished.
    const isResumable = context.counts.pass === 1 && marks.object.limit === null && marks.page.limit === null;
    const wanted = (generation: Generation) => candidateLimit(marks, kind, generation) > 0;
    for await (const batch of context.options.store.list(kind, wanted, cursor)) {
      if (isResumable) context.position = { kind, cursor: cursor.position };
      await context.take(batch.length / IDS_PER_OPERATION);
      context.countExamined(batch.length);
      await context.remove(
        kind,
        batch.filter((name) => isGarbage(marks, kind, name)),
      );
    }
  }

  /**
   * Removes the logs of deleted volumes. Volume ids are never reused, so a deleted volume cannot return. The log of a
   * volume that was deleted during the marking stays, like its blocks: the next cycle finds them through it.
   */
  async sweepLogs({ first, last }: Marks): Promise<void> {
    const { context } = this;
    const present = new Set([...first, ...last].map(logOf));
    for await (const batch of context.options.store.listLogs())
      for (const id of batch) if (id < context.begun.nextVolumeId && !present.has(id)) await context.removeLog(id);
  }
}
