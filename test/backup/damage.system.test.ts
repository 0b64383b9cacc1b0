/** Damaged, newer, hostile and missing files in a directory target. */
import {
  globSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { zstdCompressSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { MemoryFiles } from '../../chaos/fixtures/memory-target.ts';
import { listBackups } from '../../src/backup/history/list.ts';
import { readManifest } from '../../src/backup/manifest.ts';
import { removeBackups } from '../../src/backup/prune/remove.ts';
import { DirectoryTarget } from '../../src/backup/target/directory-target.ts';
import { sha256 } from '../../src/backup/target/format.ts';
import { parseLocation } from '../../src/backup/target/location.ts';
import { plainTarget } from '../../src/backup/target/target.ts';
import { verifyBackups } from '../../src/backup/verify/verify.ts';
import { readBackup } from '../../src/backup/volumes/fetching.ts';
import { expectTargetContract } from '../contract/backup-target.ts';
import { backUp, contextOf, imageOf, restoresAs, temporaryDirectory } from './support.ts';

const IMAGE = imageOf(1, 0, 2, 1);
const HASH = sha256(imageOf(1));
const failure = (code: string, text = '') => ({ code, message: expect.stringContaining(text) });
const edit = (path: string, from: string | RegExp, to: string) =>
  writeFileSync(path, readFileSync(path, 'utf8').replace(from, to));

async function start() {
  const root = temporaryDirectory();
  const target = plainTarget(new DirectoryTarget(root));
  const id = await backUp(target, IMAGE);
  const chunks = (hash = '') => globSync(`${root}/chunks/*/${hash}*`);
  return { root, target, context: contextOf(target), id, chunks, manifest: join(root, 'manifests', id) };
}

it('meets the contract of a target, as does the one in memory', async () => {
  await expectTargetContract(plainTarget(new DirectoryTarget(temporaryDirectory())));
  await expectTargetContract(new MemoryFiles().connect());
});

it('stores each chunk once and privately, and deletes only its own unused files', async () => {
  const { root, target, context, id, chunks } = await start();
  const other = await backUp(target, imageOf(2, 3));
  expect(chunks().map((path) => statSync(path).mode & 0o777)).toEqual([0o600, 0o600, 0o600]);
  for (const directory of ['chunks', 'incomplete', 'damaged', 'deleting'])
    writeFileSync(join(root, directory, 'notes'), '');
  await expect(removeBackups([id, '../chunks/notes'], context)).rejects.toMatchObject(failure('not-found'));
  expect(await removeBackups([id], contextOf(target, 1e12))).toMatchObject({ removed: [id], removedChunks: 1 });
  expect(await restoresAs(target, other, imageOf(2, 3))).toBe(true);
  expect(globSync(`${root}/*/notes`)).toHaveLength(4);
});

it.each<[string, (path: string) => void]>([
  ['missing', (path) => rmSync(path)],
  ['empty', (path) => truncateSync(path, 0)],
  ['truncated', (path) => truncateSync(path, 12)],
  ['swapped', (path) => writeFileSync(path, zstdCompressSync(imageOf(9)))],
  ['oversized', (path) => writeFileSync(path, zstdCompressSync(Buffer.alloc(65 << 20)))],
])('names a chunk that is %s, and repairs it with the next backup', async (_, damage) => {
  const { root, target, context, id, chunks } = await start();
  damage(chunks(HASH)[0]!);
  await expect(restoresAs(target, id, IMAGE)).rejects.toMatchObject(failure('corrupt', HASH));
  const problems = [expect.stringContaining(HASH)];
  expect(await verifyBackups([], context)).toMatchObject({ ok: false, backups: [{ id, problems }] });
  await removeBackups([], context);
  const incremental = { unchanged: (await readManifest(target, id))!.table, changed: [] };
  await expect(backUp(target, imageOf(5, 0, 2, 5), incremental)).rejects.toMatchObject(failure('corrupt', 'changed'));
  await removeBackups([await backUp(target, IMAGE, incremental)], context);
  expect(await restoresAs(target, id, IMAGE)).toBe(true);
  expect(await verifyBackups([id], context)).toMatchObject({ ok: true });
  await removeBackups([id], context);
  expect([chunks(), globSync(`${root}/damaged/*`)]).toEqual([[], []]);
});

it.each<[string, string, (path: string) => void]>([
  ['has lost a line', 'corrupt', (path) => edit(path, /^2 .*\n/m, '')],
  ['has a changed header', 'corrupt', (path) => edit(path, 'disk', 'dusk')],
  ['is empty', 'corrupt', (path) => truncateSync(path, 0)],
  ['is newer', 'unsupported-version', (path) => edit(path, '"version":1', '"version":3')],
  ['was renamed', 'corrupt', (path) => renameSync(path, `${path}.old`)],
  ['is a dangling link', 'corrupt', (path) => [rmSync(path), symlinkSync('absent', path)]],
])('deletes no chunk while a manifest %s', async (_, code, damage) => {
  const { target, context, id, chunks, manifest } = await start();
  damage(manifest);
  const other = await backUp(target, imageOf(3));
  expect((await listBackups(context)).backups).toContainEqual(expect.objectContaining({ id: other }));
  expect(await removeBackups([other], context)).toMatchObject({ warnings: [expect.stringContaining(id)] });
  await expect(removeBackups([], context)).rejects.toMatchObject(failure(code, id));
  expect(chunks()).toHaveLength(3);
});

it('does not take a missing directory of manifests for an empty one', async () => {
  const { target, context, chunks, manifest } = await start();
  const directory = join(manifest, '..');
  renameSync(directory, `${directory}.moved`);
  for (const call of [() => backUp(target, imageOf(3)), () => listBackups(context), () => removeBackups([], context)])
    await expect(call()).rejects.toMatchObject(failure('corrupt', "no directory 'manifests'"));
  expect(chunks()).toHaveLength(2);
});

it('reports a manifest that is listed but cannot be opened', async () => {
  const { context, id, manifest } = await start();
  rmSync(manifest);
  symlinkSync('absent', manifest);
  expect(await listBackups(context)).toMatchObject({ unreadable: [{ id }] });
  expect(await verifyBackups([], context)).toMatchObject({ ok: false });
});

it('removes a damaged backup, but nothing of a newer format', async () => {
  const { root, target, context, id, chunks, manifest } = await start();
  const newer = failure('unsupported-version');
  edit(manifest, '"version":1', '"version":3');
  expect(await listBackups(context)).toMatchObject({ backups: [], unreadable: [{ id }] });
  expect(await verifyBackups([], context)).toMatchObject({ ok: false });
  await expect(removeBackups([id], context)).rejects.toMatchObject(newer);
  truncateSync(manifest, 5);
  await removeBackups([id], context);
  edit(join(root, 'archipelago-backups.json'), '"version":1', '"version":2');
  await expect(backUp(target, IMAGE)).rejects.toMatchObject(newer);
  await expect(removeBackups([], context)).rejects.toMatchObject(newer);
  expect(chunks()).toEqual([]);
});

it('refuses hostile manifests that have valid checksums, and marks no chunk because of them', async () => {
  const { root, target, context, id, manifest } = await start();
  const header = JSON.parse(readFileSync(manifest, 'utf8').split('\n')[0]!);
  const forge = (fields: object, table = `0 ${HASH}\n`) => {
    const json = JSON.stringify({ ...header, ...fields, tableSha256: sha256(table) });
    writeFileSync(manifest, `${json}\n${sha256(json)}\n${table}`);
    return restoresAs(target, id, imageOf(1, 0, 0, 0));
  };
  expect(await forge({})).toBe(true);
  for (const table of [`4 ${HASH}\n`, `-1 ${HASH}\n`, `1 ${HASH}\n1 ${HASH}\n`, `0 ../${HASH.slice(3)}\n`, `0 ${HASH}`])
    await expect(forge({}, table)).rejects.toMatchObject(failure('corrupt', 'chunk table'));
  for (const fields of [{ chunkSize: 0 }, { chunkSize: 2 ** 40 }, { size: -1 }, { id: '0'.repeat(16) }, { size: 512 }])
    await expect(forge(fields)).rejects.toMatchObject(failure('corrupt'));
  expect(await verifyBackups([], context)).toMatchObject({ ok: false });
  expect(globSync(`${root}/damaged/!(backup-*)`)).toEqual([]);
});

it('reports a backup that is removed during its restore as removed, not as damaged', async () => {
  const { target, context, id } = await start();
  const manifest = (await readManifest(target, id))!;
  await removeBackups([id], context);
  await expect(readBackup(manifest, context, async () => undefined)).rejects.toMatchObject(failure('not-found'));
});

it('does not take a missing or unmounted directory for an intact target', async () => {
  const root = temporaryDirectory();
  const at = (path: string) => contextOf(plainTarget(new DirectoryTarget(path)));
  await expect(listBackups(at(join(root, 'absent')))).rejects.toMatchObject(failure('not-found', 'absent'));
  await expect(verifyBackups([], at(root))).rejects.toMatchObject(failure('not-found'));
  await expect(removeBackups([], at(root))).rejects.toMatchObject(failure('not-found'));
  expect(globSync(`${root}/*`)).toEqual([]);
});

it('parses locations, and refuses others without repeating them', () => {
  expect(parseLocation('s3://b//x/y/')).toEqual({ kind: 's3', bucket: 'b', prefix: 'x/y/' });
  expect(parseLocation('/a:b/')).toEqual({ kind: 'directory', path: '/a:b' });
  for (const text of ['', 's3://', 's3://k:hush@b/x', 's3://b/x?k=hush', 's3:/b', 'https://hush@h', 's3://b/../x'])
    expect(() => parseLocation(text)).toThrow(/^(?!.*hush).*target/);
});
