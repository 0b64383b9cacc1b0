/** A second restore of an account, after the source has changed it. */
import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { ObjectRestoreRequest } from '../../../src/backup/objects/requests.ts';
import { parseGrants } from '../../../src/objects/index.ts';
import { keyOf, type Site, twoSites } from './site.ts';

const LARGE_BYTES = 600_000;
const BOX = { account: 'anna', container: 'box' };
const pathsOf = ({ first }: { first: { path: string }[] }) => first.map(({ path }) => path);

/** The time of the backup from which each site was restored first. */
const copyTimesMs = new WeakMap<Site, number>();

function restore(
  site: Site,
  backup: Awaited<ReturnType<Site['backUp']>>,
  isOutdated: boolean,
  replacesOlder = false,
  dryRun = false,
  request: Partial<ObjectRestoreRequest> = {},
) {
  const accounts = isOutdated ? ['anna'] : [];
  if (!isOutdated) copyTimesMs.set(site, backup.backupAtMs);
  const copies = {
    ...{ clusterId: 'source', comparedAccounts: accounts, outdatedAccounts: accounts, replacesOlder },
    copyTimesMs: accounts.map((account) => [account, copyTimesMs.get(site)!] as const),
  };
  return site.restore(backup, { copies, dryRun, findMissing: async () => [], ...request });
}

const tag = (site: Site, name: string) =>
  site.call('changeAttributes', { ...BOX, name, change: { tags: [{ key: 'k', value: 'v' }] } });

async function restoredOnce(names: string[], prepare?: (site: Site) => Promise<unknown>, box = {}) {
  const { site, fresh, files, chunks } = await twoSites(box);
  for (const name of names) await site.put(`anna/box/${name}`);
  await prepare?.(site);
  await restore(fresh, await site.backUp(), false);
  site.cluster.clock.advance(10_000);
  const backUp = () => {
    site.cluster.clock.advance(10_000);
    return site.backUp();
  };
  const earlier = new Set(chunks());
  /** Deletes the chunks of the data that has been backed up since, whose records are in the manifests. */
  const loseNewData = () => {
    for (const key of chunks()) if (!earlier.has(key) && files.get(key)!.length > LARGE_BYTES / 2) files.delete(key);
  };
  return { site, fresh, backUp, loseNewData };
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

it.each([false, true])(
  'keeps the copies that no backup has, unless their loss is accepted (%s)',
  async (isVersioning) => {
    const { site, fresh, backUp } = await restoredOnce(['deleted', 'overwritten', 'tagged'], undefined, {
      isVersioning,
    });
    const paths = ['deleted', 'overwritten'].map((name) => `anna/box/${name}`);
    const read = () => Promise.all(paths.map((path) => fresh.get(path)));
    const older = await read();
    for (const path of paths) {
      const { version } = (await site.look(path)).object!;
      await (isVersioning
        ? site.call('removeVersion', { ...keyOf(path), version: version!, conditions: {} })
        : site.delete(path));
    }
    const newer = await site.put('anna/box/overwritten');
    await tag(site, 'tagged');
    const backup = await backUp();
    const findMissing = async (names: readonly unknown[]) => [...names.keys()];
    for (const dryRun of [true, false]) {
      const { conflicts } = await restore(fresh, backup, true, true, dryRun, { findMissing });
      const problem = expect.stringContaining('--i-accept-loss');
      expect(conflicts.first).toMatchObject(paths.map((path) => ({ path: `/${path}`, problem })));
      expect(await read()).toEqual(older);
    }
    const plan = await restore(fresh, backup, true, true, true, { findMissing, acceptLoss: true });
    expect(JSON.stringify(plan.changed)).toMatch(/would be deleted; its older data is given up/);
    const { conflicts, changed } = await restore(fresh, backup, true, true, false, { findMissing, acceptLoss: true });
    expect([conflicts.count, JSON.stringify(changed)]).toEqual([0, expect.stringContaining('is given up')]);
    expect(await read()).toEqual([null, newer]);
  },
);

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
  for (const name of ['overwritten', 'tagged']) await site.delete(`anna/box/${name}`);
  await tag(site, 'locked');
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

it.each(['closed', 'created again'])('gives no new object to the readers of a bucket that was %s', async (change) => {
  const setReaders = (site: Site, value: string) =>
    site.createBucket('anna/open', { headers: { 'x-container-read': value } });
  const { site, fresh, backUp } = await restoredOnce([], (site) => setReaders(site, '.r:*'));
  if (change === 'created again') await site.call('removeContainer', keyOf('anna/open'));
  await setReaders(site, '');
  await site.put('anna/open/payroll');
  const backup = await backUp();
  expect(pathsOf((await restore(fresh, backup, true)).conflicts)).toEqual(['/anna/open', '/anna/open/payroll']);
  expect(await fresh.get('anna/open/payroll')).toBeNull();
  expect((await restore(fresh, backup, true, true)).conflicts.count).toBe(0);
  const { container, object } = await fresh.look('anna/open/payroll');
  expect([container!.headers, object !== null]).toEqual([{}, true]);
});

it('turns on the versioning that the source has got since', async () => {
  const { site, fresh, backUp } = await restoredOnce(['file']);
  await site.createBucket('anna/box', { isVersioning: true });
  await site.put('anna/box/file');
  const result = await restore(fresh, await backUp(), true, true);
  expect(result).toMatchObject({ conflicts: { count: 0 }, restored: { objects: 1 }, present: { versions: 1 } });
  expect(await fresh.get('anna/box/file')).toEqual(await site.get('anna/box/file'));
});

const setPublic = (site: Site, name: string, isPublic: true | null) =>
  site.call('changeAttributes', { ...BOX, name, change: { isPublic } });
const isPublic = async (site: Site, name: string) =>
  (await site.look(`anna/box/${name}`)).object!.attributes?.isPublic === true;

it.each([false, true])('has the older or the newer object at each step (versioning: %s)', async (isVersioning) => {
  const { site, fresh, backUp } = await restoredOnce(['file'], undefined, { isVersioning });
  const contents = [await fresh.get('anna/box/file')];
  await site.put('anna/box/file');
  contents.push(await site.put('anna/box/file'));
  const backup = await backUp();
  const seen = new Set<number>();
  fresh.before = async () => {
    const content = await fresh.get('anna/box/file');
    seen.add(contents.findIndex((each) => content?.equals(each!)));
  };
  expect((await restore(fresh, backup, true, true)).conflicts.count).toBe(0);
  expect([...seen]).toEqual([0, 1]);
  expect(await fresh.dump()).toEqual(await site.dump());
});

it.each([false, true])('keeps an older copy whose successor is lost (versioning: %s)', async (isVersioning) => {
  const { site, fresh, backUp, loseNewData } = await restoredOnce(['file'], undefined, { isVersioning });
  const older = await fresh.get('anna/box/file');
  const { version } = (await site.look('anna/box/file')).object!;
  await site.put('anna/box/file');
  await site.put('anna/box/file', randomBytes(LARGE_BYTES));
  await site.call('removeVersion', { ...BOX, name: 'file', version: version!, conditions: {} });
  const backup = await backUp();
  loseNewData();
  expect(pathsOf((await restore(fresh, backup, true, true)).lost)).toEqual(['/anna/box/file']);
  expect(await fresh.get('anna/box/file')).toEqual(older);
});

it('keeps the copy of a deleted object while another one is lost', async () => {
  const { site, fresh, backUp, loseNewData } = await restoredOnce(['draft']);
  await site.delete('anna/box/draft');
  await site.put('anna/box/final', randomBytes(LARGE_BYTES));
  const backup = await backUp();
  loseNewData();
  const { lost, conflicts } = await restore(fresh, backup, true, true);
  expect([pathsOf(lost), pathsOf(conflicts)]).toEqual([['/anna/box/final'], ['/anna/box/draft']]);
  expect(await fresh.get('anna/box/draft')).not.toBeNull();
});

it('follows the deletion of versions and of delete markers', async () => {
  const prepare = async (site: Site) => {
    await site.put('anna/box/reverted');
    await site.delete('anna/box/undeleted');
  };
  const { site, fresh, backUp } = await restoredOnce(['reverted', 'undeleted'], prepare, { isVersioning: true });
  const { version } = (await site.look('anna/box/reverted')).object!;
  for (const [name, number] of [
    ['reverted', version!],
    ['undeleted', version! + 1],
  ] as const)
    expect(await site.call('removeVersion', { ...BOX, name, version: number, conditions: {} })).toHaveProperty(
      'current',
    );
  const backup = await backUp();
  expect((await restore(fresh, backup, true)).conflicts.count).toBe(2);
  expect(await restore(fresh, backup, true, true)).toMatchObject({ conflicts: { count: 0 }, changed: { count: 0 } });
  expect(await fresh.dump()).toEqual(await site.dump());
});

it('replaces an older copy that was deleted here', async () => {
  const { site, fresh, backUp } = await restoredOnce(['file'], undefined, { isVersioning: true });
  for (const name of ['other', 'other', 'file']) await fresh.delete(`anna/box/${name}`);
  const newer = await site.put('anna/box/file');
  await restore(fresh, await backUp(), true, true);
  expect(await fresh.get('anna/box/file')).toEqual(newer);
});

it.each([
  ['restoreVersions', 'overwritten'],
  ['removeVersion', 'deleted'],
])('keeps a copy that is changed just before %s', async (step, name) => {
  const { site, fresh, backUp } = await restoredOnce([name]);
  const older = await fresh.get(`anna/box/${name}`);
  await (name === 'deleted' ? site.delete(`anna/box/${name}`) : site.put(`anna/box/${name}`));
  const backup = await backUp();
  fresh.before = (called) => called === step && tag(fresh, name);
  expect(pathsOf((await restore(fresh, backup, true, true)).conflicts)).toEqual([`/anna/box/${name}`]);
  expect(await fresh.get(`anna/box/${name}`)).toEqual(older);
});

describe.each(['static', 'dynamic'])('a %s large object', (kind) => {
  async function upload(site: Site, segment: string, bytes = 100) {
    await site.createBucket('anna/segments');
    await site.put(`anna/segments/${segment}`, randomBytes(bytes));
    const manifest = Buffer.from(kind === 'static' ? JSON.stringify([{ name: `/segments/${segment}` }]) : '');
    const headers = { 'x-object-manifest': `segments/${segment}` };
    await site.put(
      'anna/box/large',
      manifest,
      kind === 'static' ? { slo: { size: bytes, etag: segment } } : { headers },
    );
  }
  async function overwritten(bytes?: number) {
    const sites = await restoredOnce([], (site) => upload(site, 'old'));
    await upload(sites.site, 'new', bytes);
    await sites.site.delete('anna/segments/old');
    return { ...sites, backup: await sites.backUp() };
  }
  /** Returns the segment that the manifest names, if it exists. */
  async function segmentOf(site: Site) {
    const { slo, headers } = (await site.look('anna/box/large')).object!;
    const name = slo?.etag ?? headers['x-object-manifest']!.split('/')[1];
    return (await site.get(`anna/segments/${name}`)) && name;
  }

  it('has its segments at each step', async () => {
    const { site, fresh, backup } = await overwritten();
    const seen = new Set<unknown>();
    fresh.before = async () => seen.add(await segmentOf(fresh));
    expect((await restore(fresh, backup, true, true)).conflicts.count).toBe(0);
    expect([...seen]).toEqual(['old', 'new']);
    expect(await fresh.get('anna/segments/old')).toBeNull();
    expect(await fresh.get('anna/segments/new')).toEqual(await site.get('anna/segments/new'));
  });

  it.each(['was changed here', 'has lost its new segment'])('keeps its old segment if it %s', async (cause) => {
    const { fresh, backup, loseNewData } = await overwritten(LARGE_BYTES);
    if (cause === 'was changed here') await tag(fresh, 'large');
    else loseNewData();
    expect(pathsOf((await restore(fresh, backup, true, true)).conflicts)).toContain('/anna/segments/old');
    expect(await segmentOf(fresh)).toBe('old');
  });
});

it('counts a change of the public ACL as a write, unless the source has made it', async () => {
  const names = ['closed', 'opened', 'theirs'];
  const { site, fresh, backUp } = await restoredOnce(names, (site) => setPublic(site, 'closed', true));
  await setPublic(site, 'theirs', true);
  await restore(fresh, await backUp(), true, true);
  expect(await isPublic(fresh, 'theirs')).toBe(true);
  await setPublic(fresh, 'closed', null);
  await setPublic(fresh, 'opened', true);
  site.cluster.clock.advance(60_000);
  const newer = await site.put('anna/box/theirs');
  const { changed } = await restore(fresh, await backUp(), true, true);
  expect([await isPublic(fresh, 'closed'), await isPublic(fresh, 'opened')]).toEqual([false, true]);
  expect(pathsOf(changed)).toEqual(expect.arrayContaining(['/anna/box', '/anna/box/opened']));
  expect(await fresh.get('anna/box/theirs')).toEqual(newer);
});

const share = (site: Site, name: string, grants: string) =>
  site.call('changeSharing', { ...BOX, name, conditions: {}, grants: parseGrants(grants) });
const setReaders = (site: Site, readers: string) =>
  site.createBucket('anna/box', { headers: { 'x-container-read': readers } });
function setPolicy(site: Site, ...statements: [effect: string, prefix: string][]) {
  const Statement = statements.map(([Effect, prefix]) => ({
    ...{ Effect, Principal: '*', Action: ['s3:GetObject'] },
    Resource: [`arn:aws:s3:::box/${prefix}*`],
  }));
  return site.call('changeConfiguration', { ...BOX, kind: 'policy', text: JSON.stringify({ Statement }) });
}
async function accessTo(site: Site, name: string) {
  const { container, sharing } = await site.call('lookShared', { ...BOX, name, reader: null });
  const grantees = sharing?.share?.grants.filter(({ text }) => text.includes('anna')).map(({ text }) => text);
  return { readers: container!.headers['x-container-read'], policy: container!.configurations?.policy, grantees };
}

it('never widens access that was reduced here, and names the grants that it removes', async () => {
  const { site, fresh, backUp } = await restoredOnce(['dir/secret'], async (site) => {
    await setReaders(site, 'bert');
    await setPolicy(site, ['Allow', '']);
    await share(site, 'dir/', 'read=anna:carl');
  });
  await setReaders(fresh, '');
  await setPolicy(fresh, ['Allow', ''], ['Deny', 'dir/']);
  await share(fresh, 'dir/secret', 'read=anna:dora');
  const before = await accessTo(fresh, 'dir/secret');
  await site.put('anna/box/dir/secret');
  site.cluster.clock.advance(60_000);
  const backup = await backUp();
  const { conflicts, changed } = await restore(fresh, backup, true, true);
  expect(JSON.stringify(conflicts)).toContain('its policy was changed in this cluster');
  expect(JSON.stringify(changed)).toContain('read=anna:dora');
  await restore(fresh, backup, true, true);
  expect(await accessTo(fresh, 'dir/secret')).toEqual({ ...before, grantees: [] });
});

it("does not take the source's revocations for those of this cluster", async () => {
  const setAccess = async (site: Site, user: string) => {
    await setReaders(site, `anna:${user}`);
    await setPolicy(site, ['Allow', user]);
    await share(site, 'file', `read=anna:${user}`);
  };
  const { site, fresh, backUp } = await restoredOnce(['file'], (site) => setAccess(site, 'carl'));
  for (const user of ['dora', 'emil']) {
    await setAccess(site, user);
    expect((await restore(fresh, await backUp(), true, true)).conflicts.count).toBe(0);
    expect(await accessTo(fresh, 'file')).toEqual(await accessTo(site, 'file'));
  }
});
