/** How requests share space scans, how pauses limit a loop of requests, and how accurate an earlier scan still is. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { startJob } from '../../../src/api/jobs/job.ts';
import { nextTurn } from '../../../src/base/index.ts';
import { type RunScan, type ScanRequest, SpaceScans } from '../../../src/services/usage/space-scans.ts';
import { UsageViews } from '../../../src/services/usage/views.ts';
import { RegistryHarness } from '../../registry/harness.ts';

/** Each scan's result is its number, and the test ends it. */
function setUp() {
  const clock = new ManualClock();
  const runs: (Parameters<RunScan<number>>[1] & { scope: unknown; finish(): void; fail(error: Error): void })[] = [];
  const scans = new SpaceScans<number>(clock, (scope, control) => {
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    const count = runs.push({ ...control, scope, finish: () => resolve(count), fail: reject });
    control.signal.addEventListener('abort', () => reject(new Error('killed')));
    return promise;
  });
  const request = (options: Partial<ScanRequest<number>> = {}) =>
    startJob('usage', null, (job) => scans.request({ labelKeys: [], coversStore: false, job, ...options }));
  const pass = async (ms = 0) => {
    await nextTurn();
    clock.advance(ms);
    await nextTurn();
  };
  return { runs, request, pass };
}

it('requests during a scan share the next one, unless they accept its age', async () => {
  const { runs, request, pass } = setUp();
  const first = request();
  await pass();
  const waiting = [request(), request({ labelKeys: ['team'], maxAgeMs: 5000 }), request({ coversStore: true })];
  const joining = request({ maxAgeMs: 5000 });
  await pass();
  const progress = { done: 1, total: 2, unit: 'maps' } as const;
  runs[0]!.report(progress);
  for (const job of [first, joining, ...waiting]) expect(job.progress).toEqual(progress);
  runs[0]!.finish();
  expect(await Promise.all([first.result, joining.result])).toEqual([1, 1]);
  await pass();
  expect(runs[1]!.scope).toEqual({ labelKeys: ['team'], coversStore: true });
  runs[1]!.finish();
  expect(await Promise.all(waiting.map(({ result }) => result))).toEqual([2, 2, 2]);

  await pass(1000);
  expect(await request({ maxAgeMs: 1001, labelKeys: ['team'] }).result).toBe(2);
  const again = [request({ maxAgeMs: 1000 }), request({ maxAgeMs: 5000, accepts: () => false })];
  await pass();
  runs[2]!.fail(new Error('no quorum'));
  for (const { result } of again) await expect(result).rejects.toThrow('no quorum');
});

it('a scan ends only when its last request is cancelled', async () => {
  const { runs, request, pass } = setUp();
  const jobs = [request(), request()];
  await pass();
  const queued = request();
  await pass();
  for (const job of [queued, ...jobs]) {
    expect(runs[0]!.signal.aborted).toBe(false);
    job.cancel();
    await expect(job.result).rejects.toThrow('was stopped');
  }
  expect(runs[0]!.signal.aborted).toBe(true);
  await pass(60_000);
  expect(runs).toHaveLength(1);
  const next = request({ maxAgeMs: 600_000 });
  await pass();
  runs[1]!.finish();
  expect(await next.result).toBe(2);
});

it('a loop of requests keeps the node scanning for a third of the time at most, after a burst', async () => {
  const { runs, request, pass } = setUp();
  let isWaiting = false;
  for (let second = 0, finished = 0; second < 300; second++) {
    if (!isWaiting) request();
    await pass();
    isWaiting = runs.length === finished;
    if (!isWaiting) runs[finished]!.report({ done: 0, total: null, unit: 'maps' });
    await pass(1000);
    if (!isWaiting) runs[finished++]!.finish();
    await pass();
    if (second === 4) expect(runs).toHaveLength(5);
  }
  expect(runs.length).toBeGreaterThan(50);
  expect(runs.length).toBeLessThanOrEqual(110);
});

it('the requests and label keys that wait for a scan are limited', async () => {
  const { request } = setUp();
  for (let count = 0; count < 16; count++) request({ labelKeys: [`key${count}`] });
  await expect(request({ labelKeys: ['another'] }).result).rejects.toThrow('16 label keys are already waiting');
  for (let count = 16; count < 256; count++) request();
  await expect(request().result).rejects.toThrow('256 requests are already waiting');
});

it('a removal outdates only the rows that share blocks, and a recovery makes all rows upper bounds', async () => {
  const harness = new RegistryHarness();
  const { registry } = harness;
  const volumes = [0, 1, 1].map((sharedBytes, place) => {
    const { id } = harness.create(`v${place}`);
    return { id, logId: id, isHidden: false, countsWithVolume: false, exclusiveBytes: 1, sharedBytes, problem: null };
  });
  const store = { exclusiveBytes: 3, sharedBytes: 1, trashBytes: 0, objectBytes: 0, unreferencedBytes: 0 };
  const scan = { volumes, groups: new Map(), store, status: null, isConsistent: true, measuredAt: '' };
  const accuracies = async (of = registry) =>
    (await (await UsageViews.of(scan, of)).volumes(() => true)).map(({ accuracy }) => accuracy);
  expect(await accuracies()).toEqual(['exact', 'exact', 'exact']);
  const { id, epoch } = harness.volume(volumes[2]!.id);
  harness.do({ type: 'remove', id, epoch });
  expect(await accuracies()).toEqual(['exact', 'outdated']);
  const recovered = Object.create(registry) as typeof registry;
  Object.defineProperty(recovered, 'awaitsAdoption', { value: true });
  expect(await accuracies(recovered)).toEqual(['upper-bound', 'upper-bound']);
});
