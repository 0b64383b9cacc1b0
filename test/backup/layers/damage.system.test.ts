/** Lost packs and index nodes: what verifications, prunes, restores and later backups do about them. */
import { setImmediate } from 'node:timers/promises';
import { zstdDecompressSync } from 'node:zlib';
import { expect, it, vi } from 'vitest';
import { chunkKey } from '../../../src/backup/chunks/chunks.ts';
import { MAX_BYTES_IN_FLIGHT } from '../../../src/backup/context.ts';
import { backUpGroup } from '../../../src/backup/create/batch.ts';
import { PAGE_BYTES } from '../../../src/backup/layers/format.ts';
import { withBackupDisk } from '../../../src/backup/serve/open.ts';
import { EMPTY_SHARE, verifyBackups } from '../../../src/backup/verify/verify.ts';
import { ArchipelagoError, MAX_BLOCK_BYTES } from '../../../src/base/index.ts';
import { CHUNK_BYTES, freshData, REGION_BYTES, startSite } from './support.ts';

/** Two regions. The second backup has a layer with three pages in the first. */
async function layeredSite() {
  const site = startSite(2 * REGION_BYTES);
  for (const offset of [0, REGION_BYTES]) await site.disk.write(offset, freshData(40 * CHUNK_BYTES));
  const first = await site.backUp();
  const changed = [PAGE_BYTES, 5 * CHUNK_BYTES, 9 * CHUNK_BYTES + PAGE_BYTES];
  for (const offset of changed) await site.disk.write(offset, freshData(PAGE_BYTES));
  const second = await site.backUp();
  const find = (test: (content: Buffer) => boolean) =>
    site.chunkKeys().filter((key) => test(zstdDecompressSync(site.files.get(key)!)));
  const startingWith = (pattern: RegExp) => find((content) => pattern.test(content.toString('latin1', 0, 20)));
  const keys = {
    pack: find(({ length }) => length === 3 * PAGE_BYTES),
    layer: startingWith(/^copy \d\nfolds/),
    table: startingWith(/^copy \d\n0 /),
    'patched chunk': find((content) => content.subarray(0, PAGE_BYTES).equals(site.disk.pages.get(0)!)),
  };
  const lose = (some: readonly string[]) => {
    for (const key of some) site.files.delete(key);
  };
  return { site, first, second, changed, keys, lose };
}

it.each(['layer', 'table'] as const)('restores with one copy of a %s, and repairs the other', async (node) => {
  for (const copy of [0, 1]) {
    const { site, second, keys, lose } = await layeredSite();
    lose([keys[node][copy]!]);
    expect(await site.check(second)).toEqual([]);
    expect((await site.verify()).backups.find(({ id }) => id === second.id)).toMatchObject({
      ok: false,
      damagedChunks: 1,
    });
    await site.backUp();
    expect(await site.verify()).toMatchObject({ ok: true });
  }
});

it.each(['layer', 'table'] as const)('deletes no chunk while a %s is unreadable', async (node) => {
  const { site, first, second, keys, lose } = await layeredSite();
  const saved = keys[node].map((key) => [key, site.files.get(key)!] as const);
  lose(keys[node]);
  const before = site.chunkKeys();
  expect((await site.remove(first.id)).warnings).toEqual([
    expect.stringContaining(`unused chunks were kept, because backup ${second.id}`),
  ]);
  await expect(site.remove()).rejects.toMatchObject({ code: 'corrupt' });
  expect(site.chunkKeys()).toEqual(before);
  for (const [key, content] of saved) site.files.set(key, content);
  expect(await site.check(second)).toEqual([]);
});

it.each(['pack', 'layer', 'table', 'patched chunk'] as const)(
  'makes an intact backup after the loss of a %s',
  async (kind) => {
    const { site, first, second, keys, lose } = await layeredSite();
    lose(keys[kind]);
    await expect(site.check(second)).rejects.toMatchObject({ code: 'corrupt' });
    expect((await site.verify()).backups.find(({ id }) => id === second.id)).toMatchObject({ ok: false });
    await site.disk.write(20 * CHUNK_BYTES, freshData(PAGE_BYTES));
    const third = await site.backUp();
    expect(await site.check(third)).toEqual([]);
    await site.remove(first.id, second.id);
    expect(await site.verify()).toMatchObject({ ok: true });
    await site.remove(third.id);
    expect(site.chunkKeys()).toEqual([]);
  },
);

const UNLISTED_DAMAGE = expect.stringMatching(/no readable backup lists: 1; .* fails its checksum.*will not use them/);

/** The only backup has a chunk with a wrong byte, and cannot list that chunk. */
async function siteWithHiddenDamage(unreadable: 'table' | 'manifest') {
  const { site, first, second, keys, lose } = await layeredSite();
  await site.remove(first.id);
  const start = site.disk.pages.get((20 * CHUNK_BYTES) / PAGE_BYTES)!;
  [...site.files.values()].find((content) => content.includes(start))![100]! ^= 1;
  if (unreadable === 'table') lose(keys.table);
  else site.files.get(`manifests/${second.id}`)!.fill(0, 100);
  return { site, id: second.id };
}

it.each([
  ['table', false],
  ['table', true],
  ['manifest', false],
] as const)('marks a damaged chunk that an unreadable %s hides; next backup is full: %s', async (unreadable, full) => {
  const { site } = await siteWithHiddenDamage(unreadable);
  expect(await site.verify()).toMatchObject({ ok: false, warnings: [UNLISTED_DAMAGE] });
  expect([...site.files.keys()].filter((key) => /^damaged\/(?!backup-)/.test(key))).toHaveLength(1);
  expect(await site.check(await site.backUp({ full }))).toEqual([]);
});

it('marks a damaged chunk of a deleted manifest, and reports its progress', async () => {
  const { site, id } = await siteWithHiddenDamage('manifest');
  site.files.delete(`manifests/${id}`);
  const onProgress = vi.fn();
  const result = await verifyBackups([], { ...site.newContext(), onProgress });
  expect(result).toMatchObject({ ok: true, warnings: [UNLISTED_DAMAGE] });
  expect(onProgress.mock.lastCall![0].totalBytes).toBeNull();
  expect(onProgress.mock.lastCall![0].doneBytes).toBeGreaterThan(79 * CHUNK_BYTES);
  expect(await site.check(await site.backUp())).toEqual([]);
});

it('reports no damage if a prune deletes unlisted chunks during their verification', async () => {
  const { site, first, second, lose } = await layeredSite();
  lose([first, second].map(({ id }) => `manifests/${id}`));
  const onProgress = ({ doneBytes }: { doneBytes: number }) => doneBytes > 0 && lose(site.chunkKeys());
  expect(await verifyBackups([], { ...site.newContext(), onProgress })).toMatchObject({ ok: true, warnings: [] });
  expect(site.chunkKeys()).toEqual([]);
});

it('keeps its verdicts, and warns, if it may not read an unlisted chunk', async () => {
  const { site } = await layeredSite();
  const unlisted = chunkKey(freshData(32).toString('hex') + site.chunkKeys()[0]!.split('/').at(-1)!.slice(64));
  site.files.set(unlisted, Buffer.from('private'));
  const context = site.newContext();
  const { read } = context.target;
  const refusal = new ArchipelagoError('forbidden', 'permission denied');
  context.target.read = (key, maxBytes) => (key === unlisted ? Promise.reject(refusal) : read(key, maxBytes));
  expect(await verifyBackups([], context)).toMatchObject({
    backups: [{ ok: true }, { ok: true }],
    warnings: [expect.stringMatching(/^not all unlisted chunks were checked.*permission denied/)],
  });
});

it('keeps to its memory budget while the length of unlisted chunks is unknown', async () => {
  const { site } = await layeredSite();
  const name = site.chunkKeys()[0]!.split('/').at(-1)!;
  // So many files are scanned in several shards at once.
  const keys = new Set(Array.from({ length: 3000 }, () => chunkKey(freshData(32).toString('hex') + name.slice(64))));
  for (const key of keys) site.files.set(key, Buffer.from('damaged'));
  const context = site.newContext();
  const { read } = context.target;
  let [reads, inFlight, mostInFlight] = [0, 0, 0];
  context.target.read = async (key, maxBytes) => {
    if (!keys.has(key)) return read(key, maxBytes);
    if (++reads > 100) throw new ArchipelagoError('unavailable', 'the test has seen enough reads');
    mostInFlight = Math.max(mostInFlight, ++inFlight);
    await setImmediate();
    return read(key, maxBytes).finally(() => inFlight--);
  };
  await expect(verifyBackups([], context)).rejects.toThrow('enough reads');
  expect(mostInFlight * MAX_BLOCK_BYTES).toBeLessThanOrEqual(MAX_BYTES_IN_FLIGHT);
});

it('does not read the whole target for one unreadable backup, or for a schedule', async () => {
  const { site, id } = await siteWithHiddenDamage('manifest');
  const warnings = [expect.stringContaining('run `archipelago backup verify` without ids')];
  expect(await verifyBackups([id], site.newContext())).toMatchObject({ ok: false, readBytes: 0, warnings });
  expect(await verifyBackups([], site.newContext(), EMPTY_SHARE)).toMatchObject({ readBytes: 0, warnings: [] });
});

it('repairs a pack for all backups if its pages are unchanged', async () => {
  const { site, keys, lose } = await layeredSite();
  lose(keys.pack);
  await site.backUp();
  expect(await site.verify()).toMatchObject({ ok: true });
});

it('reports exactly the lost ranges, and never returns outdated pages', async () => {
  const page = (offset: number) => ({ offset, length: PAGE_BYTES });
  const expected = {
    pack: (changed: number[]) => changed.map(page),
    layer: () => [{ offset: 0, length: 40 * CHUNK_BYTES }],
    table: () => [{ offset: 0, length: REGION_BYTES }],
    'patched chunk': () => [page(0), { offset: 2 * PAGE_BYTES, length: CHUNK_BYTES - 2 * PAGE_BYTES }],
  };
  for (const [kind, rangesOf] of Object.entries(expected)) {
    const { site, second, changed, keys, lose } = await layeredSite();
    lose(keys[kind as keyof typeof keys]);
    const { copy, lostRanges } = await site.newVolume()(second.id, true);
    expect(lostRanges).toEqual(rangesOf(changed));
    for (const { offset, length } of lostRanges) await second.content.zero(offset, length);
    expect(copy.differences(second.content)).toEqual([]);
  }
});

it('salvages a manifest with a wrong byte in its root', async () => {
  const { site, second } = await layeredSite();
  const manifest = site.files.get(`manifests/${second.id}`)!;
  manifest[manifest.length - 70]! ^= 1;
  await expect(site.check(second)).rejects.toMatchObject({ code: 'corrupt' });
  const { copy, lostRanges } = await site.newVolume()(second.id, true);
  expect([lostRanges, copy.differences(second.content)]).toEqual([[], []]);
});

it('serves layers, and fails only the reads of a lost pack', async () => {
  const { site, second, keys, lose } = await layeredSite();
  const read = async (offset: number, length: number) => {
    const data = Buffer.alloc(length, 1);
    await withBackupDisk(second.id, site.newContext(), (disk) => disk.read(offset, data));
    return data;
  };
  const whole = await second.content.read(0, 42 * CHUNK_BYTES);
  for (const [offset, length] of [
    [0, whole.length],
    [PAGE_BYTES - 512, 1024],
    [PAGE_BYTES + 512, 2 * PAGE_BYTES],
  ] as const)
    expect((await read(offset, length)).equals(whole.subarray(offset, offset + length))).toBe(true);
  lose(keys.pack);
  await expect(read(PAGE_BYTES, 512)).rejects.toMatchObject({ code: 'corrupt' });
  expect((await read(0, PAGE_BYTES)).equals(whole.subarray(0, PAGE_BYTES))).toBe(true);
});

it.each([false, true])('starts again if its base is pruned meanwhile; trusted: %s', async (trustsBase) => {
  const { site, first, second } = await layeredSite();
  await site.remove(first.id);
  await site.disk.write(REGION_BYTES, freshData(PAGE_BYTES));
  site.beforeWrite = (key) =>
    key.startsWith('pending/') && site.files.has(`manifests/${second.id}`) ? site.remove(second.id) : undefined;
  site.requests.length = 0;
  const third = await site.backUp({ trustsBase });
  expect(third.warnings[0]).toContain('has started again, because a chunk was pruned');
  const uploads = site.requests.filter(({ method, key }) => method === 'write' && key.startsWith('chunks/'));
  expect(third.transferredBytes).toBeGreaterThan(uploads.reduce((sum, { bytes }) => sum + bytes, 0));
  expect(third.readBytes).toBeGreaterThan(80 * CHUNK_BYTES);
  expect([...site.files.keys()].filter((key) => key.startsWith('manifests/'))).toEqual([`manifests/${third.id}`]);
  expect(await site.check(third)).toEqual([]);
});

it.each([
  ['disk', 'id:9'],
  ['former-name', 'id:9'],
  ['disk@monday', 'id:2'],
  ['disk@archipelago-backup-0123456789abcdef', 'id:2'],
])('starts the backup of %s again from %s, because the name may have moved', async (volume, pinned) => {
  const { site, first, second } = await layeredSite();
  const context = site.newContext();
  const open = vi.spyOn(context.client, 'open');
  site.beforeWrite = async (key) =>
    key.startsWith('pending/') && site.files.has(`manifests/${second.id}`) && site.remove(first.id, second.id);
  await site.backUp({ volume });
  expect(open.mock.calls.map(([, input]) => input)).toMatchObject([{ body: { volume } }, { body: { volume: pinned } }]);
});

it('names the volume if that is removed before the second attempt', async () => {
  const { site, first, second } = await layeredSite();
  site.beforeWrite = async (key) => {
    if (!key.startsWith('pending/') || !site.files.has(`manifests/${second.id}`)) return;
    await site.remove(first.id, second.id);
    vi.spyOn(site.newContext().client, 'open').mockRejectedValue(new ArchipelagoError('not-found', 'no id:9'));
  };
  const message = expect.stringMatching(/'disk' could not start again.*no id:9/);
  await expect(site.backUp()).rejects.toMatchObject({ code: 'not-found', message });
});

it('fails if the base of its second attempt is pruned too, and leaves no manifest', async () => {
  const { site, first, second } = await layeredSite();
  const beforePending = (action: () => Promise<unknown>) => {
    site.beforeWrite = async (key) => {
      if (!key.startsWith('pending/')) return;
      site.beforeWrite = undefined;
      await action();
    };
  };
  beforePending(async () => {
    await site.remove(first.id, second.id);
    const nextBase = await site.backUp();
    await site.disk.write(REGION_BYTES, freshData(PAGE_BYTES));
    beforePending(() => site.remove(nextBase.id));
  });
  await expect(site.backUp()).rejects.toMatchObject({ code: 'unavailable', hint: 'repeat the backup' });
  expect([...site.files.keys()].filter((key) => /^(manifests|pending|unconfirmed|running)\//.test(key))).toEqual([]);
  expect(await site.check(await site.backUp())).toEqual([]);
});

it('starts only the affected member of a group again, from the same group snapshot', async () => {
  const { site, first, second } = await layeredSite();
  const context = site.newContext();
  const group = { value: { snapshotIds: ['21', '22'] }, lost: context.signal, close: vi.fn() };
  const open = vi.spyOn(context.client, 'open').mockResolvedValueOnce(group as never);
  site.beforeWrite = async (key) =>
    key.startsWith('pending/') && site.files.has(`manifests/${second.id}`) && site.remove(first.id, second.id);
  expect(await backUpGroup({ volumes: ['data', 'log'] }, context)).toMatchObject([
    { value: { warnings: [expect.stringContaining('has started again')] } },
    { value: { warnings: [] } },
  ]);
  const sessions = ['id:21', 'id:21', 'id:22'].map((volume) => ['beginBackup', { body: { volume } }]);
  expect(open.mock.calls.slice(1)).toMatchObject(sessions);
  expect(group.close.mock.invocationCallOrder[0]).toBeGreaterThan(open.mock.invocationCallOrder.at(-1)!);
  expect(await site.verify()).toMatchObject({ ok: true });
});

it('keeps what a pending manifest inherits from a base that is removed', async () => {
  const { site, first, second } = await layeredSite();
  site.beforeWrite = (key) => (key.startsWith('unconfirmed/') ? site.remove(first.id, second.id) : undefined);
  expect(await site.check(await site.backUp({ trustsBase: true }))).toEqual([]);
});
