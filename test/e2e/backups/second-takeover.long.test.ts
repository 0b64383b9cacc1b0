/** A takeover with a site restore, a failback, a second takeover, and the clean-up of both sites. */
import { expect } from 'vitest';
import type { Cleanup } from '../../../src/api/standby-cleanup.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { MIB } from '../support/backups.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { finishedRun } from '../support/schedules.ts';
import { newTarget, startSite, statesOf } from '../support/site.ts';

const outcomes = ({ items }: Cleanup) =>
  Object.fromEntries(items.map(({ name, state }) => [name.replace(/-replaced-\w+/, '-replaced'), state]));

daemonTest('a second takeover has the newer data, and the clean-up spares what was written', async () => {
  const target = newTarget('encrypted');
  const [a, b] = await Promise.all([startSite(target), startSite(target)]);
  type Site = typeof a;
  const createMirror = ({ cluster, from }: Site) =>
    cluster.json(
      ...'schedule create mirror --label site=mirror --cron @yearly --keep 1 --to'.split(' '),
      ...from.slice(1),
    );
  const run = async ({ api }: Site) => {
    await api('runSchedule', { name: 'mirror' });
    expect(await finishedRun(api, 'mirror')).toMatchObject({ ok: true });
  };
  const follow = async ({ cluster, api, from }: Site) => {
    await cluster.json('standby', 'follow', '--schedule', 'mirror', ...from);
    await api('syncStandby');
  };
  const promote = async (from: Site, to: Site) => {
    await from.api('pauseSchedule', { name: 'mirror' });
    await to.api('syncStandby');
    expect(await to.api('promoteStandby', { body: {} })).toMatchObject({ ok: true });
  };
  const cleanUp = ({ api }: Site, body = {}) => api('cleanUpStandby', { body });
  const snapshot = ({ api }: Site, volume: string, name: string) =>
    api('snapshotVolume', { name: volume, body: { name } });

  const [anna, bert] = [await a.addTenant('anna'), await a.addTenant('bert')];
  for (const name of ['db', 'log', 'wiki', 'notes', 'idle', 'memo']) await a.fill(name);
  for (const name of ['db', 'log']) await a.api('labelVolume', { name, body: { site: 'mirror' } });
  await snapshot(a, 'wiki', 'wiki@one');
  await snapshot(a, 'db', 'db@one');
  await a.cluster.json(...'schedule create hourly --all --cron @yearly --keep 1'.split(' '));
  await a.cluster.json('token', 'create', 'monitor', '--role', 'reader');
  const { run: siteRun } = await a.backUp();
  await createMirror(a);
  await a.write('db', 0, 4096);
  await run(a);
  await a.write('log', 0, 4096);
  await follow(b);
  await promote(a, b);
  await createMirror(b);
  const first = await b.restore('--all', '--replace-older', '--run', siteRun!.id);
  const promoted = first.volumes.find(({ name }) => name === 'db')!;
  expect([first.status, promoted.state, promoted.snapshotAt > siteRun!.finishedAt!]).toEqual([0, 'present', true]);
  await b.api('confirmSiteRestore', { body: {} });
  expect(await b.restore('--all')).toMatchObject({ status: 0, needsConfirmation: false });
  // What a promoted standby has restored is in service.
  expect(await cleanUp(b)).toMatchObject({ items: [] });

  for (const name of ['db', 'notes', 'memo']) await b.write(name, MIB, 4096);
  const written = await b.hash('notes');
  await (await b.connect(bert.user)).sdk.putObject({ Bucket: 'bert-files', Key: 'own', Body: 'of b' });
  await run(b);
  await follow(a);
  await promote(b, a);
  const atA = await cleanUp(a);
  expect(outcomes(atA)).toEqual({ 'db-replaced': 'removed', 'db@one': 'removed', 'log-replaced': 'spared' });
  const { name: diverged, reason } = atA.items.find(({ state }) => state === 'spared')!;
  expect(reason).toContain('diverged writes');
  expect(outcomes(await cleanUp(a, { discard: [diverged], acceptLoss: true }))).toEqual({ 'log-replaced': 'removed' });
  const trashed = (await a.api('listTrash')).map(({ name }) => name);
  expect(trashed).toHaveLength(3);
  for (const name of trashed.filter((each) => each.includes('replaced')))
    await a.cluster.json('trash', 'restore', name);
  expect(outcomes(await cleanUp(a))).toEqual({ 'db-replaced': 'removed', 'log-replaced': 'spared' });

  for (const name of ['wiki', 'notes']) await a.write(name, 0, 4096);
  await anna.sdk.deleteObject({ Bucket: 'anna-files', Key: 'note' });
  await anna.sdk.putObject({ Bucket: 'anna-files', Key: 'new', Body: 'new' });
  const rekeyed = await a.api('changeKey', { account: 'anna', user: 'admin', body: {} });
  const carl = await a.api('addUser', { body: { account: 'anna', user: 'carl' } });
  await a.backUp();
  await run(a);
  await follow(b);
  await promote(a, b);
  const refused = await b.restore('--all');
  expect([refused.status, statesOf(refused), refused.objects!.conflicts.first]).toMatchObject([
    1,
    {
      wiki: 'conflict',
      notes: 'conflict',
      memo: 'conflict',
      idle: 'present',
      db: 'present',
      'anna:admin': 'conflict',
      'anna:carl': 'conflict',
      'bert:admin': 'present',
    },
    [{ path: '/anna/anna-files/note' }],
  ]);
  const guest = await NbdClient.connect(b.cluster.uri('notes', 'n1'));
  expect(statesOf(await b.restore('--all', '--replace-older'))).toMatchObject({
    wiki: 'restored',
    'wiki@one': 'restored',
    notes: 'conflict',
  });
  await guest.close();
  expect(await b.restore('--all', '--replace-older')).toMatchObject({ status: 0 });
  expect(new Set(Object.values(statesOf(await b.restore('--all'))))).toEqual(new Set(['present', 'skipped']));
  for (const name of ['wiki', 'notes', 'memo']) expect(await b.hash(name)).toBe(await a.hash(name));
  expect(Object.keys(statesOf(refused)).filter((name) => name.includes('replaced'))).toEqual([]);
  await expect((await b.connect(anna.user)).read('anna-files', 'new')).rejects.toMatchObject({
    $metadata: { httpStatusCode: 403 },
  });
  for (const user of [rekeyed, carl])
    expect(await (await b.connect(user as never)).read('anna-files', 'new')).toBe('new');
  await expect((await b.connect(carl as never)).read('anna-files', 'note')).rejects.toThrow('does not exist');
  const atB = await cleanUp(b);
  expect(outcomes(atB)).toEqual({
    'db-replaced': 'removed',
    'log-replaced': 'removed',
    'memo-replaced': 'spared',
    'notes-replaced': 'spared',
    'wiki-replaced': 'removed',
    'wiki@one-replaced': 'removed',
  });
  expect(await b.hash(atB.items.find(({ name }) => name.startsWith('notes'))!.name)).toBe(written);

  await run(b);
  await follow(a);
  await promote(b, a);
  await run(a);
  await follow(b);
  await b.api('drillStandby', { body: { suffix: '-drill' } });
  await b.write('log-drill', 0, 4096);
  const plan = await cleanUp(b, { dryRun: true });
  expect(outcomes(plan)).toMatchObject({ wiki: 'planned', idle: 'planned', notes: 'planned' });
  expect(plan.items.filter(({ kind }) => kind === 'schedule' || kind === 'token')).toMatchObject([
    { state: 'spared', reason: expect.stringContaining('archipelago schedule rm hourly') },
    { state: 'spared', reason: expect.stringContaining('archipelago token rm monitor') },
  ]);
  await b.write('wiki', 0, 4096);
  const reader = await NbdClient.connect(b.cluster.uri('idle', 'n1'));
  const last = outcomes(await cleanUp(b, { only: plan.items.map(({ key }) => key) }));
  await reader.close();
  expect(last).toMatchObject({
    ...{ db: 'removed', log: 'removed', notes: 'removed', wiki: 'spared', idle: 'spared' },
    ...{ 'db-drill': 'removed', 'log-drill': 'spared' },
    ...{ '/anna/anna-files': 'removed', anna: 'removed', '/bert/bert-files': 'removed', bert: 'spared' },
  });
  expect(await (await b.connect(bert.user)).read('bert-files', 'own')).toBe('of b');
  await expect((await b.connect(bert.user)).read('bert-files', 'note')).rejects.toThrow('does not exist');
  const { clusterId } = await a.api('identity');
  expect(statesOf(await b.restore('--account', 'anna', '--with-access', '--cluster', clusterId))).toMatchObject({
    'anna:carl': 'restored',
  });
  expect(await (await b.connect(carl as never)).read('anna-files', 'new')).toBe('new');
});

daemonTest('a takeover from a rebuilt primary ends the access that it has revoked, and deletes nothing', async () => {
  const target = newTarget('encrypted');
  const [a, b, rebuilt] = await Promise.all([startSite(target), startSite(target), startSite(target)]);
  const anna = await a.addTenant('anna');
  await a.api('addUser', { body: { account: 'anna', user: 'bob' } });
  await a.backUp();
  for (const site of [b, rebuilt]) {
    expect(await site.restore('--all')).toMatchObject({ status: 0 });
    await site.api('confirmSiteRestore', { body: {} });
  }
  await b.api('addUser', { body: { account: 'anna', user: 'own' } });
  await rebuilt.cluster.json('account', 'rm', 'anna:bob');
  await (await rebuilt.connect(anna.user)).sdk.deleteObject({ Bucket: 'anna-files', Key: 'note' });
  const { run } = await rebuilt.backUp();

  const refused = await b.restore('--all', '--run', run!.id);
  expect([refused.status, statesOf(refused)]).toMatchObject([1, { 'anna:bob': 'conflict', 'anna:own': 'skipped' }]);
  const { status, objects } = await b.restore('--all', '--run', run!.id, '--replace-older');
  expect([status, objects!.changed.first]).toMatchObject([0, [{ path: '/anna/anna-files/note' }]]);
  expect(statesOf(await b.restore('--all', '--run', run!.id))['anna:bob']).toBeUndefined();
  expect(await (await b.connect(anna.user)).read('anna-files', 'note')).toBe('of anna');
});
