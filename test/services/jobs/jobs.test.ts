/** The job table with its limits, its use across nodes, and work in other processes. */
import { describe, expect, it } from 'vitest';
import { fakeClusterAccess } from '../../../chaos/sim/local-admin.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { type JobControl, onAbort, startJob } from '../../../src/api/jobs/job.ts';
import { type Role, SOCKET_CLIENT } from '../../../src/api/roles.ts';
import { ArchipelagoError, silentLog } from '../../../src/base/index.ts';
import { SharedWork, type WorkControl } from '../../../src/daemon/shared-work.ts';
import { type RemoteTask, runTask, Tasks } from '../../../src/daemon/tasks.ts';
import { JOB_LIMITS, JobTable } from '../../../src/gateway/admin/job-table.ts';
import { generateToken } from '../../../src/gateway/admin/token-format.ts';
import { Registry } from '../../../src/registry/index.ts';
import { jobHandlers, jobMethods } from '../../../src/services/jobs/handlers.ts';
import { drainCompletely } from '../../../src/services/nodes/drain.ts';
import { Draining } from '../../../src/services/nodes/draining.ts';
import { longOnly } from '../../support/long-only.ts';

const settle = () => new Promise(setImmediate);
const never = () => new Promise<never>(() => undefined);
const untilAborted = ({ signal }: { signal: AbortSignal }) =>
  new Promise<never>((_, reject) => onAbort(signal, () => reject(signal.reason)));

function newNode(node = 'n1') {
  const clock = new ManualClock();
  const table = new JobTable({ node, runId: '0123abcd', clock, log: silentLog });
  const add = (work: (job: JobControl) => Promise<unknown>, kind = 'check', role: Role = 'operator') =>
    table.add(startJob(kind, 'disk', work), { caller: 'ops', role });
  const pass = async (ms: number) => {
    await settle();
    clock.advance(ms);
    await settle();
  };
  return { clock, table, add, pass };
}

describe('the job table', () => {
  it('reports a cancellation only if the work has stopped because of it', async () => {
    const { table, add } = newNode();
    const ending = (end: () => unknown) => (job: JobControl) => untilAborted(job).catch(end);
    const unknownOutcome = () => Promise.reject(new ArchipelagoError('timeout', 'no response'));
    const ids = [add(untilAborted), add(ending(() => 7)), add(ending(unknownOutcome))];
    const views = await Promise.all(ids.map((id) => table.cancel(id, 'anna')));
    expect(views.map(({ state }) => state)).toEqual(['cancelled', 'done', 'failed']);
    expect(views[0]!.error?.message).toBe(`job ${ids[0]} (check) was cancelled by anna`);
  });

  it('hides a token that a caller has given in place of a name, because every role lists the jobs', async () => {
    const { table } = newNode();
    const { token, tokenId } = generateToken();
    const failure = new ArchipelagoError('not-found', `no volume ${token}`, { hint: `create ${token}` });
    const id = table.add(
      startJob('check', token, () => Promise.reject(failure)),
      { caller: 'root', role: 'operator' },
    );
    const hidden = `arch_${tokenId}_…`;
    expect(table.view(id).target).toBe(hidden);
    await settle();
    expect(table.view(id).error).toMatchObject({ message: `no volume ${hidden}`, hint: `create ${hidden}` });
  });

  it('refuses to cancel a committed job that does not end soon', async () => {
    const { table, add, pass } = newNode();
    const id = add(async (job) => {
      job.commit();
      await untilAborted(job);
    });
    await settle();
    const refused = expect(table.cancel(id, 'anna')).rejects.toMatchObject({ code: 'conflict' });
    await pass(3000);
    await refused;
    expect(table.view(id)).toMatchObject({ state: 'running', cancellable: false, cancelledBy: null });
  });

  it('limits finished jobs by kind, by the size of their results and by age', async () => {
    const { table, add, pass } = newNode();
    const [running, drain] = [add(never), add(async () => 1, 'drain')];
    const large = [1, 2, 3].map(() => add(async () => 'x'.repeat(JOB_LIMITS.resultBytes / 2.5), 'usage'));
    const checks = Array.from({ length: JOB_LIMITS.finished + 1 }, () => add(async () => 1));
    await settle();
    const kept = () => table.list(10_000).map(({ id }) => id);
    expect(kept()).toEqual([running, ...checks.slice(1).reverse(), large[2], large[1], drain]);
    await pass(JOB_LIMITS.retentionMs);
    expect(kept()).toEqual([running]);
  });

  longOnly(it)('leaves room for the jobs of higher roles', () => {
    const { table, add } = newNode();
    for (let count = 0; count < JOB_LIMITS.runningBelowAdmin.reader; count++) add(never);
    expect(() => table.checkCapacity('reader')).toThrow(expect.objectContaining({ code: 'unavailable' }));
    table.checkCapacity('operator');
    while (table.list(10_000).length < JOB_LIMITS.running) add(never);
    expect(() => table.checkCapacity('admin')).toThrow('already runs 1000 jobs');
  });

  it('takes progress only from the client of a transfer', async () => {
    const { table, add } = newNode();
    const [check, upload, download] = [add(never), add(never, 'import'), add(never, 'export')];
    const report = (id: string, caller = 'ops') => table.report(id, caller, { done: 1, total: 2, complete: true });
    expect(() => report(check)).toThrow('is not an import or an export');
    expect(() => report(upload, 'other')).toThrow('is not an import or an export');
    expect([report(upload).cancellable, report(download).cancellable]).toEqual([true, false]);
  });
});

it('any node serves the jobs of another one by role, and names the nodes that it cannot ask', async () => {
  const [n1, n2] = [newNode('n1'), newNode('rack-0123abcd-2')];
  const fail = () => Promise.reject(new ArchipelagoError('unavailable', 'no'));
  const nodes = {
    n1: jobMethods(n1.table),
    'rack-0123abcd-2': jobMethods(n2.table),
    down: { jobs: fail, job: fail },
  };
  const cluster = fakeClusterAccess({
    clock: n1.clock,
    registry: new Registry(),
    propose: never,
    members: () => Object.keys(nodes),
    methods: (node) => nodes[node as 'n1'],
  });
  const { listJobs, jobInfo, cancelJob } = jobHandlers(cluster, n1.table);
  const as = (role: Role) => ({
    principal: { ...SOCKET_CLIENT, role },
    signal: new AbortController().signal,
    requestId: '',
  });
  const info = (id: string, role: Role) => jobInfo({ id, query: { waitMs: 0 } }, as(role));
  const [done, drain] = [n1.add(async () => 'secret'), n2.add(untilAborted, 'drain', 'admin')];
  await settle();
  const jobs = [{ id: drain }, { id: done, result: null }];
  expect(await listJobs({ query: { limit: 10 } })).toMatchObject({ jobs, missing: ['down'] });
  expect([(await info(done, 'reader')).result, (await info(done, 'operator')).result]).toEqual([null, 'secret']);
  await expect(cancelJob({ id: drain }, as('operator'))).rejects.toMatchObject({ code: 'forbidden' });
  expect((await info(drain, 'reader')).state).toBe('running');
  expect((await cancelJob({ id: drain }, as('admin'))).state).toBe('cancelled');
  const ids = ['down-0123abcd-1', 'gone-0123abcd-1', 'n1-0123abcd-9', '__proto__'];
  const codes = await Promise.all(ids.map((id) => info(id, 'admin').catch(({ code }) => code)));
  expect(codes).toEqual(['unavailable', 'not-found', 'not-found', 'not-found']);
});

describe('a task', () => {
  /** `sent` delays the start of the task. */
  function startTask(
    work: (task: JobControl) => Promise<unknown>,
    options: Partial<RemoteTask<unknown>> = {},
    sent?: Promise<void>,
  ) {
    const node = newNode();
    const tasks = new Tasks();
    const start: RemoteTask<unknown>['start'] = async (name) => Promise.resolve(sent).then(() => tasks.run(name, work));
    const status: RemoteTask<unknown>['status'] = async (query) => tasks.status(query);
    return { ...node, id: node.add((job) => runTask(job, { clock: node.clock, start, status, ...options })) };
  }

  it('passes its progress and its commit on to the job', async () => {
    const progress = { done: 1, total: 2, unit: 'records' };
    const { table, id, pass } = startTask((task) => {
      task.progress = progress;
      task.commit();
      return never();
    });
    await pass(250);
    expect(table.view(id)).toMatchObject({ progress, cancellable: false });
  });

  it('runs to its end if it has committed before the cancellation arrives', async () => {
    const result = Promise.withResolvers<string>();
    const { table, id, pass } = startTask((task) => {
      task.commit();
      return Promise.race([result.promise, untilAborted(task)]);
    });
    await settle();
    void table.cancel(id, 'anna');
    await pass(10_000);
    result.resolve('repaired');
    await settle();
    expect(table.view(id)).toMatchObject({ state: 'done', cancelledBy: 'anna' });
  });

  it('is stopped even if the cancellation has overtaken its start', async () => {
    const sent = Promise.withResolvers<void>();
    const { table, id, pass } = startTask(untilAborted, {}, sent.promise);
    await settle();
    const cancelled = table.cancel(id, 'anna');
    await settle();
    sent.resolve();
    await pass(250);
    expect((await cancelled).error?.message).toContain('cancelled by anna');
  });

  it('is left behind on a node that does not report it only if it is harmless', async () => {
    const status = () => Promise.reject(new ArchipelagoError('timeout', 'no response'));
    const states = [startTask(never, { status, isHarmless: true }), startTask(never, { status })].map(async (node) => {
      await settle();
      void node.table.cancel(node.id, 'anna');
      await node.pass(2000);
      return node.table.view(node.id).state;
    });
    expect(await Promise.all(states)).toEqual(['cancelled', 'running']);
  });
});

it('shared work stops with its last job, and a later job starts it again only after that', async () => {
  const { table, add } = newNode();
  const shared = new SharedWork<string, string>();
  const runs: (WorkControl & PromiseWithResolvers<string>)[] = [];
  const work = (control: WorkControl) =>
    runs[runs.push({ ...control, ...Promise.withResolvers<string>() }) - 1]!.promise;
  const join = () => add((job) => shared.join('key', job, work));
  const [first, second] = [join(), join()];
  await settle();
  runs[0]!.report({ done: 1, total: 2, unit: 'bytes' });
  expect(await table.cancel(first, 'anna')).toMatchObject({ state: 'cancelled', progress: { done: 1 } });
  expect(runs[0]!.signal.aborted).toBe(false);
  void table.cancel(second, 'anna');
  const third = join();
  await settle();
  expect([runs.length, runs[0]!.signal.aborted, table.view(second).state]).toEqual([1, true, 'running']);
  runs[0]!.reject(new Error('stopped'));
  await settle();
  runs[1]!.resolve('hash');
  await settle();
  expect([table.view(second).state, table.result(third)]).toEqual(['cancelled', 'hash']);
});

it('a cancelled drain finishes the handovers in flight, starts no more, and lets the node accept volumes', async () => {
  const { table, add, clock, pass } = newNode();
  const handovers: (() => void)[] = [];
  const owned = Array.from({ length: 20 }, (_, id) => ({ id, clients: 1 }));
  const request = async (method: string) =>
    method === 'owned' ? owned : new Promise<void>((done) => handovers.push(done));
  const options = { others: () => ['n2'], stateOf: async () => 'serving' as const, clock, log: silentLog };
  const draining = new Draining({
    ...options,
    isDrained: () => true,
    ownedCount: () => 0,
    child: { request: request as never },
  });
  const start = async (task: object) => ({ node: 'n1', ...(await draining.drainBatch(task)) });
  const id = add((job) =>
    drainCompletely(() => runTask(job, { clock, start, status: async (query) => draining.tasks.status(query) }), job),
  );
  await settle();
  handovers[0]!();
  await pass(250);
  expect(table.view(id).progress).toEqual({ done: 1, total: 20, unit: 'volumes' });
  const cancelled = table.cancel(id, 'anna');
  await settle();
  expect(table.view(id).state).toBe('running');
  for (const finish of handovers) finish();
  expect(await cancelled).toMatchObject({ state: 'cancelled', progress: { done: 9, total: 20 } });
  await pass(1000);
  expect([handovers.length, draining.state]).toEqual([9, 'standby']);
});
