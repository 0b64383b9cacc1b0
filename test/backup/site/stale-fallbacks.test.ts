/** A restore that would pass over days of newer backups does not succeed unasked. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { runSiteRestore } from '../../../src/gateway/cli/backup/restore-site.ts';
import * as runner from '../../../src/gateway/cli/backup/runner.ts';
import { history } from './history.ts';
import { idOf, volume } from './support.ts';

/** Plans the restore of the group in its own cluster, which still has the volumes `existing`. */
function plan({ context }: ReturnType<typeof history>, options = {}, existing: number[] = []) {
  const request = async (name: string, input: { query: { after?: string } }) => {
    if (name !== 'describeVolumes') return { clusterId: 'c' };
    return input.query.after ? [] : existing.map((id) => volume(id));
  };
  const scope = { all: true, labels: { vm: 'db' }, dryRun: true };
  return restoreSite({ ...scope, ...options }, { ...context, client: { request } } as never);
}

it('falls back from damaged data by one night, and leaves more to the operator', async () => {
  const site = history({ isGrouped: true });
  await site.run(1);
  await site.run(25, { damaged: 1 });
  expect([await site.latest(), (await plan(site)).ok]).toEqual([[1], true]);
  await site.run(49, { damaged: 1 });
  for (const restore of [site.latest, site.latestGroup, () => plan(site)])
    await expect(restore()).rejects.toThrow(/'v1'.*2026-01-31.*2026-02-02.*has damaged data/);
  expect(await site.latest({ acceptLoss: true })).toEqual([49]);
  for (const options of [{ run: idOf(1) }, { run: idOf(49), acceptLoss: true }, { acceptLoss: true }])
    expect(await plan(site, options)).toMatchObject({ ok: true });
  expect(await plan(site, { run: idOf(49) }), 'damaged data needs --i-accept-loss').toMatchObject({ ok: false });
  expect(await plan(site, {}, [1, 2])).toMatchObject({ ok: true });
});

it('passes over a partial group of any age, but not over a much newer backup of one member', async () => {
  const site = history({ isGrouped: true });
  await site.run(1);
  await site.run(169, { stored: [1], isCut: true });
  expect(await plan(site)).toMatchObject({ ok: true });
  await site.backUp(2000, 1);
  await expect(plan(site)).rejects.toThrow('would split its group');
});

it('fails for a split group only if a member comes from its backup', async () => {
  const site = history({ isGrouped: true });
  await site.run(1, { stored: [2] });
  await site.run(2, { stored: [1] });
  expect((await plan(site, {}, [1])).failures).toEqual([expect.stringContaining('no backup from one instant')]);
  expect(await plan(site, {}, [1, 2])).toMatchObject({ ok: true });

  const run = vi.spyOn(runner, 'runOnTarget');
  onTestFinished(() => run.mockRestore());
  run.mockImplementation((_call, _target, _name, request) => plan(site, request));
  const command = (flags: object) =>
    runSiteRestore({ args: [], options: { all: true, label: ['vm=db'], dryRun: true, ...flags } } as never);
  expect(await command({})).toMatchObject({ exitStatus: 1, text: expect.stringContaining('from one instant') });
  expect(await command({ iAcceptLoss: true })).toMatchObject({ exitStatus: 0 });
});
