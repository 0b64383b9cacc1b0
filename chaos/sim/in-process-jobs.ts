/** Runs the jobs of a node within this process, with the real runner and messages, on a given store and clock. */
import type { Clock } from '../../src/base/index.ts';
import { jobRunner, type RunJob } from '../../src/daemon/job/run.ts';
import type { JobHost, JobServer } from '../../src/daemon/job/serve.ts';
import { NODE_JOBS } from '../../src/node/job/kinds.ts';
import { memoryPorts } from '../../src/rpc/index.ts';

/** Loaded in advance, because an import takes real time, which a deterministic simulation cannot wait for. */
const SERVERS = new Map<string, JobServer>();
for (const [name, load] of Object.entries(NODE_JOBS)) SERVERS.set(name, await load());

/** A killed job continues until its next timer or call to the parent. A backup job needs the sockets of a real node. */
export function inProcessJobs({ clock, ...host }: Omit<JobHost, 'lowerCpuPriority'>): RunJob {
  return jobRunner((name) => {
    const [port, jobPort] = memoryPorts();
    let isKilled = false;
    const jobClock: Clock = {
      nowMs: () => clock.nowMs(),
      wallMs: () => clock.wallMs(),
      setTimer: (delayMs, callback) => clock.setTimer(delayMs, () => isKilled || callback()),
    };
    SERVERS.get(name)!(jobPort, { ...host, clock: jobClock, lowerCpuPriority: () => undefined });
    const kill = () => {
      isKilled = true;
      port.close();
    };
    return { port, ended: new Promise(() => undefined), kill };
  });
}
