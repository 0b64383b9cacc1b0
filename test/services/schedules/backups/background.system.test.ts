/** The groups and sweeps that outlast their runs, in a schedule that runs each minute. Volume `a` has the id 1. */
import { describe, expect, it } from 'vitest';
import { longOnly } from '../../../support/long-only.ts';
import { scheduleId, setUp } from './support.ts';

const MINUTE_MS = 60_000;
const INTACT = { chunks: 7, damagedChunks: 0, damagedBackups: 0, damagedVolumes: [] };

async function frequent(settings = {}) {
  const site = await setUp({ cron: '* * * * *', ...settings });
  const { workers, time, api } = site;
  return {
    ...site,
    minutes: (count: number) => time.pass(count * MINUTE_MS),
    countOf: (id: number) => workers.backups.filter((each) => each.id === id).length,
    attemptsOf: (id: number) => workers.attempts.filter((each) => each === id).length,
    info: () => api('scheduleInfo', { name: 's' }),
    /** Only the next backup of each of these volumes is slow. */
    slowDown(minutes: number, ...ids: number[]) {
      const pending = new Set(ids);
      workers.durationMs = (id) => (pending.delete(id) ? minutes * MINUTE_MS : 2000);
    },
  };
}

describe('a slow group', () => {
  it.each([undefined, 1])('delays no other with --parallel %s, and no run counts as a success', async (parallel) => {
    const { slowDown, minutes, countOf, attemptsOf, schedule, workers, info } = await frequent(
      parallel && { parallel },
    );
    slowDown(10, 1);
    await minutes(10.5);
    expect([countOf(1), attemptsOf(1)]).toEqual([0, 1]);
    expect(countOf(2)).toBeGreaterThanOrEqual(9);
    expect(workers.omissions.slice(1)).toEqual(Array(9).fill(['1']));
    const busy = { volumes: 1, groups: [{ label: null, volumes: ['a'], since: expect.stringContaining('T00:01:') }] };
    expect(await info()).toMatchObject({
      overdue: false,
      lastSuccessAt: null,
      lastRun: { ok: false, succeeded: 5, failures: [], busy },
    });
    await minutes(2);
    expect(countOf(1)).toBeGreaterThanOrEqual(2);
    expect(schedule().last).not.toHaveProperty('busy');
    expect(await info()).toMatchObject({ overdue: false, lastRun: { ok: true, succeeded: 6 } });
    expect(workers.running.size).toBe(0);
  });

  it('stays whole, also when another volume joins it', async () => {
    const { slowDown, minutes, api, workers, info } = await frequent({ groupBy: 'vm' });
    for (const name of 'ab') await api('labelVolume', { name, body: { vm: 'db' } });
    slowDown(10, 1);
    await minutes(3.5);
    await api('labelVolume', { name: 'c', body: { vm: 'db' } });
    await minutes(1);
    expect(workers.omissions.slice(-2)).toEqual([
      ['1', '2'],
      ['1', '2', '3'],
    ]);
    expect((await info()).lastRun!.busy!.groups).toMatchObject([{ label: 'vm=db', volumes: ['a', 'b', 'c'] }]);
  });

  longOnly(it)('is backed up again by a manual run, which waits for it under any leader', async () => {
    const { slowDown, minutes, api, workers, schedule, finish, cluster, kill } = await frequent();
    slowDown(10, 1);
    await minutes(3.5);
    const { runningSince } = await api('runSchedule', { name: 's' });
    await minutes(3);
    expect(schedule().runningSince).toBe(runningSince);
    expect(workers.attempts.filter((id) => id === 1)).toHaveLength(1);
    slowDown(5, 1);
    kill('n1');
    cluster.elect('n2');
    await minutes(4);
    expect(schedule().runningSince).toBe(runningSince);
    await finish();
    expect(workers.backups.filter(({ run }) => run === runningSince)).toHaveLength(6);
  });

  it('is followed by the backup of a manual run', async () => {
    const { slowDown, minutes, api, workers, until, schedule } = await frequent();
    slowDown(5, 1);
    await minutes(3.5);
    const { runningSince } = await api('runSchedule', { name: 's' });
    await until(() => schedule().last!.startedAt === runningSince);
    expect(schedule().last).toMatchObject({ succeeded: 6, failures: [] });
    const runs = workers.backups.filter(({ id }) => id === 1).map(({ run }) => run);
    expect(runs).toEqual([expect.stringContaining('T00:01:00'), runningSince]);
  });

  longOnly(it)('starts again under a new leader, and still delays no other', async () => {
    const { slowDown, minutes, countOf, attemptsOf, cluster, kill } = await frequent();
    slowDown(10, 1);
    await minutes(1.5);
    slowDown(10, 1);
    kill('n1');
    cluster.elect('n2');
    await minutes(5);
    expect([countOf(1), attemptsOf(1)]).toEqual([0, 2]);
    expect(countOf(2)).toBeGreaterThanOrEqual(5);
  });

  it('shows the failure of its transfer until it has a backup', async () => {
    const { minutes, workers, schedule } = await frequent();
    workers.durationMs = (id) => (id === 1 ? 3.5 * MINUTE_MS : 2000);
    workers.errors.set(1, 'io-error');
    await minutes(7.5);
    expect(schedule().last).toMatchObject({ succeeded: 5, failures: [{ volume: 'a', error: { code: 'io-error' } }] });
    workers.errors.clear();
    await minutes(5);
    expect(schedule().last).toMatchObject({ failures: [] });
  });

  it('shares the bandwidth with later runs', async () => {
    const { slowDown, minutes, workers, until, time } = await frequent({ parallel: 1, bytesPerSecond: 9000 });
    slowDown(10, 1);
    await minutes(3.5);
    const rates = () => Array.from(workers.running, ({ rate }) => rate);
    expect(rates()).toEqual([9000]);
    await until(() => workers.running.size === 2);
    await time.pass(3000);
    expect(rates()).toEqual([4500, 4500]);
  });

  longOnly(it)('keeps the workers of at most three runs, while further first copies wait', async () => {
    const { slowDown, minutes, workers, info, countOf } = await frequent({ parallel: 1 });
    slowDown(20, 1, 2, 3, 4, 5);
    await minutes(10.5);
    expect(workers.running.size).toBe(3);
    expect((await info()).lastRun!.busy!.groups.map(({ since }) => since !== null).join()).toBe(
      'true,true,true,false,false,false',
    );
    await minutes(40);
    expect(countOf(6)).toBeGreaterThan(0);
    expect((await info()).lastRun).toMatchObject({ ok: true });
  });

  it.each(['pause', 'removal', 'new target'])('stops after a %s', async (change) => {
    const { slowDown, minutes, workers, node, time } = await frequent();
    slowDown(10, 1);
    await minutes(3.5);
    expect(workers.running.size).toBe(1);
    const set = { target: { location: '/u', id: 'u' } };
    if (change === 'new target') await node.propose({ type: 'changeSchedule', scheduleId, set, clear: [] });
    else await node.propose({ type: change === 'pause' ? 'pauseSchedule' : 'removeSchedule', scheduleId });
    await time.pass(2000);
    expect(workers.running.size).toBe(0);
  });
});

describe('a slow sweep', () => {
  async function sweeping(settings = {}) {
    const site = await frequent(settings);
    site.workers.sweepMs = 10 * MINUTE_MS;
    site.workers.sweepResult = { verification: INTACT };
    return site;
  }

  it('delays no run, and its findings outlast the run that is in progress at its end', async () => {
    const { minutes, workers, countOf, info } = await sweeping();
    workers.durationMs = () => 20_000;
    workers.sweepMs = 9.75 * MINUTE_MS;
    workers.sweepResult = { verification: { ...INTACT, damagedBackups: 2 } };
    await minutes(10.9);
    expect([countOf(1), workers.sweeps.length]).toEqual([10, 1]);
    expect(await info()).toMatchObject({ overdue: false, unfinishedSweep: { errors: [] } });
    await minutes(1);
    expect((await info()).lastRun).toMatchObject({ verification: { chunks: 7, damagedBackups: 2 } });
  });

  it.each([
    ['a frequent schedule', {}, false, true],
    ['a daily schedule with a standby', { cron: '@daily' }, true, true],
    ['a daily schedule without one', { cron: '@daily' }, false, false],
  ])('in a manual run of %s', async (_, settings, isFollowed, isDetached) => {
    const { minutes, workers, api, schedule } = await sweeping(settings);
    workers.isFollowed = isFollowed;
    await api('runSchedule', { name: 's' });
    await minutes(0.5);
    expect(schedule().lastSuccessAt !== null).toBe(isDetached);
    await minutes(10);
    expect(schedule().last).toMatchObject({ failures: [], verification: { chunks: 7 } });
    expect(schedule()).not.toHaveProperty('unfinishedSweep');
  });

  longOnly(it)('is repeated by a new leader', async () => {
    const { minutes, workers, cluster, kill, schedule } = await sweeping();
    await minutes(3.5);
    kill('n1');
    cluster.elect('n2');
    await minutes(12);
    expect(workers.sweeps).toMatchObject([{ from: 0 }, { from: expect.any(Number) }]);
    expect(schedule().last!.verification).toMatchObject(INTACT);
  });

  it('fails the runs with its errors, until another sweep succeeds', async () => {
    const { minutes, workers, schedule } = await sweeping();
    const error = { code: 'corrupt', message: 'unused chunks were kept', hint: null } as const;
    workers.sweepResult = { verification: INTACT, errors: [error] };
    await minutes(15.5);
    expect(schedule().last!.failures).toEqual([{ volume: null, error }]);
    workers.sweepResult = { verification: INTACT };
    await minutes(9);
    expect(schedule().last!.failures).toEqual([]);
  });
});
