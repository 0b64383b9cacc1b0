/** What a backup of objects reads and sends, and how it handles concurrent changes and damage. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { readManifest } from '../../../src/backup/manifest.ts';
import { planPacks } from '../../../src/backup/objects/packing.ts';
import { FIRST_DATA_INDEX } from '../../../src/backup/objects/parts.ts';
import { isValidRow } from '../../../src/backup/objects/rows.ts';
import { onlyVersion } from '../../../src/backup/objects/selection.ts';
import { ArchipelagoError, collect } from '../../../src/base/index.ts';
import { KINDS } from '../../../src/objects/repair/records.ts';
import { keyOf, MIB, twoSites } from './site.ts';

const SMALL_PARTS = { partWeight: 2048 };

async function loseChunk({ target, files, chunks }: Awaited<ReturnType<typeof twoSites>>, id: string, index: number) {
  const hash = (await readManifest(target, id))!.table.get(index)!;
  files.delete(chunks().find((key) => key.includes(hash))!);
}

it('documents for each kind of index record whether a backup has it', () => {
  const lines = readFileSync('docs/reference/backup-format.md', 'utf8').split('\n');
  const cells = lines
    .filter((line) => /^\| (Stored|Rebuilt|Left out) /.test(line))
    .map((line) => line.split(' | ')[1]!);
  const titles = Object.values(KINDS).map(({ title }) => title);
  expect(cells.flatMap((cell) => cell.split(', ')).sort()).toEqual(titles.sort());
});

it('packs small objects, and then reads and sends only what has changed', async () => {
  const { site, fresh, chunks } = await twoSites();
  await site.fill(500, 3000);
  const first = await site.backUp();
  const stored = chunks().length;
  expect(stored).toBeLessThan(12);
  const second = await site.backUp({ previous: first.parts });
  expect([second.readBytes, chunks().length]).toEqual([0, stored]);
  expect(second.transferredBytes).toBeLessThan(first.transferredBytes / 100);
  await site.put('anna/box/0000-new');
  const third = await site.backUp({ previous: second.parts });
  expect([third.readBytes, chunks().length]).toEqual([100, stored + 2]);
  await fresh.restore(third);
  expect(await fresh.dump()).toEqual(await site.dump());
});

it('does not read a large object again that has moved to another part', async () => {
  const { site } = await twoSites();
  await site.fill(20, 10);
  await site.put('anna/box/z', randomBytes(MIB));
  const first = await site.backUp(SMALL_PARTS);
  expect(first.parts.length).toBeGreaterThan(2);
  await site.copy('anna/box/z', 'anna/box/0');
  expect((await site.backUp({ ...SMALL_PARTS, previous: first.parts })).readBytes).toBeLessThan(1000);
});

it('replaces a sparse pack once, but keeps it for an object that the cluster has lost', async () => {
  const { site, fresh } = await twoSites();
  const paths = await site.fill(10, 1000);
  const first = await site.backUp();
  for (const path of paths.slice(3)) await site.delete(path);
  const content = await site.get(paths[0]!);
  await site.loseBlock(paths[0]!);
  const second = await site.backUp({ previous: first.parts });
  expect(second).toMatchObject({ readBytes: 2000, damaged: { count: 0 } });
  expect((await site.backUp({ previous: second.parts })).readBytes).toBe(0);
  await fresh.restore(second);
  expect(await fresh.get(paths[0]!)).toEqual(content);
});

it('merges many short packs, but only in a run that has new pieces', () => {
  const pieces = Array.from({ length: 17 }, (_, number) => ({ length: 10, number }));
  const locationOf = ({ number }: { number: number }) =>
    number ? { pack: `${number}`, offset: 0, packBytes: 10 } : undefined;
  expect(planPacks(pieces.slice(1), locationOf, () => true)).toEqual([]);
  expect(planPacks(pieces, locationOf, () => true)).toEqual([pieces]);
});

it.each([
  ['directory', 0, 0],
  ['section', 1, 1],
  ['pack', FIRST_DATA_INDEX, 5],
  ['chunk of a large object', FIRST_DATA_INDEX + 1, 1],
])('reports a lost %s, and the next run repairs the old backup', async (_, index, lost) => {
  const sites = await twoSites();
  const { site, fresh } = sites;
  await site.fill(5, 1000);
  await site.put('anna/box/large', randomBytes(MIB));
  const first = await site.backUp();
  await loseChunk(sites, first.parts[0]!, index);
  expect((await fresh.restore(first)).lost.count).toBe(lost);
  await site.backUp({ previous: first.parts });
  expect((await fresh.restore(first)).lost.count).toBe(0);
  expect(await fresh.dump()).toEqual(await site.dump());
});

it('does not rely on a section that it has found damaged', async () => {
  const { site, fresh, target, files, chunks } = await twoSites();
  await site.fill(5, 1000);
  const { parts } = await site.backUp();
  const hash = (await readManifest(target, parts[0]!))!.table.get(1)!;
  files.get(chunks().find((key) => key.includes(hash))!)!.write('damage', 100);
  await fresh.restore(await site.backUp({ previous: parts }));
  expect(await fresh.dump()).toEqual(await site.dump());
});

it('does not take a target that has disappeared for a loss', async () => {
  const { site, fresh, files } = await twoSites();
  await site.put('anna/box/a');
  fresh.before = (name) => name === 'plan' && files.clear();
  await expect(fresh.restore(await site.backUp(), { acceptLoss: true })).rejects.toThrow('memory');
});

it('writes a part again if a prune removes an inherited pack meanwhile', async () => {
  const { site, fresh, files, chunks } = await twoSites();
  await site.fill(5, 1000);
  const first = await site.backUp();
  const pruned = [...chunks(), `manifests/${first.parts[0]}`];
  await site.put('anna/box/new');
  site.before = (name) => name === 'read' && pruned.map((key) => files.delete(key));
  await fresh.restore(await site.backUp({ previous: first.parts }));
  expect(await fresh.dump()).toEqual(await site.dump());
});

it('follows objects that are replaced or deleted and collected after the scan, and reports a damaged one', async () => {
  const { site, fresh } = await twoSites();
  const [replaced, deleted, damaged, intact] = (await site.fill(4, 1000)) as [string, string, string, string];
  site.before = async (name) => {
    if (name !== 'read') return;
    site.before = () => undefined;
    for (const path of [replaced, deleted, damaged]) await site.loseBlock(path);
    await Promise.all([site.put(replaced), site.delete(deleted)]);
  };
  const backup = await site.backUp();
  const problems = { count: 1, first: [{ path: `/${damaged}`, problem: expect.stringContaining('is missing') }] };
  expect(backup.damaged).toEqual(problems);
  expect(await fresh.restore(backup)).toMatchObject({ restored: { objects: 2 }, lost: problems });
  for (const path of [replaced, deleted, intact]) expect(await fresh.get(path)).toEqual(await site.get(path));
});

it('finds a version that becomes current between the scans', async () => {
  const { site, fresh } = await twoSites({ isVersioning: true });
  const content = await site.put('anna/box/a');
  const { version } = (await site.delete('anna/box/a')) as { version: number };
  site.before = (name, request) =>
    name === 'scanEntries' &&
    atob((request as { from: string }).from).startsWith('v') &&
    site.call('removeVersion', { ...keyOf('anna/box/a'), version, conditions: {} });
  await fresh.restore(await site.backUp());
  expect(await fresh.get('anna/box/a')).toEqual(content);
});

it('does not store the objects of a new bucket under the settings of a deleted one', async () => {
  const { site } = await twoSites({ headers: { 'x-container-read': '.r:*' } });
  site.before = async (name, request) => {
    if (name !== 'scanEntries' || !atob((request as { from: string }).from).startsWith('o')) return;
    await site.call('removeContainer', keyOf('anna/box'));
    await site.createBucket('anna/box');
    await site.put('anna/box/private');
  };
  expect((await site.backUp()).objects).toBe(0);
});

it('keeps the order of versions across pages and parts', async () => {
  const { site, fresh } = await twoSites({ isVersioning: true });
  const headers = { 'x-object-meta-long': 'x'.repeat(4000) };
  for (let count = 0; count < 150; count++)
    await site.put(`anna/box/${count < 70 ? 'ä' : count % 40}`, undefined, { headers });
  await fresh.restore(await site.backUp({ partWeight: 64 << 10 }));
  expect(await fresh.dump()).toEqual(await site.dump());
});

it('reports a name in whose versions a run was cut short', async () => {
  const { site, fresh } = await twoSites({ isVersioning: true });
  for (let count = 0; count < 30; count++) await site.put('anna/box/a');
  const first = await site.backUp();
  const { parts } = await site.backUp(SMALL_PARTS);
  const { lost } = await fresh.restore({ parts: [...parts.slice(0, -1), ...first.parts] });
  expect(lost.first).toContainEqual({ path: '/anna/box/a', problem: expect.stringContaining('versions of this name') });
});

it('reports no split name for a run that was cut short before a later one', async () => {
  const { site, fresh } = await twoSites({ isVersioning: true });
  for (const name of `${'a'.repeat(30)}bcdefghijklmnopqrstuvwxyz`) await site.put(`anna/box/${name}`);
  const [whole, short, long] = [await site.backUp(), await site.backUp(SMALL_PARTS), await site.backUp(SMALL_PARTS)];
  const parts = [...long.parts.slice(0, -1), short.parts[0]!, ...whole.parts];
  expect((await fresh.restore({ parts })).lost.first).toEqual([]);
});

it.each([
  ['the buckets of its account', 'canna', {}],
  ['the first page of its bucket', 'oanna\0box', {}],
  ['a later page', 'oanna\0box\x0000', {}],
  ['a page after the end of a part', 'oanna\0box\x0000', { partWeight: 2 }],
])('reports an object as lost if the backup could not read %s', async (_, unreadable, options) => {
  const { site, fresh } = await twoSites();
  const headers = { 'x-object-meta-long': 'x'.repeat(50_000) };
  for (let number = 0; number < 6; number++) await site.put(`anna/box/00${number}`, undefined, { headers });
  await site.createBucket('bert/box');
  site.before = (name, request) => {
    if (name === 'scanEntries' && atob((request as { from: string }).from).startsWith(unreadable))
      throw new ArchipelagoError('corrupt', 'a damaged page');
  };
  const backup = await site.backUp(options);
  const request = { bucket: { name: 'box' }, object: { name: '005' } };
  const { lost } = await fresh.restore(backup, request);
  expect(lost.first).toMatchObject([{ problem: expect.stringContaining('a damaged page') }]);
  const accounts = new Map([['bert', { accountId: null }]]);
  await expect(fresh.restore(backup, { ...request, accounts })).rejects.toMatchObject({ code: 'not-found' });
});

it('reports a version as lost if its name has an unreadable record', async () => {
  const gap = { kind: 'gap', ...keyOf('anna/box/a'), problem: 'damaged' } as const;
  expect(await collect(onlyVersion(ReadableStream.from([gap]), () => true))).toEqual([gap]);
});

it('restores what a run has finished, and the rest from an earlier run', async () => {
  const { site, fresh } = await twoSites();
  const paths = await site.fill(20, 10);
  const first = await site.backUp();
  await site.delete(paths[0]!);
  const { parts } = await site.backUp({ ...SMALL_PARTS, previous: first.parts });
  expect(await fresh.restore({ parts: parts.toSpliced(1, 1) }, { dryRun: true })).toMatchObject({ lost: { count: 1 } });
  const finished = parts.slice(0, -1).reverse();
  expect((await fresh.restore({ parts: finished })).lost.first).toMatchObject([
    { problem: expect.stringContaining('cut short') },
  ]);
  expect(await fresh.restore({ parts: [...finished, ...first.parts] })).toMatchObject({ lost: { count: 0 } });
  expect(await fresh.dump()).toEqual(await site.dump());
});

it('restores the objects of a bucket whose settings are lost only on request, and keeps it closed', async () => {
  const sites = await twoSites();
  const { site, fresh } = sites;
  await site.fill(20, 10);
  const backup = await site.backUp(SMALL_PARTS);
  await loseChunk(sites, backup.parts[0]!, 1);
  expect((await fresh.restore(backup)).restored.objects).toBe(0);
  expect((await fresh.restore(backup, { acceptLoss: true })).restored.objects).toBeGreaterThan(0);
  await expect(fresh.call('configuration', { ...keyOf('anna/box'), kind: 'policy' })).rejects.toMatchObject({
    code: 'corrupt',
  });
  await fresh.dump();
});

it.each([
  { name: 'a\0b' },
  { name: 'ä'.repeat(513) },
  { account: '../x' },
  { kind: 'toString' },
  { length: 5 * MIB, at: Array(5).fill(null) },
  { at: [] },
  { at: { pack: 'a'.repeat(64), offset: 1, packBytes: 10 } },
  { block: { generation: 1, index: 0 } },
])('refuses an invalid row (%#)', (change) => {
  const row = { kind: 'piece', ...keyOf('anna/box/a'), offset: 0, length: 10, id: 'id', at: [null] };
  expect([isValidRow(row), isValidRow({ ...row, ...change })]).toEqual([true, false]);
});

it.each(['a', 'b'])('stores equal objects although the block of %s is lost', async (name) => {
  const { site, fresh } = await twoSites();
  const content = await site.put('anna/box/b', await site.put('anna/box/a'));
  await site.loseBlock(`anna/box/${name}`);
  await fresh.restore(await site.backUp());
  expect([await fresh.get('anna/box/a'), await fresh.get('anna/box/b')]).toEqual([content, content]);
});

it.each([false, true])('keeps names whose order differs between encodings; versioning: %s', async (isVersioning) => {
  const { site, fresh } = await twoSites({ isVersioning });
  const long = 'ä'.repeat(511);
  const names = ['a', 'a\x01', 'a\n', 'a/', '/', '..', 'ÿ', '\ufeffa', '\uffff', '😀', '__proto__', long, `${long}z`];
  for (const name of [...names, ...names]) await site.put(`anna/box/${name}`);
  const backup = await site.backUp({ partWeight: 8192 });
  for (const name of names) await fresh.restore(backup, { bucket: { name: 'box' }, object: { name } });
  expect({ ...(await fresh.dump()), aanna: null }).toEqual({ ...(await site.dump()), aanna: null });
});
