/** The sweep of a full scan: its candidates come from a listing of the store. */
import type { CollectedKind } from '../../blocker/index.ts';
import { logOf } from '../../registry/generations.ts';
import type { CycleContext } from './cycle-context.ts';
import { candidateLimit, isGarbage, type Marks } from './marks.ts';

/** Listing this many ids costs as much as removing one block object. */
const IDS_PER_OPERATION = 16;

export class StoreSweep {
  private readonly context: CycleContext;

  constructor(context: CycleContext) {
    this.context = context;
  }

  async sweep(kind: CollectedKind, marks: Marks): Promise<void> {
    const { context } = this;
    for await (const batch of context.options.store.list(
      kind,
      (generation) => candidateLimit(marks, kind, generation) > 0,
    )) {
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
