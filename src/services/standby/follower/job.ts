/** The process that follows a target. It lasts for many passes, so that each reads only the new manifests. */
import { jobServer } from '../../../daemon/job/serve.ts';
import { withNodeTarget } from '../../backups/node-target.ts';
import { checkTarget } from '../../backups/target-checks.ts';
import { STANDBY_JOB } from '../methods.ts';
import { Follower } from './follower.ts';

export const serveStandby = jobServer(STANDBY_JOB, async ({ call }, job) => {
  job.lowerCpuPriority();
  const { clock, signal, request } = job;
  const onProgress = () => job.notifyProgress('progressed', {});
  const onWaiting = (problem: string | null) => job.notify('waiting', { problem });
  await withNodeTarget(call, { clock, signal, isUnattended: true, onWaiting }, async (opened) => {
    const follower = new Follower({ ...opened, onProgress, request, clusterId: call.clusterId });
    for (let state = await request('nextPass', {}); state !== null; state = await request('nextPass', {})) {
      // An unmounted directory would look like a target without runs.
      await checkTarget(opened.target, call.target);
      await request('finishPass', await follower.pass(state));
    }
  });
});
