/** Snapshot schedules on simulated nodes, which run the production scheduler, handlers and volumes. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { Cluster } from '../../../chaos/sim/model/cluster/cluster.ts';
import { nextTurn } from '../../../chaos/sim/turns.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { SOCKET_CLIENT } from '../../../src/api/roles.ts';
import { ACCOUNT_LABEL, ArchipelagoError, DOUBT_LABEL, GROUP_LABEL } from '../../../src/base/index.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';

const labels = { tier: 'gold' };
const SCHEDULE = { name: 's', labels, cron: '* * * * *', keep: 2 };
const nameAt = (minute: number, volume = 'a') => `${volume}@s-19700101T000${minute}00Z`;

async function setUp({ volumes = ['a'], keep = 2 } = {}) {
  const cluster = new Cluster({ collectsByItself: false });
  const { time } = cluster;
  onTestFinished(() => {
    for (const name of cluster.names) cluster.kill(name);
  });
  for (const name of ['n1', 'n2']) await time.until(cluster.start(name));
  const node = cluster.nodes.get('n2')!;
  const api = ((...call: unknown[]) => time.until(Reflect.apply(node.admin.request, null, call))) as AdminRequest;
  await node.propose({ type: 'raiseLevel', level: LATEST_LEVEL });
  for (const name of volumes) await api('createVolume', { body: { name, size: 1 << 20, labels } });
  await api('createSchedule', { body: { ...SCHEDULE, keep } });
  const { registry } = cluster.log;
  const isRunning = () => [...registry.schedules.values()].some(({ runningSince }) => runningSince !== null);
  const finish = async () => {
    while (isRunning()) await time.pass(1);
    return api('scheduleInfo', { name: 's' });
  };
  /** Returns the schedule after the run of that minute. */
  const passTo = async (minute: number) => {
    for (let next = Math.floor(time.scheduler.nowMs / 60_000) + 1; next <= minute; next++) {
      await time.pass(next * 60_000 - time.scheduler.nowMs);
      await finish();
    }
    return finish();
  };
  const snapshots = () => [...registry.records()].filter(({ kind }) => kind === 'snapshot').map(({ name }) => name);
  return { cluster, node, api, isRunning, finish, passTo, snapshots };
}

it('keeps the newest snapshots of each volume with the label, and puts none into the trash', async () => {
  const { api, passTo, snapshots } = await setUp({ volumes: ['a', 'b'] });
  await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  await api('createVolume', { body: { name: 'c', size: 512, labels: { tier: 'silver' } } });
  expect(await passTo(3)).toMatchObject({
    lastRun: { ok: true, succeeded: 2, pruned: 2 },
    nextRunAt: '1970-01-01T00:04:00.000Z',
    overdue: false,
  });
  expect(snapshots()).toEqual([nameAt(2), nameAt(3), nameAt(2, 'b'), nameAt(3, 'b')]);
  await api('updateSchedule', { name: 's', body: { keep: 1, cron: '*/5 * * * *' } });
  expect((await passTo(6)).lastRun?.pruned).toBe(4);
  expect(snapshots()).toEqual([nameAt(5), nameAt(5, 'b')]);
});

it('requires all labels of a schedule', async () => {
  const { api } = await setUp({ volumes: ['a', 'b'] });
  await api('labelVolume', { name: 'b', body: { site: 'x' } });
  await api('createVolume', { body: { name: 'c', size: 512, labels: { site: 'x' } } });
  const body = { ...SCHEDULE, name: 't', labels: { ...labels, site: 'x' } };
  expect((await api('createSchedule', { body })).volumes).toBe(1);
});

it("prunes neither a user's lookalike nor a snapshot of an earlier schedule of the same name", async () => {
  const { api, passTo, snapshots } = await setUp({ keep: 1 });
  await api('snapshotVolume', { name: 'a', body: { name: nameAt(0) } });
  await passTo(1);
  const copied = (await api('volumeInfo', { name: nameAt(1) })).labels;
  await api('labelVolume', { name: nameAt(0), body: { ...copied, ...labels } });
  await api('removeSchedule', { name: 's' });
  await api('createSchedule', { body: { ...SCHEDULE, keep: 1 } });
  await passTo(3);
  expect(snapshots()).toEqual([nameAt(0), nameAt(1), nameAt(3)]);
});

it('spares snapshots while they are protected, attached or renamed', async () => {
  const { cluster, node, api, passTo, snapshots } = await setUp({ keep: 1 });
  await passTo(1);
  await api('protectVolume', { name: nameAt(1) });
  await passTo(2);
  const device = await cluster.time.until(node.data.services.volumes.attach(nameAt(2)));
  await passTo(3);
  await api('renameVolume', { name: nameAt(3), body: { name: 'mine' } });
  expect((await passTo(4)).lastRun).toMatchObject({ ok: true, pruned: 0 });
  expect(snapshots()).toEqual([nameAt(1), nameAt(2), nameAt(4), 'mine']);
  await api('unprotectVolume', { name: nameAt(1) });
  await device.close();
  await passTo(5);
  expect(snapshots()).toEqual([nameAt(5), 'mine']);
});

it('continues after a volume has failed, and prunes nothing of that volume', async () => {
  const { api, passTo, snapshots } = await setUp({ volumes: ['a', 'b', 'c'] });
  const { lastSuccessAt } = await passTo(2);
  await api('updateSchedule', { name: 's', body: { keep: 1 } });
  await api('labelVolume', { name: 'a', body: { [DOUBT_LABEL]: 'its log is missing' } });
  await api('snapshotVolume', { name: 'b', body: { name: nameAt(3, 'b') } });
  const failures = [{ volume: 'a' }, { volume: 'b', error: { code: 'exists' } }];
  const lastRun = { ok: false, succeeded: 1, failed: 2, failures };
  expect(await passTo(3)).toMatchObject({ lastRun, lastSuccessAt, overdue: false });
  expect(snapshots()).toEqual([nameAt(1), nameAt(2), ...[1, 2, 3].map((at) => nameAt(at, 'b')), nameAt(3, 'c')]);
  expect(await passTo(5)).toMatchObject({ lastSuccessAt, overdue: true });
});

it('runs once while two nodes act as the leader', async () => {
  const { node, passTo, snapshots } = await setUp({ keep: 9 });
  node.leaderChanged(true);
  expect((await passTo(2)).lastRun).toMatchObject({ ok: true, succeeded: 1 });
  expect(snapshots()).toEqual([nameAt(1), nameAt(2)]);
});

it('succeeds if the request of a previous leader reaches the owner first', async () => {
  const { cluster, passTo, snapshots } = await setUp();
  const { volumes } = cluster.nodes.get('n1')!.data.services;
  const take = volumes.snapshot.bind(volumes);
  vi.spyOn(volumes, 'snapshot').mockImplementation((...request) => take(...request).then(() => take(...request)));
  expect((await passTo(1)).lastRun).toMatchObject({ ok: true, succeeded: 1 });
  expect(snapshots()).toEqual([nameAt(1)]);
});

it('finishes the run of a leader that has crashed', async () => {
  const volumes = [...'abcdef'];
  const { cluster, api, isRunning, finish, snapshots } = await setUp({ volumes });
  await api('runSchedule', { name: 's' });
  while (snapshots().length === 0) await nextTurn();
  cluster.kill('n1');
  expect(isRunning() && snapshots().length < volumes.length).toBe(true);
  cluster.elect('n2');
  await cluster.time.until(cluster.start('n1'));
  expect((await finish()).lastRun).toMatchObject({ ok: true, succeeded: 6 });
  expect(snapshots()).toEqual(volumes.map((volume) => nameAt(0, volume)));
});

it('makes up for missed runs with one', async () => {
  const { cluster, passTo, snapshots } = await setUp({ keep: 9 });
  cluster.nodes.get('n1')!.leaderChanged(false);
  await passTo(4);
  cluster.elect('n2');
  await passTo(5);
  expect(snapshots()).toEqual([nameAt(4), nameAt(5)]);
});

it('does not run between a recovery and the adoption', async () => {
  const { node, api, passTo, snapshots } = await setUp();
  await api('pauseSchedule', { name: 's' });
  await node.propose({ type: 'recover', incarnation: 1 });
  await api('resumeSchedule', { name: 's' });
  expect((await passTo(1)).lastRun?.failures).toMatchObject([{ error: { hint: 'run `archipelago gc adopt`' } }]);
  expect(snapshots()).toEqual([]);
});

it('waits after a recovery for `backup confirm`, which resumes none that an operator has paused', async () => {
  const { node, api, passTo, snapshots } = await setUp({ keep: 1 });
  await api('createSchedule', { body: { ...SCHEDULE, name: 'paused-before', paused: true } });
  await api('createSchedule', { body: { ...SCHEDULE, name: 'paused-after' } });
  const confirm = async (dryRun = false) => (await api('confirmSiteRestore', { body: { dryRun } })).schedules;
  await node.propose({ type: 'recover', incarnation: 1 });
  await expect(confirm()).rejects.toThrow('is not finished');
  await node.propose({ type: 'recover', incarnation: 2 });
  await node.propose({ type: 'endAdoption' });
  await api('pauseSchedule', { name: 'paused-after' });
  const refusal = { hint: expect.stringContaining('backup confirm') };
  await expect(api('resumeSchedule', { name: 's' })).rejects.toMatchObject(refusal);
  await expect(api('runSchedule', { name: 's' })).rejects.toMatchObject(refusal);
  await api('confirmSiteRestore', { body: { account: 'anna' } });
  expect(await confirm(true)).toEqual(['s']);
  expect(await passTo(2)).toMatchObject({ paused: true, awaitsConfirmation: true, lastRun: null });
  expect([await confirm(), await confirm()]).toEqual([['s'], []]);
  expect(await passTo(4)).toMatchObject({ pruningSuspended: false, lastRun: { ok: true, pruned: 1 } });
  expect(snapshots()).toEqual([nameAt(4)]);
});

it('does not take the confirmation of a restore for that of a recovery', async () => {
  const { node, api } = await setUp();
  await node.propose({ type: 'recover', incarnation: 1 });
  await node.propose({ type: 'endAdoption' });
  await api('beginSiteRestore', { body: { clusterId: 'lost', schedules: [], trashRetentionMs: 0 } });
  await expect(api('confirmSiteRestore', { body: {} })).rejects.toThrow('would also confirm the recovery');
  expect(await api('confirmSiteRestore', { body: { replacesOriginal: true } })).toMatchObject({ recovery: true });
});

it('prunes nothing after a recovery and its own resumption, until its retention is set again', async () => {
  const { node, api, passTo, snapshots } = await setUp({ volumes: ['a', 'b'], keep: 1 });
  await api('pauseSchedule', { name: 's' });
  await node.propose({ type: 'recover', incarnation: 1 });
  await node.propose({ type: 'endAdoption' });
  await api('resumeSchedule', { name: 's' });
  expect(await passTo(1)).toMatchObject({ pruningSuspended: true, lastRun: { ok: true } });
  await api('updateSchedule', { name: 's', body: { cron: SCHEDULE.cron } });
  const failures = [{ error: { hint: expect.stringContaining('schedule update s --keep 1') } }];
  expect((await passTo(2)).lastRun).toMatchObject({ ok: false, succeeded: 2, pruned: 0, failures });
  await api('updateSchedule', { name: 's', body: { keep: 1 } });
  expect(await passTo(3)).toMatchObject({ pruningSuspended: false, lastRun: { ok: true, pruned: 4 } });
  expect(snapshots()).toEqual([nameAt(3), nameAt(3, 'b')]);
});

it('is named by `gc adopt` until its retention is set again', async () => {
  const { node, api } = await setUp();
  const adopt = async (dryRun = false) =>
    (await api('adopt', { body: { dryRun, acceptLoss: true } })).unprunedSchedules;
  expect(await adopt()).toBeUndefined();
  await node.propose({ type: 'recover', incarnation: 1 });
  expect([await adopt(true), await adopt(), await adopt()]).toEqual([['s'], ['s'], ['s']]);
  await api('updateSchedule', { name: 's', body: { keep: 1 } });
  expect(await adopt()).toBeUndefined();
});

it('never prunes a snapshot that was restored from the trash', async () => {
  const { api, passTo, snapshots } = await setUp({ keep: 1 });
  await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  await passTo(1);
  await api('removeVolume', { name: nameAt(1) });
  await api('restoreFromTrash', { name: nameAt(1) });
  await passTo(3);
  expect(snapshots()).toEqual([nameAt(1), nameAt(3)]);
});

it('cuts long volume names at a character, and keeps them distinct', async () => {
  const { passTo, snapshots } = await setUp({ volumes: ['a', 'b'].map((end) => '🌊'.repeat(63) + end) });
  await passTo(1);
  expect(snapshots()).toEqual([1, 2].map((id) => nameAt(1, `${'🌊'.repeat(58)}~${id}`)));
});

it('applies a changed retention and cron expression', async () => {
  const { api, passTo, snapshots } = await setUp();
  await api('updateSchedule', { name: 's', body: { keep: 1, cron: ' *\t* * *  * ' } });
  expect((await passTo(2)).cron).toBe('* * * * *');
  expect(snapshots()).toEqual([nameAt(2)]);
});

it('covers all volumes, except those in the trash and the temporary ones of hosts', async () => {
  const { api, passTo, snapshots } = await setUp();
  await api('setTrashRetention', { body: { retentionMs: 3_600_000 } });
  for (const name of ['b', 'c', 'archipelago-format-1']) await api('createVolume', { body: { name, size: 512 } });
  await api('removeVolume', { name: 'c' });
  expect(await api('updateSchedule', { name: 's', body: { all: true } })).toMatchObject({ volumes: 2 });
  expect((await passTo(2)).lastRun).toMatchObject({ ok: true, succeeded: 2 });
  expect(snapshots()).toEqual([nameAt(1), nameAt(2), nameAt(1, 'b'), nameAt(2, 'b')]);
  const uncovered = await api('listVolumes', { query: { without: 'schedule' } });
  expect(uncovered.map(({ name }) => name)).toEqual(['archipelago-format-1']);
});

it("keeps the last snapshot of each day in the schedule's time zone", async () => {
  const { cluster, api, finish, snapshots } = await setUp();
  // The day ends there at 01:00 UTC.
  const body = { cron: '@yearly', timeZone: 'Etc/GMT+1', keep: null, keepDaily: 2 };
  await api('updateSchedule', { name: 's', body });
  const { id: scheduleId, createdAt } = await finish();
  let after = createdAt;
  for (const time of ['00:10', '00:20', '01:00']) {
    const startedAt = `1970-01-01T${time}:00.000Z`;
    await cluster.nodes.get('n1')!.propose({ type: 'beginRun', run: { scheduleId, startedAt }, after });
    await finish();
    after = startedAt;
  }
  expect(snapshots()).toEqual(['a@s-19700101T002000Z', 'a@s-19700101T010000Z']);
});

it('takes and prunes the snapshots of a group together, also under two leaders', async () => {
  const { node, api, passTo, snapshots } = await setUp({ volumes: ['a', 'b', 'c', 'd'], keep: 1 });
  for (const name of ['a', 'b']) await api('labelVolume', { name, body: { vm: 'one' } });
  await api('updateSchedule', { name: 's', body: { groupBy: 'vm' } });
  node.leaderChanged(true);
  expect((await passTo(1)).lastRun).toMatchObject({ ok: true, succeeded: 4 });
  node.leaderChanged(false);
  const taken = await api('listVolumes', { query: { kind: 'snapshot' } });
  expect(taken.map(({ labels }) => labels?.[GROUP_LABEL])).toEqual([taken[0]!.id, taken[0]!.id, undefined, undefined]);
  for (const volume of ['b', 'c']) await api('protectVolume', { name: nameAt(1, volume) });
  await passTo(2);
  const oldest = () => snapshots().filter((name) => name.endsWith(nameAt(1, '')));
  expect(oldest()).toEqual([nameAt(1), nameAt(1, 'b'), nameAt(1, 'c')]);
  await api('unprotectVolume', { name: nameAt(1, 'b') });
  await passTo(3);
  expect(oldest()).toEqual([nameAt(1, 'c')]);
  await api('labelVolume', { name: 'a', body: { [DOUBT_LABEL]: 'its log is missing' } });
  expect((await passTo(4)).lastRun).toMatchObject({ succeeded: 2, failures: [{ volume: 'a' }, { volume: 'b' }] });
  expect(snapshots()).toContain(nameAt(3, 'b'));
});

it('prunes what exceeds the retention on a full store, and no more', async () => {
  const { cluster, api, passTo, snapshots } = await setUp({ keep: 3 });
  await passTo(3);
  for (const { data } of cluster.nodes.values())
    vi.spyOn(data.services.volumes, 'snapshot').mockRejectedValue(new ArchipelagoError('no-space', 'full'));
  await api('updateSchedule', { name: 's', body: { keep: 1 } });
  expect((await passTo(4)).lastRun).toMatchObject({ failed: 1, pruned: 2 });
  await passTo(5);
  expect(snapshots()).toEqual([nameAt(3)]);
});

it('neither runs nor becomes overdue during a pause, and does not make up for it', async () => {
  const { api, passTo, snapshots } = await setUp();
  await api('pauseSchedule', { name: 's' });
  expect(await passTo(3)).toMatchObject({ paused: true, overdue: false, lastRun: null, forecast: { nextRuns: [] } });
  await expect(api('runSchedule', { name: 's' })).rejects.toThrow(/is paused/);
  expect(await api('listVolumes', { query: { without: 'schedule' } })).toHaveLength(1);
  expect(await api('resumeSchedule', { name: 's' })).toMatchObject({ paused: false, overdue: false });
  await passTo(4);
  expect(snapshots()).toEqual([nameAt(4)]);
});

it('repeats a failed run for the volumes that lack their snapshot, without displacing those of others', async () => {
  const { api, finish, passTo, snapshots } = await setUp({ volumes: ['a', 'b'] });
  await api('snapshotVolume', { name: 'b', body: { name: nameAt(2, 'b') } });
  expect((await passTo(2)).lastRun).toMatchObject({ failed: 1 });
  await api('removeVolume', { name: nameAt(2, 'b') });
  await api('runSchedule', { name: 's', query: { failed: true } });
  expect((await finish()).lastRun).toMatchObject({ ok: true, succeeded: 2 });
  expect(snapshots()).toEqual([nameAt(1), nameAt(2), nameAt(1, 'b'), nameAt(2, 'b')]);
});

it('captures a disk without an account with the only tenant of its VM, and fails if there are two', async () => {
  const { api, passTo } = await setUp({ volumes: [], keep: 1 });
  const create = (name: string, own: Record<string, string>) =>
    api('createVolume', { body: { name, size: 4096, labels: { ...labels, vm: 'web', ...own } } });
  const groups = async () => {
    const taken = await api('listVolumes', { query: { kind: 'snapshot' } });
    const byGroup = Map.groupBy(taken, ({ id, labels }) => labels?.[GROUP_LABEL] ?? id);
    return Array.from(byGroup.values(), (group) => group.map(({ name }) => name!.split('@')[0]).join());
  };
  await create('anna-root', { [ACCOUNT_LABEL]: 'anna' });
  await create('data', {});
  await create('of-no-tenant', { vm: 'mail' });
  expect((await api('updateSchedule', { name: 's', body: { groupBy: 'vm' } })).warnings).toBeUndefined();
  expect((await passTo(1)).lastRun?.ok).toBe(true);
  expect(await groups()).toEqual(['anna-root,data', 'of-no-tenant']);

  await create('ben-root', { [ACCOUNT_LABEL]: 'ben' });
  expect(await passTo(2)).toMatchObject({
    warnings: [expect.stringContaining("'vm': 'data'; run")],
    lastRun: { ok: false, succeeded: 4, failures: [{ volume: 'data' }] },
  });
  expect(await groups()).toContain('anna-root,data');
  await api('labelVolume', { name: 'data', body: { [ACCOUNT_LABEL]: 'anna' } });
  expect((await passTo(3)).lastRun?.ok).toBe(true);
  expect(await groups()).toEqual(['anna-root,data', 'ben-root', 'of-no-tenant']);
});

it('names the caller of a manual run in its job, and in no later one', async () => {
  const { cluster, api, finish, passTo } = await setUp();
  await cluster.time.pass(1000);
  await api('runSchedule', { name: 's' });
  await finish();
  await passTo(1);
  const { jobs } = await api('listJobs');
  expect(jobs.filter(({ kind }) => kind === 'schedule').map(({ caller }) => caller)).toEqual([
    null,
    SOCKET_CLIENT.name,
  ]);
});

it.each(['release', 'label'])('fails for a name that has lost its snapshots, until a %s', async (remedy) => {
  const { api, passTo, snapshots } = await setUp({ volumes: ['a', 'b'], keep: 1 });
  await passTo(1);
  await api('renameVolume', { name: 'a', body: { name: 'old' } });
  await api('createVolume', { body: { name: 'a', size: 512 } });
  // This volume leaves the schedule on purpose.
  await api('labelVolume', { name: 'b', body: { tier: null } });
  const failures = [{ volume: 'a', error: { hint: expect.stringContaining('schedule release s a') } }];
  expect((await passTo(3)).lastRun).toMatchObject({ ok: false, succeeded: 1, failures });
  expect(snapshots()).toEqual([nameAt(1), nameAt(1, 'b'), nameAt(3, 'old')]);
  await expect(api('releaseName', { name: 's', body: { volume: 'old' } })).rejects.toThrow('covers the volume');
  await expect(api('releaseName', { name: 's', body: { volume: nameAt(1) } })).rejects.toThrow('is not a volume');
  if (remedy === 'release') await api('releaseName', { name: 's', body: { volume: 'a' } });
  else await api('labelVolume', { name: 'a', body: labels });
  expect((await passTo(4)).lastRun?.ok).toBe(true);
  expect(snapshots()).not.toContain(nameAt(1));
});

it('releases only the name that a volume has at that time', async () => {
  const { api, passTo } = await setUp({ volumes: ['a', 'b'] });
  await passTo(1);
  for (const name of ['a', 'b']) await api('removeVolume', { name });
  await api('createVolume', { body: { name: 'a', size: 512 } });
  await api('releaseName', { name: 's', body: { volume: 'a' } });
  expect((await passTo(2)).lastRun?.ok).toBe(true);
  await api('renameVolume', { name: 'a', body: { name: 'b' } });
  expect((await passTo(3)).lastRun?.failures).toMatchObject([{ volume: 'b' }]);
});

it('keeps the newest snapshot of a vacated name, and so fails for a later holder', async () => {
  const { api, passTo, snapshots } = await setUp({ keep: 1 });
  await passTo(1);
  await api('renameVolume', { name: 'a', body: { name: 'old' } });
  expect((await passTo(3)).lastRun?.ok).toBe(true);
  expect(snapshots()).toEqual([nameAt(1), nameAt(3, 'old')]);
  await api('createVolume', { body: { name: 'a', size: 512 } });
  expect((await passTo(4)).lastRun?.failures).toMatchObject([{ volume: 'a' }]);
});

it('keeps the newest synced snapshot beside later ones whose sync has failed', async () => {
  const { cluster, passTo, snapshots } = await setUp({ keep: 1 });
  await passTo(1);
  const access = cluster.nodes.get('n1')!.services.cluster;
  const clientNodes = vi.spyOn(access.registry, 'clientNodesOf').mockReturnValue(['n2']);
  const { atNode } = access;
  vi.spyOn(access, 'atNode').mockImplementation((...call) =>
    call[1] === 'syncMounts' ? Promise.resolve('timeout') : Reflect.apply(atNode, access, call),
  );
  await passTo(3);
  expect(snapshots()).toEqual([nameAt(1), nameAt(3)]);
  clientNodes.mockRestore();
  await passTo(4);
  expect(snapshots()).toEqual([nameAt(4)]);
});
