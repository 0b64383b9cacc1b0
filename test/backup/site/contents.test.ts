/** What a restore takes from a target. */
import { expect, it } from 'vitest';
import { readCatalog } from '../../../src/backup/site/catalog.ts';
import { accountOf } from '../../../src/backup/site/contents.ts';
import { parseScope } from '../../../src/backup/site/scope.ts';
import { backUp } from '../support.ts';
import { at, catalogOf, idOf, siteTarget, volume } from './support.ts';

const anna = (tenant: number) => [{ name: 'anna', accountId: idOf(tenant) }];
const labels = { 'archipelago/account': 'anna' };

it('omits removed volumes, and takes older backups of those that a run has not finished', async () => {
  const { run, begin, store, contents } = siteTarget();
  await run(1, { volumes: [volume(1), volume(2), volume(3)] });
  const first = { v1: await store(1, 1), v2: await store(1, 2), v3: await store(1, 3) };
  await begin(2, { volumes: [volume(1, { name: 'renamed' }), volume(2), volume(4)] });
  const [renamed, v5] = [await store(2, 1), await store(3, 5)];
  const newest = await contents();
  expect(newest.backups).toEqual({ renamed, v2: first.v2, v4: null, v5 });
  expect(newest.volumes.flatMap(({ warnings }) => warnings)).toEqual([
    expect.stringContaining(`older one of ${at(1.25)}`),
  ]);
  expect(newest.removedVolumes).toBe(1);
  expect((await contents({ at: at(1.9) })).backups).toEqual(first);
  expect((await contents({ run: idOf(1) })).backups).toEqual(first);
  expect((await contents({ at: at(2.1) })).backups).toEqual({ renamed: first.v1, v2: first.v2, v4: null });
  await expect(contents({ at: at(0) })).rejects.toMatchObject({ code: 'not-found' });
});

it('does not take the backup of an earlier volume with the same id', async () => {
  const { run, store, contents } = siteTarget();
  await store(1, 1, { settings: volume(1) });
  await run(3, { volumes: [volume(1, { createdAt: at(2) })] });
  expect((await contents()).backups).toEqual({ v1: null });
});

it('adds the run of a schedule with labels to the last run of the whole site', async () => {
  const { run, store, contents } = siteTarget();
  await run(1, { volumes: [volume(1), volume(2), volume(3)] });
  const [, v2] = [await store(1, 1), await store(1, 2), await store(1, 3)];
  await run(2, { volumes: [volume(1)], otherIds: ['2'] }, { isWholeSite: false });
  const v1 = await store(2, 1);
  const { backups, site } = await contents();
  expect([backups, site?.view.id]).toEqual([{ v1, v2 }, idOf(1)]);
});

it('takes the tenant from a backup that is newer than the catalog of its volume', async () => {
  const { run, store, contents } = siteTarget();
  await run(1, { accounts: anna(1), volumes: [volume(1, { labels, accountId: idOf(1) })] });
  const renamed = await store(2, 1, { volume: 'renamed', labels, settings: volume(1, { accountId: idOf(2) }) });
  await run(3, { otherIds: ['1'] }, { isWholeSite: false });
  const { backups, volumes } = await contents();
  expect([backups, accountOf(volumes[0]!.description)]).toEqual([{ renamed }, null]);
});

it.each([
  ['the same tenant', { labels, settings: volume(1, { accountId: idOf(2) }) }, true],
  ['an earlier tenant of the name', { labels, settings: volume(1, { accountId: idOf(1) }) }, false],
  ['a tenant without an id', { labels }, false],
  ['another account', { labels: { 'archipelago/account': 'bert' } }, false],
])("compares a catalog's tenant with an older backup for %s", async (_, header, isSame) => {
  const { begin, store, contents } = siteTarget();
  const owner = { accountId: idOf(2), access: [{ client: 'host', readOnly: false, snapshots: false }] };
  await store(1, 1, header);
  await begin(2, { accounts: anna(2), volumes: [volume(1, { labels, ...owner })] });
  expect((await contents()).volumes[0]!.description).toMatchObject(isSame ? owner : { accountId: null, access: [] });
});

it('counts the volumes that existed without any backup', async () => {
  const { run, store, contents } = siteTarget();
  await store(1, 1);
  await run(2, { otherIds: ['1', '2'] });
  expect((await contents()).uncoveredVolumes).toBe(1);
});

it('never chooses between clusters that have data', async () => {
  const { run, store, contents } = siteTarget();
  const v1 = await store(1, 1);
  await run(2, { clusterId: 'new' });
  expect(await contents()).toMatchObject({ backups: { v1 }, warnings: [expect.stringContaining('cluster new')] });
  const own = await store(3, 1, { clusterId: 'new' });
  await expect(contents()).rejects.toThrow('several clusters');
  expect((await contents({ cluster: 'c' })).backups).toEqual({ v1 });
  expect((await contents({ all: false })).backups).toEqual({ v1: own });
});

it.each([
  [1, ['anna'], 'anna'],
  [2, [], null],
])('gives older data to tenant %i of a name only if it is the same one', async (tenant, accounts, owner) => {
  const { begin, store, contents } = siteTarget();
  const older = await store(1, 0, { part: 'objects' });
  await store(1, 1, { labels, settings: volume(1, { accountId: idOf(1) }) });
  await begin(2, {
    accounts: anna(tenant),
    otherIds: ['1'],
    objects: { at: at(1), parts: [older], accounts: anna(1) },
  });
  const newer = await store(2, 0, { part: 'objects' });
  const { objects, volumes } = await contents();
  expect(objects).toEqual({ at: at(1), level: 0, parts: [newer, older], accounts: new Set(accounts) });
  expect(accountOf(volumes[0]!.description)).toBe(owner);
});

it('passes over a damaged catalog only with consent', async () => {
  const { run, store, damage, contents } = siteTarget();
  damage(await run(1, { volumes: [volume(1)] }));
  const v1 = await store(1, 1);
  await expect(contents()).rejects.toMatchObject({ code: 'corrupt' });
  expect(await contents({ acceptLoss: true })).toMatchObject({ backups: { v1 }, site: { view: { finishedAt: null } } });
});

it('passes over an unreadable manifest only if it cannot be the newest one, or with consent', async () => {
  const { files, run, contents } = siteTarget();
  await run(1);
  const key = `manifests/${await run(2)}`;
  files.files.set(key, Buffer.from('damaged'));
  files.modifiedAtMs.set(key, Date.parse(at(3)));
  await expect(contents()).rejects.toThrow('may be the newest');
  await expect(contents({ run: idOf(1) })).rejects.toThrow('record revocations');
  for (const request of [{ acceptLoss: true }, { run: idOf(1), all: false }])
    expect((await contents(request)).warnings).toHaveLength(1);
  await run(4);
  expect((await contents()).site?.view.id).toBe(idOf(4));
});

it('refuses invalid and newer catalogs, and ignores secrets in a plain target', async () => {
  const { context } = siteTarget();
  const read = async (fields: object) => {
    const content = Buffer.concat([Buffer.from(JSON.stringify({ version: 1, ...catalogOf(1), ...fields }))], 1024);
    return readCatalog(await backUp(context.target, content), context);
  };
  expect((await read({ secrets: { users: [], tokens: [], tokenSecret: null } })).secrets).toBeNull();
  await expect(read({ version: 2 })).rejects.toMatchObject({ code: 'unsupported-version' });
  for (const fields of [
    { version: null },
    { accounts: [{ name: '../x' }] },
    { clusterId: 'other' },
    { at: 'x'.repeat(2000) },
  ])
    await expect(read(fields)).rejects.toMatchObject({ code: 'corrupt' });
});

it('validates the scope of a restore', () => {
  expect(parseScope({ path: '/a/b/' })).toEqual({ kind: 'objects', account: 'a', bucket: { name: 'b' } });
  expect(parseScope({ path: '/a/b/c/d', newPath: '/a/b/e' })).toMatchObject({ object: { name: 'c/d', newName: 'e' } });
  for (const request of [
    {},
    { all: true, account: 'a' },
    { path: 'a/b' },
    { path: '/a//c' },
    { path: '/a/b', newPath: '/other/b' },
    { path: '/a/b/c', newPath: '/a/b' },
    { path: '/a/b', versionId: '1' },
    { account: 'a', labels: { a: 'b' } },
  ])
    expect(() => parseScope(request)).toThrow(expect.objectContaining({ code: 'invalid-argument' }));
});
