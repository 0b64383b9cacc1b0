/** A restored large object has its segments, and shares them with no other object. */
import { expect, it } from 'vitest';
import type { UploadCommit } from '../../../src/objects/calls.ts';
import { twoSites } from './site.ts';

const KINDS = ['dynamic', 'static'] as const;
const MANIFESTS: Record<(typeof KINDS)[number], (day: string) => [Buffer, Partial<UploadCommit>]> = {
  dynamic: (day) => [Buffer.alloc(0), { headers: { 'x-object-manifest': `parts/${day}` } }],
  static: (day) => [Buffer.from(`[{"name":"/parts/${day}"}]`), { slo: { size: 1, etag: day } }],
};

const BUCKET = { bucket: { name: 'box' }, undelete: true };
const COPIES = {
  'box/old': { ...BUCKET, object: { name: 'big', newName: 'old' } },
  'copy/big': { bucket: { name: 'box', newName: 'copy' } },
};
const twinOf = (path: string) => [{ problem: expect.stringContaining(`'${path}' has the same segments`) }];

it.each(KINDS)('restores a %s large object only while no other one has its segments', async (kind) => {
  const { site } = await twoSites({ isVersioning: true });
  await site.put('anna/box/big');
  await site.put('anna/box/big', ...MANIFESTS[kind]('monday'));
  const backup = await site.backUp();
  const conflictsOf = async (request: object) => (await site.restore(backup, request)).conflicts.first;
  for (const [path, request] of Object.entries(COPIES)) {
    expect(await conflictsOf(request)).toMatchObject(twinOf('box/big'));
    expect(await site.get(`anna/${path}`), 'no older version takes its place').toBeNull();
  }
  await site.put('anna/box/big', ...MANIFESTS[kind]('tuesday'));
  expect(await conflictsOf(COPIES['copy/big'])).toEqual([]);
  expect(await conflictsOf(COPIES['copy/big']), 'a repeated restore').toEqual([]);
  expect(await conflictsOf(COPIES['box/old'])).toMatchObject(twinOf('copy/big'));
  await site.delete('anna/box/big');
  expect(await conflictsOf(BUCKET), 'under its own name').toMatchObject(twinOf('copy/big'));
  await site.delete('anna/copy/big');
  expect(await conflictsOf(BUCKET)).toEqual([]);
  expect(await site.get('anna/box/big')).not.toBeNull();
});

it('copies no static large object whose segments another upload has reused', async () => {
  const { site } = await twoSites();
  const [text, fields] = MANIFESTS.static('monday');
  await site.put('anna/box/big', text, fields);
  const backup = await site.backUp();
  await site.put('anna/box/big', Buffer.from('[{"name":"/parts/monday","last_modified":"later"}]'), fields);
  expect((await site.restore(backup, COPIES['copy/big'])).conflicts.first).toMatchObject(twinOf('box/big'));
});

it.each(KINDS)('restores the segments of a %s large object with its bucket', async (kind) => {
  const { site, fresh } = await twoSites();
  await site.createBucket('anna/parts');
  const segment = await site.put('anna/parts/monday');
  await site.put('anna/parts/other');
  await site.put('anna/box/big', ...MANIFESTS[kind]('monday'));
  await fresh.restore(await site.backUp(), BUCKET);
  expect([await fresh.get('anna/parts/monday'), await fresh.get('anna/parts/other')]).toEqual([segment, null]);
});
