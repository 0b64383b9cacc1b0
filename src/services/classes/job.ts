/** The job process of a move. It uses the store directly, away from client requests. */
import { jobServer } from '../../daemon/job/serve.ts';
import type { MoveProgress } from '../../registry/index.ts';
import { MOVE_JOB, NO_PROGRESS } from './methods.ts';
import { MoveTransfer } from './transfer.ts';

const REPORT_MS = 250;

export const serveMove = jobServer(MOVE_JOB, async ({ config, plan }, job) => {
  job.lowerCpuPriority();
  const { store } = await job.openNode(config);
  const { clock } = job;
  let [hasGuests, reportAtMs] = [true, 0];
  const report = async (progress: MoveProgress) => {
    if (clock.nowMs() < reportAtMs) return;
    reportAtMs = clock.nowMs() + REPORT_MS;
    hasGuests = await job.request('moved', progress);
  };
  await report(NO_PROGRESS);
  return new MoveTransfer(plan, {
    store,
    clock,
    exists: (id) => job.request('exists', { id }),
    // The progress is only for display, and the parent ends this process.
    report: (progress) => void report(progress).catch(() => undefined),
    hasGuests: () => hasGuests,
  }).run();
});
