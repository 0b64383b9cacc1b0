/** The supervisors get real processes that never respond, and a manual clock. */
import { spawn } from 'node:child_process';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, type Clock, nextTurn, silentLog } from '../../src/base/index.ts';
import { IndexChild, type IndexChildOptions } from '../../src/cluster/index-child.ts';
import { jobRunner } from '../../src/daemon/job/run.ts';
import { activityOf } from '../../src/daemon/processes.ts';
import { memoryPorts } from '../../src/rpc/index.ts';

type Supervise = (pid: number, clock: Clock, killed: () => void) => Promise<unknown>;

const superviseIndex: Supervise = (pid, clock, killed) => {
  const [port] = memoryPorts();
  const config = { lease: { durationMs: 2000 } };
  const options = { config, clock, log: silentLog, record: () => null, launch: async () => ({ pid, port }) };
  const index = new IndexChild(options as unknown as IndexChildOptions);
  index.kill = killed;
  return index.call('own', {});
};

const superviseJob: Supervise = (pid, clock, kill) => {
  const runJob = jobRunner(() => ({ pid, kill, port: memoryPorts()[0], ended: new Promise(() => undefined) }));
  const stalled = () => new ArchipelagoError('timeout', 'stalled');
  return runJob({ name: 'test', parent: {} }, null, { handlers: {}, clock, stallMs: 30_000, stalled });
};

describe.each([
  ['index', superviseIndex],
  ['job', superviseJob],
])('a starting %s process', (_, supervise) => {
  it.each([
    ['sleeping', 30, 'read line'],
    ['busy', 630, 'while :; do :; done'],
  ])('that is %s is killed after %i s', async (state, limit, script) => {
    const child = spawn('sh', ['-c', script]);
    onTestFinished(() => void child.kill('SIGKILL'));
    const isReady = () => {
      const activity = activityOf(child.pid!)!;
      return activity.state === state && (state === 'sleeping' || activity.cpuTicks > 1);
    };
    await expect.poll(isReady, { timeout: 60_000 }).toBe(true);
    const clock = new ManualClock();
    let isKilled = false;
    supervise(child.pid!, clock, () => {
      isKilled = true;
    }).catch(() => undefined); // The request times out.
    const isKilledAfter = async (seconds: number) => {
      await nextTurn();
      for (let step = 0; step < 2 * seconds; step++) clock.advance(500);
      await nextTurn();
      return isKilled;
    };
    expect([await isKilledAfter(limit - 1), await isKilledAfter(2)]).toEqual([false, true]);
  });
});
