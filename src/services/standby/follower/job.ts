/** The process that follows a target. It lasts for many passes, so that each reads only the new manifests. */
import { AsyncLocalStorage } from 'node:async_hooks';
import { jobServer } from '../../../daemon/job/serve.ts';
import { withNodeTarget } from '../../backups/node-target.ts';
import { checkTarget } from '../../backups/target-checks.ts';
import { type Link, STANDBY_JOB } from '../methods.ts';
import { Follower } from './follower.ts';

export const serveStandby = jobServer(STANDBY_JOB, async ({ call }, job) => {
  job.lowerCpuPriority();
  const { clock, signal, request } = job;
  const flows = new AsyncLocalStorage<object>();
  const link: Link = { bytesPerSecond: null, throttledMs: 0, inFlow: (flow, request) => flows.run(flow, request) };
  const onProgress = () => job.notifyProgress('progressed', {});
  const onWaiting = (problem: string | null) => job.notify('waiting', { problem });
  const onThrottled = () => {
    link.throttledMs = clock.nowMs();
    onProgress();
  };
  const limit = { bytesPerSecond: () => link.bytesPerSecond, flow: () => flows.getStore(), onThrottled };
  await withNodeTarget(call, { clock, signal, isUnattended: true, onWaiting, ...limit }, (opened) => {
    const context = { ...opened, onProgress, request, link, clusterId: call.clusterId };
    return new Follower({ ...context, checkTarget: () => checkTarget(opened.target, call.target) }).run();
  });
});
