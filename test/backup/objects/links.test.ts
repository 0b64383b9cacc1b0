/** What a restore does to folder links, expiry times, and the links of an account that was reset. */
import { expect, it } from 'vitest';
import { parseGrants, type SharingChange } from '../../../src/objects/index.ts';
import { keyOf, type Site, twoSites } from './site.ts';

const bucket = { name: 'box' };
/** Changes only this path, as the gateway does in each step of a revocation. */
const ONE_PATH = { conditions: {}, isPartOfRevocation: true, allowsExposure: true } as const;
const change = (site: Site, name: string, sharing: SharingChange) =>
  site.call('changeSharing', { ...keyOf(`anna/box/${name}`), ...ONE_PATH, ...sharing });

async function linkedSites() {
  const { site, fresh } = await twoSites({ headers: { 'x-container-meta-temp-url-key': 'hush1' } }, true);
  await site.call('changeAccount', { account: 'anna', headers: { 'x-account-meta-temp-url-key': 'hush2' } });
  for (const name of ['dir', 'dir/file', 'dir/private/x']) await site.put(`anna/box/${name}`);
  await change(site, 'dir', { link: 'hush3.folder.4102444800000' });
  await change(site, 'dir/file', { link: 'hush4.4102444800000' });
  await change(site, 'dir/private', { grants: parseGrants('read=.none') });
  return { site, fresh, backup: await site.backUp() };
}

it('returns links with their kind and expiry, and lists them as unconfirmed', async () => {
  const { site, fresh, backup } = await linkedSites();
  expect((await fresh.restore(backup)).unconfirmedLinks?.first).toEqual(
    ['/anna/box/dir/file', '/anna/box/dir'].map((path) => ({ path, problem: expect.stringContaining('2100-01-01') })),
  );
  expect([await fresh.dump(), (await fresh.check()).problems]).toEqual([await site.dump(), []]);
  expect((await site.restore(backup)).unconfirmedLinks?.count).toBe(0);
});

it('omits the access that a deletion has ended, which the check of the index accepts', async () => {
  const { site, fresh } = await twoSites({ isVersioning: true }, false);
  await site.put('anna/box/dir/file');
  await change(site, 'dir/', { link: 'hush.folder', grants: parseGrants('read=anna:carl') });
  await site.delete('anna/box/dir/file');
  expect((await site.look('anna/box/dir/file')).container?.hasShares).toBe(true);
  expect((await site.check()).problems).toEqual([]);
  await fresh.restore(await site.backUp());
  expect((await fresh.look('anna/box/dir/file')).container).toMatchObject({ versioning: 'enabled' });
  expect((await fresh.look('anna/box/dir/file')).container?.hasShares).toBeUndefined();
});

it('does not undo a shortened expiry, even if the link has moved', async () => {
  const { site, backup } = await linkedSites();
  await change(site, 'dir/file', { link: 'new.1' });
  await change(site, 'dir', { link: '' });
  await change(site, 'moved', { link: 'hush3.folder.1' });
  await site.restore(backup);
  expect(JSON.stringify(await site.dump())).not.toContain('4102444800000');
});

it('opens nothing that a share had hidden from a folder link', async () => {
  const { site, fresh, backup } = await linkedSites();
  await fresh.restore(backup, { bucket, object: { name: 'dir' } });
  expect(await fresh.call('findLink', { token: 'hush3' })).toBeNull();
  await site.delete('anna/box/dir/private/x');
  await change(site, 'dir/private', { grants: [] });
  const { conflicts } = await site.restore(backup, { withAccess: false });
  expect(conflicts.first).toMatchObject([{ path: '/anna/box/dir/private/x' }]);
});

it('returns links and temporary URL keys only from a backup that is newer than the reset', async () => {
  const { fresh, backup } = await linkedSites();
  await fresh.call('markAccessReset', { account: 'anna' });
  const backupAtMs = (await fresh.look('anna/box/dir')).account!.accessResetAtMs!;
  expect((await fresh.restore(backup, { backupAtMs })).omitted).toMatchObject({ temporaryUrlKeys: 2, publicLinks: 2 });
  expect(JSON.stringify(await fresh.dump())).not.toContain('hush');
  expect((await fresh.restore(backup, { backupAtMs: backupAtMs + 1 })).unconfirmedLinks?.count).toBe(2);
});

it('keeps the revocations and expiry times in a later backup, also if the account is gone since', async () => {
  const { site, fresh, backup } = await linkedSites();
  await change(site, 'dir/file', { link: '' });
  await change(site, 'dir', { link: '' });
  await change(site, 'moved', { link: 'hush3.folder.4000000000000' });
  const later = await site.backUp();
  await fresh.createBucket('bert/other');
  const result = await fresh.restore(backup, { laterBackups: [await fresh.backUp(), later] });
  expect(result).toMatchObject({ omitted: { publicLinks: 1 }, unconfirmedLinks: { count: 1 }, lost: { count: 0 } });
  expect(await fresh.call('findLink', { token: 'hush4' })).toBeNull();
  expect(JSON.stringify(await fresh.dump())).toContain('hush3.folder.4000000000000');
});

it('does not give the link of a deleted folder to a new folder of that name', async () => {
  const { site, backup } = await linkedSites();
  for (const name of ['file', 'private/x']) await site.delete(`anna/box/dir/${name}`);
  await site.put('anna/box/dir/new');
  await site.restore(backup);
  expect(await site.call('findLink', { token: 'hush3' })).toBeNull();
});

it('does not give the share of a deleted folder to a new folder of that name', async () => {
  const { site } = await twoSites({}, false);
  await site.put('anna/box/dir/file');
  await change(site, 'dir/', { grants: parseGrants('read=anna:carl') });
  const backup = await site.backUp();
  await site.delete('anna/box/dir/file');
  await site.put('anna/box/dir/new');
  await site.restore(backup);
  expect((await site.look('anna/box/dir/new')).container?.hasShares).toBeUndefined();
  expect((await site.check()).problems).toEqual([]);
});
