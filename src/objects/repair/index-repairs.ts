/** Runs the checks and repairs of the object index at one node, one at a time. */
import { DOUBT_LABEL, SerialQueue } from '../../base/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { IndexContext, IndexOwner } from '../index/index-owner.ts';
import { checkIndex } from './check.ts';
import type { IndexReport } from './findings.ts';
import type { UserRoles } from './manifests.ts';
import { rewriteIndex } from './rewrite.ts';
import type { IndexProgress } from './survey.ts';

/** The caller's view of one check or repair. */
export interface RepairMonitor {
  /** Stops the work until `commit`. It then throws the reason. */
  readonly signal: AbortSignal;
  progress: { done: number; total: number | null; unit: string; phase?: string } | null;
  /** Called before the first change. Throws if the signal has aborted. */
  commit(): void;
}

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
  check(record: VolumeRecord, monitor?: RepairMonitor, roles?: UserRoles): Promise<IndexReport> {
    return this.run(monitor, () => checkIndex(this.context, record, this.reporter(monitor), roles));
  }

  /** Fails with `stale-epoch` if the index is damaged and another node owns it. A sound index stays in service. */
  repair(record: VolumeRecord, monitor?: RepairMonitor): Promise<IndexReport> {
    const { context } = this;
    return this.run(monitor, async () => {
      let report = await checkIndex(context, record, this.reporter(monitor, 'checking'));
      monitor?.commit();
      const progress = this.reporter(monitor, 'rewriting');
      if (!report.ok) report = await this.owner.whileClosed((closed) => rewriteIndex(context, closed, progress));
      if (report.repaired)
        context.log.warn({ problems: report.problemCount, lost: report.lost }, 'the object index was repaired');
      if (report.doubt !== null)
        await context.registry.propose<'label'>({ type: 'label', id: record.id, labels: { [DOUBT_LABEL]: null } });
      return report;
    });
  }

  private run(monitor: RepairMonitor | undefined, work: () => Promise<IndexReport>): Promise<IndexReport> {
    return this.turns.run(async () => {
      monitor?.signal.throwIfAborted();
      try {
        return await work();
      } finally {
        this.progress = null;
      }
    });
  }

  private reporter(monitor: RepairMonitor | undefined, phase?: string): (progress: IndexProgress) => void {
    return (progress) => {
      this.progress = progress;
      if (monitor === undefined) return;
      monitor.signal.throwIfAborted();
      monitor.progress = { ...progress, unit: 'records', ...(phase !== undefined && { phase }) };
    };
  }
}
