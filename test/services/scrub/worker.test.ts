/** When a scrub runs, and from where: the schedule with a fake scrub process and a manual clock. */

import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { startWorkers } from '../../../chaos/sim/workers.ts';
import { onAbort } from '../../../src/api/jobs/job.ts';
import { ArchipelagoError, silentLog } from '../../../src/base/index.ts';
import type { NodeConfig } from '../../../src/daemon/config.ts';
import type { RunJob } from '../../../src/daemon/job/run.ts';
import { JobTable } from '../../../src/gateway/admin/job-table.ts';
import { SCRUB_START, type ScrubProgress } from '../../../src/registry/health/scrub.ts';
import { type Command, LATEST_LEVEL } from '../../../src/registry/index.ts';
import { scrubMetrics } from '../../../src/services/scrub/metrics.ts';
import { ScrubWorker } from '../../../src/services/scrub/worker.ts';
import { RegistryHarness } from '../../registry/harness.ts';

const HOUR_MS = 3_600_000;
const HALFWAY: ScrubProgress = {
  ...SCRUB_START,
  position: { stage: 'objects', key: 'b2Zvbw==', offset: 4096 },
  findings: { ...SCRUB_START.findings, objects: 7, damagedCount: 2 },
};

interface FakeProcess extends PromiseWithResolvers<ScrubProgress['findings']> {
  readonly from: ScrubProgress;
  readonly recordsIds: boolean;
  readonly signal: AbortSignal;
  readonly report: (progress: ScrubProgress) => void;
}

function leader({ intervalMs = HOUR_MS, level = LATEST_LEVEL as number } = {}) {
  const [clock, harness, processes] = [new ManualClock(), new RegistryHarness(), [] as FakeProcess[]];
  const { registry } = harness;
  const now = () => new Date(clock.wallMs()).toISOString();
  for (let next = registry.level + 1; next <= level; next++) harness.do({ type: 'raiseLevel', level: next });
  const runJob = ((_, parameters, { handlers, signal }) => {
    const { from, recordsIds } = parameters as FakeProcess;
    const process = { ...Promise.withResolvers<never>(), from, recordsIds, signal, report: handlers['scrubbed'] };
    onAbort(signal!, () => process.reject(new ArchipelagoError('unavailable', 'stopped')));
    processes.push(process as never);
    return process.promise;
  }) satisfies RunJob;
  const jobs = new JobTable({ node: 'a', runId: '00000000', clock, log: silentLog });
  const worker = new ScrubWorker({
    jobs,
    config: { scrub: { intervalMs } } as NodeConfig,
    registry,
    propose: async (command: Command) => harness.do(command) as never,
    barrier: async () => undefined,
    clock,
    log: silentLog,
    runJob,
  });
  const workers = startWorkers({ registry, clock }, worker);
  workers.leaderChanged(true);
  const settle = async () => {
    for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate);
  };
  return {
    registry,
    workers,
    jobs,
    processes,
    createIndex: () => harness.do({ type: 'createTable', createdAt: now() }),
    finishIn: (ms: number) =>
      harness.do({
        type: 'finishScrub',
        run: registry.scrub().run,
        finishedAt: new Date(clock.wallMs() + ms).toISOString(),
        findings: SCRUB_START.findings,
      }),
    request: () => harness.do<'beginScrub'>({ type: 'beginScrub', startedAt: now(), isPeriodic: false }),
    recover: () => harness.do({ type: 'recover', incarnation: 1 }),
    cancel: () => harness.do({ type: 'cancelScrub', run: registry.scrub().run, canceledAt: now() }),
    /** Returns the total number of processes that were started. */
    async pass(ms: number): Promise<number> {
      await settle();
      clock.advance(ms);
      await settle();
      return processes.length;
    },
  };
}

it('starts one interval after the first object request, and after each end or cancellation', async () => {
  const node = leader();
  expect(await node.pass(2 * HOUR_MS)).toBe(0);
  node.createIndex();
  expect([await node.pass(HOUR_MS - 1), await node.pass(1), await node.pass(2 * HOUR_MS)]).toEqual([0, 1, 1]);
  node.processes[0]!.resolve(HALFWAY.findings);
  expect([await node.pass(HOUR_MS - 1), await node.pass(1)]).toEqual([1, 2]);
  node.cancel();
  expect([await node.pass(HOUR_MS - 1), await node.pass(1)]).toEqual([2, 3]);
  expect(node.processes[1]!.signal.aborted).toBe(true);
  const damaged = scrubMetrics(node.registry).find(({ name }) => name.endsWith('scrub_damaged'));
  expect(damaged, 'the last result stays').toMatchObject({ values: [{ value: 2 }] });
});

it('does not start by itself without an interval', async () => {
  const node = leader({ intervalMs: 0 });
  node.createIndex();
  expect(await node.pass(2 * HOUR_MS)).toBe(0);
});

it.each([5, 6])('records volume ids unless the run was stored without them (begun at level %d)', async (level) => {
  const node = leader({ level });
  node.request();
  await node.pass(0);
  expect(node.processes[0]!.recordsIds).toBe(level === 6);
});

it('continues from the recorded progress after a change of the leader', async () => {
  const node = leader();
  node.request();
  await node.pass(2000);
  node.processes[0]!.report(HALFWAY);
  node.workers.leaderChanged(false);
  expect([await node.pass(HOUR_MS), node.processes[0]!.signal.aborted]).toEqual([1, true]);
  node.workers.leaderChanged(true);
  expect([await node.pass(0), node.processes[1]?.from]).toEqual([2, HALFWAY]);
});

it('replaces a periodic run by a requested one, which later requests join', async () => {
  const node = leader();
  node.createIndex();
  await node.pass(HOUR_MS);
  await node.pass(60_000);
  node.processes[0]!.report(HALFWAY);
  expect([node.request(), node.request(), await node.pass(0)]).toEqual([2, 2, 2]);
  expect([node.processes[0]!.signal.aborted, node.processes[1]!.from]).toEqual([true, SCRUB_START]);
});

it('records a lasting failure without losing the progress, and tries again later or on request', async () => {
  const node = leader();
  node.request();
  await node.pass(0);
  node.processes[0]!.report(HALFWAY);
  const failThrice = async () => {
    for (let attempt = 0; attempt < 3; attempt++) {
      node.processes.at(-1)!.reject(new ArchipelagoError('io-error', 'no store'));
      await node.pass(attempt < 2 ? 1000 : 0);
    }
  };
  await failThrice();
  expect(node.registry.scrub()).toMatchObject({
    last: null,
    running: { progress: HALFWAY, error: { code: 'io-error' } },
  });
  expect([await node.pass(299_000), await node.pass(1000)]).toEqual([3, 4]);
  await failThrice();
  expect([node.request(), await node.pass(0), node.processes[6]?.from]).toEqual([1, 7, HALFWAY]);
});

it('reports no result before the data of a recovered cluster was adopted', async () => {
  const node = leader();
  node.recover();
  node.request();
  expect([await node.pass(1000), await node.pass(1000)]).toEqual([0, 0]);
  expect(node.registry.scrub().running?.error?.hint).toContain('gc adopt');
});

it('is a job on each leader, and the cancellation of that job ends the run', async () => {
  const node = leader();
  node.request();
  await node.pass(0);
  node.workers.leaderChanged(false);
  await node.pass(0);
  node.workers.leaderChanged(true);
  await node.pass(0);
  node.processes[1]!.report(HALFWAY);
  const [current, previous] = node.jobs.list(10);
  expect(previous).toMatchObject({ state: 'failed', error: { hint: expect.stringContaining('continues') } });
  expect(await node.jobs.cancel(current!.id, 'anna')).toMatchObject({
    state: 'cancelled',
    progress: { done: HALFWAY.findings.bytes },
  });
  expect([await node.pass(HOUR_MS - 1), node.registry.scrub().running]).toEqual([2, null]);
  node.request();
  await node.pass(0);
  node.cancel();
  await node.pass(0);
  node.request();
  await node.pass(0);
  node.processes[3]!.resolve(HALFWAY.findings);
  await node.pass(0);
  expect(node.jobs.list(2)).toMatchObject([{ state: 'done', ok: false }, { state: 'cancelled' }]);
});

it('starts one run if the last one has a time in the future', async () => {
  const node = leader();
  node.request();
  expect(await node.pass(0)).toBe(1);
  node.finishIn(1000 * HOUR_MS);
  expect(await node.pass(0)).toBe(2);
  node.processes[1]!.resolve(HALFWAY.findings);
  expect(await node.pass(HOUR_MS - 1)).toBe(2);
});
