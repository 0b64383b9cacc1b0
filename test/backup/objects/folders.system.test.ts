/** The listing of backed-up objects, and the restore of a folder. */
import { expect, it, vi } from 'vitest';
import type { ObjectListingRequest } from '../../../src/api/backups/backed-up-objects.ts';
import { listRows } from '../../../src/backup/objects/listing.ts';
import { StoredObjects } from '../../../src/backup/objects/stored-objects.ts';
import { parseScope } from '../../../src/backup/site/scope.ts';
import type { Target } from '../../../src/backup/target/target.ts';
import { parseGrants } from '../../../src/objects/index.ts';
import { longOnly } from '../../support/long-only.ts';
import { contextOf } from '../support.ts';
import { keyOf, type Site, twoSites } from './site.ts';

const NAMES = ['a', 'dir-x', 'dir/', 'dir/a', 'dir/sub/b', 'dir/ä', 'dir0', 'z/a'];

async function filledSites(isVersioning = false) {
  const sites = await twoSites(isVersioning ? { isVersioning } : {});
  for (const name of NAMES) await sites.site.put(`anna/box/${name}`, Buffer.from(name));
  return sites;
}

const folder = (from: string, to = from, recursive = true) => ({
  ...parseScope({ path: `/anna/${from}`, newPath: `/anna/${to}`, recursive }),
  undelete: true,
});

/** Returns `BUCKET/NAME` of the current objects, or of the shares. */
async function namesIn(site: Site, kind: 'o' | 'p' = 'o'): Promise<string[]> {
  const keys = Object.keys(await site.dump()).filter((key) => key.startsWith(kind));
  return keys.map((key) => key.split('\0').slice(1).join('/'));
}

async function listerOf(target: Target, { parts }: { parts: string[] }) {
  const stored = await StoredObjects.open(parts, contextOf(target));
  const page = (path: string, request: Partial<ObjectListingRequest> = {}) =>
    listRows(
      { path, recursive: false, folders: false, versions: false, acceptLoss: false, limit: 1000, ...request },
      new Set(['anna']),
      stored,
    );
  /** Also checks that the smallest pages add up to the same entries. */
  const names = async (path: string, request: Partial<ObjectListingRequest> = {}) => {
    const pages = [await page(path, { ...request, limit: 1 })];
    for (const { next: after } of pages)
      if (after !== null) pages.push(await page(path, { ...request, limit: 1, after }));
    const { entries } = await page(path, request);
    expect(pages.flatMap((each) => each.entries)).toEqual(entries);
    return entries.map(({ name }) => name);
  };
  return { page, names };
}

it('lists accounts, buckets, folders, objects and versions', async () => {
  const { site, target } = await filledSites(true);
  for (const path of ['anna/box2', 'bert/other']) await site.createBucket(path);
  await site.delete('anna/box/z/a');
  const { page, names } = await listerOf(target, await site.backUp());
  expect([await names('/'), await names('/anna'), await names('/anna/box2')]).toEqual([['anna'], ['box', 'box2'], []]);
  expect(await names('/anna/box')).toEqual(NAMES.slice(0, -1));
  expect(await names('/', { recursive: true, versions: true })).toEqual([...NAMES, 'z/a']);
  expect(await names('/anna/box/', { folders: true })).toEqual(['a', 'dir-x', 'dir/', 'dir0']);
  expect(await names('/anna/box/dir/', { folders: true })).toEqual(['dir/', 'dir/a', 'dir/sub/', 'dir/ä']);
  expect((await page('/anna/box/z', { versions: true })).entries).toMatchObject([
    { isLatest: true, isDeleteMarker: true },
    { path: '/anna/box/z/a', size: 3, isLatest: false, isDeleteMarker: false },
  ]);
  await expect(page('/anna/bo')).rejects.toMatchObject({ code: 'not-found' });
  await expect(page('anna')).rejects.toMatchObject({ code: 'invalid-argument' });
});

longOnly(it)('skips the sections within a folder, and never shows lost records as absent', async () => {
  const { site, fresh, target } = await filledSites();
  for (let number = 0; number < 24; number++) await site.put(`anna/box/dir/${number}`);
  const { parts } = await site.backUp({ partWeight: 512 });
  const { page } = await listerOf(target, { parts });
  const reads = vi.spyOn(target, 'read');
  expect((await page('/anna/box', { folders: true })).entries).toHaveLength(5);
  expect(reads.mock.calls.length).toBeLessThan(parts.length / 2);
  const broken = { parts: parts.toSpliced(parts.length >> 1, 1) };
  expect((await (await listerOf(target, broken)).page('/anna/box/dir/')).damaged.count).toBe(1);
  expect((await fresh.restore(broken, folder('box/dir'))).lost.count).toBeGreaterThan(0);
});

it.each([
  ['box/dir/', 'box/dir/', ['box/dir/', 'box/dir/a', 'box/dir/sub/b', 'box/dir/ä']],
  ['box/dir', 'box/dir/old', ['box/dir/old/', 'box/dir/old/a', 'box/dir/old/sub/b', 'box/dir/old/ä']],
  ['box/dir', 'new', ['new/a', 'new/sub/b', 'new/ä']],
  ['box', 'box/old/', NAMES.map((name) => `box/old/${name}`)],
])('restores the folder %s as %s, once', async (from, to, names) => {
  const { site, fresh } = await filledSites();
  const backup = await site.backUp();
  for (const objects of [names.length, 0])
    expect(await fresh.restore(backup, folder(from, to))).toMatchObject({
      restored: { objects },
      conflicts: { count: 0 },
    });
  expect(await namesIn(fresh)).toEqual(names);
  expect(String(await fresh.get(`anna/${names.find((name) => name.endsWith('sub/b'))}`))).toBe('dir/sub/b');
});

it('does not take a folder for an object, nor an object for a folder', async () => {
  const { site, fresh } = await filledSites();
  await site.put('anna/box/z', Buffer.alloc(0), { contentType: 'application/directory' });
  await site.put('anna/box/dir');
  const backup = await site.backUp();
  for (const path of ['box/dir/', 'box/dir/sub', 'box/z'])
    await expect(fresh.restore(backup, folder(path, path, false))).rejects.toThrow('is a folder');
  await expect(fresh.restore(backup, folder('box/a'))).rejects.toMatchObject({ code: 'not-found' });
  await fresh.restore(backup, folder('box/dir', 'box/dir', false));
  await fresh.restore(backup, folder('box/z/', 'box/y/'));
  expect(await namesIn(fresh)).toEqual(['box/dir', 'box/y', 'box/y/a']);
});

it('undeletes the objects of a folder, and keeps renamed ones out of the history of others', async () => {
  const { site } = await filledSites(true);
  await site.put('anna/box/dir/a');
  await site.delete('anna/box/dir/sub/b');
  const backup = await site.backUp();
  await site.delete('anna/box/dir/ä');
  const changed = { first: [{ problem: expect.stringContaining('stay deleted') }] };
  expect(await site.restore(backup, folder('box/dir'))).toMatchObject({ restored: { objects: 1 }, changed });
  await site.put('anna/box/new/a');
  const { restored, conflicts } = await site.restore(backup, folder('box/dir', 'box/new'));
  expect([restored, conflicts.first]).toMatchObject([{ objects: 2, versions: 2 }, [{ path: '/anna/box/new/a' }]]);
});

it('refuses the new names that escape a Deny or are too long, and gives the bucket no policy', async () => {
  const { site, fresh } = await filledSites();
  const Statement = { Effect: 'Deny', Principal: '*', Action: 's3:GetObject', Resource: 'arn:aws:s3:::box/dir/a' };
  const policy = { account: 'anna', container: 'box', kind: 'policy' } as const;
  await site.call('changeConfiguration', { ...policy, text: JSON.stringify({ Statement }) });
  const backup = await site.backUp();
  const { restored, conflicts } = await site.restore(backup, folder('box/dir', `box/${'x'.repeat(1021)}`));
  expect([restored.objects, ...conflicts.first.map(({ path }) => path)]).toEqual([
    2,
    '/anna/box/dir/a',
    '/anna/box/dir/sub/b',
  ]);
  await fresh.createBucket('anna/box');
  expect((await fresh.restore(backup, folder('box/dir'))).conflicts.count).toBe(1);
  expect(await fresh.call('configuration', policy)).toBeNull();
});

it('restores only the shares within the folder, and under a new name only those of objects', async () => {
  const { site, fresh } = await filledSites();
  for (const name of ['dir/', 'dir/a', 'z/'])
    await site.call('changeSharing', {
      ...keyOf(`anna/box/${name}`),
      conditions: {},
      grants: parseGrants('read=bert'),
    });
  const backup = await site.backUp();
  for (const to of ['box/dir', 'box/new']) await fresh.restore(backup, folder('box/dir', to));
  expect(await namesIn(fresh, 'p')).toEqual(['box/dir/', 'box/dir/a', 'box/new/a']);
});

it('restores the segments of the large objects in a folder, and copies none into another folder', async () => {
  const { site, fresh } = await filledSites();
  for (const [name, segments] of Object.entries({ inner: 'box/dir/sub/', outer: 'box/z/' }))
    await site.put(`anna/box/dir/${name}`, Buffer.alloc(0), { headers: { 'x-object-manifest': segments } });
  const backup = await site.backUp();
  const result = await fresh.restore(backup, folder('box/dir'));
  expect(result).toMatchObject({ restored: { objects: 7 }, present: { objects: 0 } });
  expect(await namesIn(fresh)).toContain('box/z/a');
  const added = { problem: expect.stringMatching(/added after/) };
  expect(result.changed.first).toMatchObject([added]);

  for (const to of ['box/old', 'other/old']) {
    const { conflicts } = await site.restore(backup, folder('box/dir', to));
    expect(conflicts.first.map(({ path }) => path)).toEqual([`/anna/${to}/inner`, `/anna/${to}/outer`]);
    expect(await namesIn(site)).toContain(`${to}/a`);
    expect(await namesIn(site)).not.toContain(`${to}/outer`);
  }
  await site.put('anna/box/dir/outer');
  const alone = await site.restore(backup, folder('box/dir/outer', 'box/copy', false));
  expect(alone.changed.first).toMatchObject([added]);
});
