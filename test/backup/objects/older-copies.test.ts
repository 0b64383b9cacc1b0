/** A second restore of an account, after the source has changed it. */
import { expect, it } from 'vitest';
import { parseGrants } from '../../../src/objects/index.ts';
import { keyOf, type Site, twoSites } from './site.ts';

const BOX = { account: 'anna', container: 'box' };
const pathsOf = ({ first }: { first: { path: string }[] }) => first.map(({ path }) => path);

function restore(
  site: Site,
  backup: Awaited<ReturnType<Site['backUp']>>,
  isOutdated: boolean,
  replacesOlder = false,
  dryRun = false,
) {
  const accounts = isOutdated ? ['anna'] : [];
  const copies = { clusterId: 'source', comparedAccounts: accounts, outdatedAccounts: accounts, replacesOlder };
  return site.restore(backup, { copies, dryRun });
}

const tag = (site: Site, name: string) =>
  site.call('changeAttributes', { ...BOX, name, change: { tags: [{ key: 'k', value: 'v' }] } });

async function restoredOnce(names: string[], prepare?: (site: Site) => Promise<unknown>, box = {}) {
  const { site, fresh } = await twoSites(box);
  for (const name of names) await site.put(`anna/box/${name}`);
  await prepare?.(site);
  await restore(fresh, await site.backUp(), false);
  site.cluster.clock.advance(10_000);
  const backUp = () => {
    site.cluster.clock.advance(10_000);
    return site.backUp();
  };
  return { site, fresh, backUp };
}

it.each([false, true])('reports older copies, and replaces them on request (versioning: %s)', async (isVersioning) => {
  const prepare = async (site: Site) => {
    await tag(site, 'same');
    await site.createBucket('anna/gone');
    await site.put('anna/gone/file');
  };
  const names = ['deleted', 'overwritten', 'same', 'tagged'];
  const { site, fresh, backUp } = await restoredOnce(names, prepare, { isVersioning });
  await site.delete('anna/box/deleted');
  await site.put('anna/box/overwritten');
  await tag(site, 'tagged');
  await site.delete('anna/gone/file');
  await site.call('removeContainer', keyOf('anna/gone'));
  const backup = await backUp();
  const before = await fresh.dump();
  const refused = await restore(fresh, backup, true);
  expect(pathsOf(refused.conflicts)).toEqual(
    ['box/deleted', 'box/overwritten', 'box/tagged', 'gone/file'].map((path) => `/anna/${path}`),
  );
  expect(refused.present.objects).toBe(1);
  expect((await restore(fresh, backup, true, true, true)).conflicts.count).toBe(0);
  expect(await fresh.get('anna/box/deleted')).not.toBeNull();
  expect(Object.keys(await fresh.dump())).toEqual(Object.keys(before));

  expect(await restore(fresh, backup, true, true)).toMatchObject({ conflicts: { count: 0 }, present: { objects: 1 } });
  expect(await fresh.dump()).toEqual(await site.dump());
  expect(await restore(fresh, backup, true)).toMatchObject({ conflicts: { count: 0 }, restored: { objects: 0 } });
});

it('never removes what was written, changed or locked here', async () => {
  const { site, fresh, backUp } = await restoredOnce(
    ['locked', 'overwritten', 'tagged'],
    async (site) => {
      await site.call('changeAttributes', { ...BOX, name: 'locked', change: { hasLegalHold: true } });
    },
    { isVersioning: true, lock: {} },
  );
  const written = [await fresh.put('anna/box/own'), await fresh.put('anna/box/overwritten')];
  await tag(fresh, 'tagged');
  for (const name of ['locked', 'overwritten', 'tagged']) await site.delete(`anna/box/${name}`);
  const result = await restore(fresh, await backUp(), true, true);
  expect([await fresh.get('anna/box/own'), await fresh.get('anna/box/overwritten')]).toEqual(written);
  for (const name of ['locked', 'tagged']) expect(await fresh.get(`anna/box/${name}`)).not.toBeNull();
  expect(pathsOf(result.conflicts)).toEqual(expect.arrayContaining(['/anna/box/locked', '/anna/box/tagged']));
  expect(pathsOf(result.changed)).toContain('/anna/box/own');
});

it('removes nothing that is newer than the backup', async () => {
  const { site, fresh } = await twoSites();
  const old = await site.backUp();
  await site.put('anna/box/later');
  await restore(fresh, await site.backUp(), false);
  expect((await restore(fresh, old, true, true)).changed.count).toBe(0);
  expect(await fresh.get('anna/box/later')).not.toBeNull();
});

it('reports the grants that the source has revoked, and revokes them on request', async () => {
  const Statement = [{ Effect: 'Allow', Principal: '*', Action: ['s3:GetObject'], Resource: ['arn:aws:s3:::box/*'] }];
  const setAccess = async (site: Site, isOpen: boolean) => {
    await site.call('changeAccount', {
      account: 'anna',
      headers: { 'x-account-meta-temp-url-key': isOpen ? 'key' : 'new' },
    });
    await site.createBucket('anna/box', { headers: { 'x-container-read': isOpen ? '.r:*' : '' } });
    await site.call('changeConfiguration', {
      ...BOX,
      kind: 'policy',
      text: isOpen ? JSON.stringify({ Statement }) : null,
    });
    const sharing = {
      grants: parseGrants(isOpen ? 'read=bert,anna:carl' : 'read=anna:carl'),
      link: isOpen ? 'a'.repeat(32) : '',
    };
    await site.call('changeSharing', { ...BOX, name: 'file', conditions: {}, ...sharing });
  };
  const { site, fresh, backUp } = await restoredOnce(['file'], (site) => setAccess(site, true));
  await setAccess(site, false);
  const backup = await backUp();
  expect(pathsOf((await restore(fresh, backup, true)).conflicts)).toEqual([
    '/anna',
    '/anna/box',
    '/anna/box',
    '/anna/box/file',
  ]);
  expect((await restore(fresh, backup, true, true)).conflicts.count).toBe(0);
  const { account, container, sharing } = await fresh.call('lookShared', { ...BOX, name: 'file', reader: null });
  expect([account!.headers, container!.headers, container!.configurations?.policy]).toEqual([
    { 'x-account-meta-temp-url-key': 'new' },
    {},
    undefined,
  ]);
  expect(sharing).toMatchObject({ link: '', share: { grants: [{ text: 'anna:carl' }] } });
  expect((await restore(fresh, backup, true)).conflicts.count).toBe(0);
});
