/** The job process of a move. It uses the store directly, away from client requests. */
import { jobServer } from '../../daemon/job/serve.ts';
import { MOVE_JOB } from './methods.ts';
import { Transfer } from './transfer.ts';

export const serveMove = jobServer(MOVE_JOB, async ({ config, plan }, job) => {
  job.lowerCpuPriority();
  const { store } = await job.openNode(config);
  return new Transfer(plan, {
    store,
    clock: job.clock,
    exists: (id) => job.request('exists', { id }),
    report: (progress) => job.notifyProgress('moved', progress),
  }).run();
});
