/** The process of a backup worker. Its tasks share one connection pool, one rate limit and one chunk index. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { ChunkIndex } from '../../../backup/chunks/chunk-index.ts';
import { hasCode } from '../../../backup/target/errors.ts';
import { ArchipelagoError, CoalescedRuns } from '../../../base/index.ts';
import type { BackupTask, TaskOutcome } from '../../../cluster/backup-worker-methods.ts';
import { jobServer } from '../../../daemon/job/serve.ts';
import { probeTarget, withNodeTarget } from '../../backups/node-target.ts';
import { checkTarget, explainFailure } from '../../backups/target-checks.ts';
import { BACKUP_WORKER_JOB, type WorkerContext } from './methods.ts';
import { TASKS } from './tasks.ts';

export const serveBackupWorker = jobServer(BACKUP_WORKER_JOB, async ({ call }, job) => {
  job.lowerCpuPriority();
  let bytesPerSecond: number | null = null;
  const failed = new AbortController();
  const signal = AbortSignal.any([job.signal, failed.signal]);
  const onProgress = () => job.notifyProgress('progressed', {});
  const currentTask = new AsyncLocalStorage<BackupTask>();
  const options = {
    ...{ clock: job.clock, signal, isUnattended: true, onThrottled: onProgress },
    bytesPerSecond: () => bytesPerSecond,
    flow: () => currentTask.getStore(),
    onWaiting: (problem: string | null) => job.notify('waiting', { problem }),
  };
  await withNodeTarget(call, options, async (opened) => {
    const { target } = opened;
    await probeTarget(target).catch((error: unknown) => {
      // A full target needs a worker to free its space.
      if (!hasCode(error, 'no-space')) throw error;
    });
    const chunks = new ChunkIndex(target, call.expectedChunks);
    const context = { ...opened, onProgress, chunks, call, retentionFacts: () => job.request('retentionFacts', {}) };
    const running = new Set<Promise<unknown>>();
    const ended = Promise.withResolvers<void>();
    const checks = new CoalescedRuns(() => checkTarget(target, call.target));
    const start = (task: BackupTask) => {
      const work: Promise<unknown> = currentTask
        .run(task, () => perform(task, context))
        .then(async (outcome) => {
          signal.throwIfAborted();
          // If this node has lost the target, the worker fails, and the leader gives its tasks to other nodes.
          await checks.run();
          job.notify('finished', outcome);
        })
        .then(() => running.delete(work), ended.reject);
      running.add(work);
    };
    const receive = async () => {
      for (;;) {
        const assignment = await job.request('nextAssignment', {});
        if (assignment === null || signal.aborted) return;
        ({ bytesPerSecond } = assignment);
        assignment.tasks.forEach(start);
      }
    };
    try {
      await Promise.race([receive(), ended.promise]);
    } finally {
      failed.abort(new ArchipelagoError('cancelled', 'the backup worker has stopped'));
      await Promise.all(running);
    }
  });
});

function perform({ number, kind, input }: BackupTask, context: WorkerContext): Promise<TaskOutcome> {
  return TASKS[kind](input as never, context).then(
    (output) => ({ number, output }),
    (error: unknown) => ({ number, error: explainFailure(error, context.call).toBody() }),
  );
}
