/** The runner and the server of a job, connected in memory, on a manual clock. */
import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, pause } from '../../../src/base/index.ts';
import { type JobKind, jobMethod } from '../../../src/daemon/job/protocol.ts';
import { type JobOptions, jobRunner } from '../../../src/daemon/job/run.ts';
import { type JobContext, type JobHost, jobServer } from '../../../src/daemon/job/serve.ts';
import { memoryPorts } from '../../../src/rpc/index.ts';

const PARENT = { progressed: jobMethod<number>(), wait: jobMethod<number>() };
const KIND: JobKind<null, string, typeof PARENT> = { name: 'test', parent: PARENT };
const CANCELLED = new ArchipelagoError('cancelled', 'an operator cancelled it');
const forever = () => new Promise<never>(() => undefined);

/** The job stalls after 3 s. */
function start(
  work: (job: JobContext<typeof PARENT>) => Promise<string>,
  options: Partial<JobOptions<typeof PARENT>> = {},
) {
  const clock = new ManualClock();
  const controller = new AbortController();
  const [port, jobPort] = memoryPorts();
  const [kill, progressed] = [vi.fn(port.close), vi.fn()];
  let outcome = 'running';
  jobServer(KIND, (_, job) => work(job))(jobPort, { clock } as unknown as JobHost);
  void jobRunner(() => ({ port, kill, ended: forever() }))(KIND, null, {
    handlers: { progressed, wait: (delayMs) => pause(clock, delayMs) },
    clock,
    signal: controller.signal,
    stallMs: 3000,
    stalled: () => new ArchipelagoError('timeout', 'stalled'),
    ...options,
  })
    .catch((error: Error) => error.message)
    .then((result) => {
      outcome = result;
    });
  const after = async (seconds: number) => {
    await new Promise(setImmediate);
    for (let second = 0; second < seconds; second++) {
      clock.advance(1000);
      await new Promise(setImmediate);
    }
    return outcome;
  };
  return { after, kill, progressed, controller };
}

it.each([
  ['done', async () => 'done'],
  ['test: a bug', () => Promise.reject(new Error('a bug'))],
  ['stalled', forever],
])('kills the process after the outcome "%s"', async (outcome, work) => {
  const job = start(work);
  expect(await job.after(3)).toBe(outcome);
  expect(job.kill).toHaveBeenCalledOnce();
});

it('lets a job run while it reports progress, and drops excess reports', async () => {
  const job = start(async ({ notifyProgress, clock }) => {
    for (let step = 0; step < 4; step++) {
      await pause(clock, 2000);
      notifyProgress('progressed', step);
      notifyProgress('progressed', -1);
    }
    return forever();
  });
  expect([await job.after(10), await job.after(1)]).toEqual(['running', 'stalled']);
  expect(job.progressed.mock.calls.flat()).toEqual([0, 1, 2, 3]);
});

it('does not count the time in which any call waits for the parent', async () => {
  const job = start(({ request }) => Promise.all([request('wait', 1000), request('wait', 10_000)]).then(forever));
  expect([await job.after(12), await job.after(1)]).toEqual(['running', 'stalled']);
});

it('has a separate limit for the start', async () => {
  const job = start(forever, { startMs: 6000 });
  expect([await job.after(5), await job.after(1)]).toEqual(['running', 'stalled']);
});

it('starts no job that is already aborted', async () => {
  const work = vi.fn(forever);
  expect(await start(work, { signal: AbortSignal.abort(CANCELLED) }).after(0)).toBe(CANCELLED.message);
  expect(work).not.toHaveBeenCalled();
});

it('kills an aborted job at once if it has no grace period', async () => {
  const job = start(forever);
  job.controller.abort();
  expect(await job.after(0)).toBe('the test process was stopped');
  expect(job.kill).toHaveBeenCalledOnce();
});

it.each([
  [4, 'done'],
  [6, CANCELLED.message],
])('gives an aborted job that needs %i s a fixed grace period of 5 s', async (seconds, outcome) => {
  const work: Parameters<typeof start>[0] = async ({ clock, signal, notify }) => {
    await pause(clock, 60_000, signal);
    notify('progressed', 0);
    await pause(clock, seconds * 1000);
    return 'done';
  };
  const job = start(work, { graceMs: 5000 });
  job.controller.abort(CANCELLED);
  expect([await job.after(3), await job.after(2)]).toEqual(['running', outcome]);
});
