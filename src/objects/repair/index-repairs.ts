/** Runs the checks and repairs of the object index at one node, one at a time. */
import { SerialQueue } from '../../base/index.ts';
import { DOUBT_LABEL, type VolumeRecord } from '../../registry/index.ts';
import type { IndexContext, IndexOwner } from '../index/index-owner.ts';
import { checkIndex } from './check.ts';
import type { IndexReport } from './findings.ts';
import { rewriteIndex } from './rewrite.ts';
import type { IndexProgress } from './survey.ts';

export class IndexRepairs {
  /** Null while no check or repair runs. */
  progress: IndexProgress | null = null;
  private readonly context: IndexContext;
  private readonly owner: Pick<IndexOwner, 'whileClosed'>;
  private readonly turns = new SerialQueue();

  constructor(context: IndexContext, owner: Pick<IndexOwner, 'whileClosed'>) {
    this.context = context;
    this.owner = owner;
  }

  /** Changes nothing, and works at every node. */
  check(record: VolumeRecord): Promise<IndexReport> {
    return this.run(() => checkIndex(this.context, record, this.setProgress));
  }

  /** Fails with `stale-epoch` if the index is damaged and another node owns it. A sound index stays in service. */
  repair(record: VolumeRecord): Promise<IndexReport> {
    const { context } = this;
    return this.run(async () => {
      let report = await checkIndex(context, record, this.setProgress);
      if (!report.ok)
        report = await this.owner.whileClosed((closed) => rewriteIndex(context, closed, this.setProgress));
      if (report.repaired)
        context.log.warn({ problems: report.problemCount, lost: report.lost }, 'the object index was repaired');
      if (report.doubt !== null)
        await context.registry.propose<'label'>({ type: 'label', id: record.id, labels: { [DOUBT_LABEL]: null } });
      return report;
    });
  }

  private run(work: () => Promise<IndexReport>): Promise<IndexReport> {
    return this.turns.run(() =>
      work().finally(() => {
        this.progress = null;
      }),
    );
  }

  private readonly setProgress = (progress: IndexProgress): void => {
    this.progress = progress;
  };
}
