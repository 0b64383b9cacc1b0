import { expect, it } from 'vitest';
import { ACCOUNT_LABEL } from '../../../../src/base/index.ts';
import { NODES, scheduleId, setUp } from './support.ts';

const SUCCESS = { succeeded: 6, failed: 0, failures: [] };

it('gives each volume to its owner, and leaves no process', async () => {
  const { api, run, workers, time } = await setUp();
  const owners = ['n3', 'n3', 'n2', 'n1', 'n2', 'n1'];
  for (const [place, to] of owners.entries()) await api('migrateVolume', { name: `id:${place + 1}`, body: { to } });
  expect(await run()).toMatchObject(SUCCESS);
  expect(workers.backups.sort((a, b) => a.id - b.id).map(({ node }) => node)).toEqual(owners);
  await time.pass(100);
  expect(workers.processes.size).toBe(0);
});

it('applies its limits to all nodes together, and gives the last volume the whole bandwidth', async () => {
  const { begin, finish, workers, time } = await setUp({ parallel: 4, bytesPerSecond: 9000 });
  workers.durationMs = (id) => (id === 1 ? 20_000 : 2000);
  await begin();
  expect(Array.from(workers.processes.values(), ({ rate }) => rate)).toEqual([3000, 3000, 3000]);
  await time.pass(10_000);
  expect(workers.processes.get('n1')!.rate).toBe(9000);
  expect(await finish()).toMatchObject(SUCCESS);
  expect(workers.mostInFlight).toBe(4);
});

it('uses neither a drained node, nor a leader that lacks the target', async () => {
  const { node, run, workers, usedNodes } = await setUp();
  await node.propose({ type: 'beginMaintenance', name: 'n2', resumptions: 0 });
  workers.unreachable.add('n1');
  expect(await run()).toMatchObject(SUCCESS);
  expect(usedNodes()).toEqual(['n3']);
});

it.each([1, 3])('repeats on other nodes what fails on one, with %i at a time', async (parallel) => {
  const { run, workers } = await setUp({ parallel });
  workers.brokenNode = 'n1';
  expect(await run()).toMatchObject(SUCCESS);
  expect(workers.mostInFlight).toBeLessThanOrEqual(parallel);
});

it.each(['process', 'node', 'leader'])('backs up each volume once despite the loss of a %s', async (victim) => {
  const { cluster, kill, begin, finish, workers, backedUp, time } = await setUp({ parallel: 3 });
  await begin();
  await time.pass(2500);
  if (victim === 'process') workers.processes.get('n3')!.crash();
  else kill(victim === 'node' ? 'n3' : 'n1');
  if (victim === 'leader') cluster.elect('n2');
  expect(await finish()).toMatchObject(SUCCESS);
  expect(backedUp()).toBe('123456');
});

it('succeeds while two nodes act as the leader', async () => {
  const { node, run } = await setUp();
  node.leaderChanged(true);
  expect(await run()).toMatchObject(SUCCESS);
});

it('stops the workers of a leader that has no successor', async () => {
  const { kill, begin, workers, time } = await setUp();
  await begin();
  kill('n1');
  await time.pass(32_000);
  expect(workers.processes.has('n3')).toBe(false);
});

it('shows a wait for the target, and replaces a worker only when it makes no attempts', async () => {
  const { cluster, begin, finish, workers, time, job } = await setUp({ parallel: 1 });
  const { services } = cluster.nodes.get('n1')!;
  const outages = () => services.workers.status()!.flatMap(({ waiting }) => waiting ?? []);
  workers.durationMs = () => 3_600_000;
  await begin();
  workers.durationMs = () => 1;
  const stuck = workers.processes.get('n1')!;
  for (let attempt = 0; attempt < 2; attempt++) {
    await stuck.parent.waiting({ problem: 'HTTP 503' });
    await time.pass(5000);
    expect(outages()).toEqual(attempt === 0 ? [] : [{ name: 's', error: 'HTTP 503' }]);
    await time.pass(8 * 60_000 - 5000);
  }
  expect((await job()).progress).toMatchObject({ done: 0, total: 6, waiting: expect.any(String) });
  await time.pass(7.1 * 60_000);
  expect(workers.processes.get('n1')).not.toBe(stuck);
  expect(await finish()).toMatchObject(SUCCESS);
  expect(outages()).toEqual([]);
});

it('reports a lasting failure at once, and later repeats only that volume within the same run', async () => {
  const { run, workers, until, schedule, backedUp } = await setUp();
  workers.errors.set(2, 'io-error');
  const first = await run();
  expect(first).toMatchObject({ succeeded: 5, failed: 1, failures: [{ volume: 'b' }] });
  workers.steps.length = 0;
  await until(() => schedule().last !== first);
  expect(workers.steps).toEqual(['survey', 'beginCatalog', 'backUp', 'backUp']);
  workers.errors.clear();
  await until(() => schedule().lastSuccessAt !== null);
  expect(schedule().last).toMatchObject({ ...SUCCESS, startedAt: first.startedAt });
  expect(backedUp()).toBe('123456');
});

it('repeats a run whose target no node could reach', async () => {
  const { run, workers, until, schedule } = await setUp();
  for (const name of NODES) workers.unreachable.add(name);
  const { failures, startedAt } = await run();
  expect(failures).toMatchObject([{ volume: null, error: { code: 'not-found' } }]);
  workers.unreachable.clear();
  await until(() => schedule().lastSuccessAt !== null);
  expect(schedule().last).toMatchObject({ ...SUCCESS, startedAt });
});

it('waits for the takeover of a volume, and skips one that is removed', async () => {
  const { api, begin, finish, workers, time } = await setUp();
  workers.errors.set(1, 'unavailable').set(2, 'not-found');
  await begin();
  await api('removeVolume', { name: 'b' });
  await time.pass(10_000);
  workers.errors.delete(1);
  expect(await finish()).toMatchObject({ ...SUCCESS, succeeded: 5 });
});

it.each([
  [true, [true]],
  // The final catalog needs the space that the failed backup has taken.
  [false, [true, false, true]],
])('deletes the chunks of interrupted backups only as the last resort: %s', async (isEnough, expected) => {
  const { run, workers } = await setUp();
  const calls: boolean[] = [];
  workers.errors.set(1, 'no-space');
  workers.freeSpace = (keepsInterrupted) => {
    if (isEnough) workers.errors.clear();
    return calls.push(keepsInterrupted);
  };
  expect((await run()).failures).toMatchObject(isEnough ? [] : [{ volume: 'a' }]);
  expect(calls).toEqual(expected);
});

it('sends a volume that does not fit once in each repeat, and leaves the target with free space', async () => {
  const { run, workers, until, schedule } = await setUp();
  workers.errors.set(1, 'no-space');
  workers.freeSpace = () => Number(workers.isFull);
  const first = await run();
  workers.steps.length = 0;
  await until(() => schedule().last !== first);
  expect(workers.steps).toEqual(['survey', 'beginCatalog', 'backUp', 'freeSpace']);
  workers.errors.clear();
  await until(() => schedule().lastSuccessAt !== null);
});

it('fails a group that is too large for one snapshot, and backs up the other volumes', async () => {
  const { api, run, backedUp } = await setUp({ groupBy: 'vm' });
  for (let disk = 0; disk < 33; disk++)
    await api('createVolume', { body: { name: `disk${disk}`, size: 512, labels: { tier: 'gold', vm: 'big' } } });
  const error = { message: '33 volumes have the label vm=big, and a group has at most 32' };
  expect(await run()).toMatchObject({ succeeded: 6, failed: 33, failures: [{ error }] });
  expect(backedUp()).toBe('123456');
});

it.each(['cancelled', 'paused'])('stops all workers of a %s run, and does not repeat it', async (how) => {
  const { api, node, begin, finish, job, workers, time } = await setUp();
  await begin();
  if (how === 'paused') await node.propose({ type: 'pauseSchedule', scheduleId });
  else await api('cancelJob', { id: (await job()).id });
  expect((await finish()).failures).toMatchObject([{ error: { code: 'cancelled' } }]);
  expect(workers.processes.size).toBe(0);
  await time.pass(60_000);
  expect(workers.backups).toEqual([]);
});

it('shows its job as failed if only one of its backups is cancelled', async () => {
  const { begin, finish, job, api, workers } = await setUp();
  workers.errors.set(1, 'cancelled');
  await begin();
  const { id } = await job();
  expect(await finish()).toMatchObject({ failed: 1, failures: [{ error: { code: 'cancelled' } }] });
  expect(await api('jobInfo', { id })).toMatchObject({ state: 'failed' });
});

it('starts again when its target changes', async () => {
  const { node, begin, finish, workers, time } = await setUp({ parallel: 3 });
  await begin();
  await time.pass(2500);
  await node.propose({ type: 'changeSchedule', scheduleId, set: { target: { location: '/u', id: 'u' } }, clear: [] });
  expect(await finish()).toMatchObject(SUCCESS);
  expect(workers.backups.map(({ location }) => location[1]).join('')).toBe('tttuuuuuu');
});

it('finishes the catalog in a new target, although the same volume fails there', async () => {
  const { node, run, workers, until, schedule } = await setUp();
  workers.errors.set(2, 'io-error');
  const { finishedAt } = await run();
  await node.propose({ type: 'changeSchedule', scheduleId, set: { target: { location: '/u', id: 'u' } }, clear: [] });
  await until(() => schedule().last!.finishedAt !== finishedAt);
  expect(workers.steps.slice(-2)).toEqual(['finishCatalog', 'maintain']);
});

it('fails for a backup that the target has lost by the end of the run, and repeats it', async () => {
  const { begin, finish, workers, until, schedule, backedUp } = await setUp({ parallel: 1 });
  await begin();
  await until(() => workers.backups.pop() !== undefined);
  expect(await finish()).toMatchObject({ succeeded: 5, failed: 1, failures: [{ error: { code: 'corrupt' } }] });
  await until(() => schedule().lastSuccessAt !== null);
  expect(backedUp()).toBe('123456');
});

it('backs up the volumes of a split group, but fails', async () => {
  const { api, run, schedule, time } = await setUp({ groupBy: 'vm' });
  for (const [name, account] of Object.entries({ a: 'anna', b: 'ben', c: null }))
    await api('labelVolume', { name, body: { vm: 'web', [ACCOUNT_LABEL]: account } });
  const last = await run();
  expect(last).toMatchObject({ succeeded: 6, failures: [{ volume: 'c', error: { code: 'conflict' } }] });
  await time.pass(120_000);
  expect(schedule().last).toBe(last);
});

it('uses no target of the original until the recovery is confirmed, even if the schedule was paused', async () => {
  const { node, api, run, workers } = await setUp({ paused: true });
  workers.lastId = 6;
  await node.propose({ type: 'recover', incarnation: 1 });
  await node.propose({ type: 'endAdoption' });
  const refusal = { hint: expect.stringContaining('backup confirm') };
  await expect(api('resumeSchedule', { name: 's' })).rejects.toMatchObject(refusal);
  await api('updateSchedule', { name: 's', body: { keep: 3 } });
  await api('resumeSchedule', { name: 's' });
  expect((await run()).failures).toMatchObject([{ error: refusal }]);
  expect(workers.steps).toEqual(['survey']);
  await api('confirmSiteRestore', { body: {} });
  expect(await run()).toMatchObject(SUCCESS);
});
