/** What increments and their restores cost, in bytes and requests. */
import { expect, it } from 'vitest';
import { PAGE_BYTES } from '../../../src/backup/layers/format.ts';
import { readStoredManifest } from '../../../src/backup/manifest.ts';
import { Prng } from '../../../src/base/index.ts';
import { CHUNK_BYTES, freshData, REGION_BYTES, scatter, startSite } from './support.ts';

const MIB = 1024 ** 2;

async function filledSite(sizeBytes: number) {
  const site = startSite(sizeBytes);
  await site.disk.write(0, freshData(sizeBytes));
  return { site, first: await site.backUp() };
}

const versionOf = (site: ReturnType<typeof startSite>, id: string) =>
  JSON.parse(site.files.get(`manifests/${id}`)!.toString().split('\n')[0]!).version;

it('sends at most 5 times 60 scattered changes of 1 %, and restores each with 1.6 times the data', async () => {
  const { site } = await filledSite(8 * MIB);
  const prng = new Prng(1);
  let [changed, sent, mostRead, mostLayers] = [0, 0, 0, 0];
  for (let run = 0; run < 60; run++) {
    changed += await scatter(site.disk, 0.01, prng);
    // Merges move far more pages than the guest writes.
    site.disk.merge(prng.below(8) * MIB, MIB);
    const backup = await site.backUp();
    sent += backup.transferredBytes;
    const stored = await readStoredManifest(site.newContext().target, backup.id);
    if ('root' in stored!) mostLayers = Math.max(mostLayers, stored.root.entries.get(0)!.refs.length - 1);
    if (run % 4 !== 3) continue;
    site.takeBytes('read');
    expect(await site.check(backup)).toEqual([]);
    mostRead = Math.max(mostRead, site.takeBytes('read'));
  }
  expect(sent / changed).toBeLessThan(5);
  expect(mostRead / (8 * MIB)).toBeLessThan(1.6);
  expect(mostLayers).toBe(8);
});

it('gives a huge unchanged volume a small manifest, and reads only the regions that have changed', async () => {
  const site = startSite(2 ** 50);
  for (let region = 0; region < 300; region++)
    await site.disk.write(region ** 2 * 40 * REGION_BYTES, freshData(PAGE_BYTES));
  await site.backUp();
  const chunkRequests = () => site.requests.splice(0).filter(({ key }) => key.startsWith('chunks/'));
  chunkRequests();
  const unchanged = await site.backUp();
  expect(chunkRequests().filter(({ method }) => method === 'write')).toEqual([]);
  expect(unchanged.transferredBytes).toBeLessThan(12 * 1024);
  expect(await readStoredManifest(site.newContext().target, unchanged.id)).toMatchObject({ root: { height: 3 } });

  await site.disk.write(PAGE_BYTES, freshData(PAGE_BYTES));
  site.disk.readBytes = 0;
  const changed = await site.backUp({ trustsBase: true });
  // A pack, and two copies of the layer and of one directory node for each level.
  expect(chunkRequests().filter(({ method }) => method === 'write')).toHaveLength(1 + 2 * 4);
  expect(changed.dataBytes).toBe(300 * CHUNK_BYTES);
  expect(await site.check(changed)).toEqual([]);
});

it('looks for no chunk of a base that it trusts, unless a file is marked as damaged', async () => {
  const { site } = await filledSite(8 * MIB);
  const [lost, marked] = site.chunkKeys().filter((key) => site.files.get(key)!.length > CHUNK_BYTES);
  site.files.delete(lost!);
  site.takeBytes('read');
  await site.backUp({ trustsBase: true });
  expect(site.requests.filter(({ key }) => key.startsWith('chunks/'))).toEqual([]);

  site.files.set(`damaged/${marked!.slice(-81)}`, Buffer.alloc(0));
  await site.backUp({ trustsBase: true });
  expect(await site.verify()).toMatchObject({ ok: true });
});

it('sends a rewritten chunk whole, so that it deduplicates', async () => {
  const { site } = await filledSite(8 * MIB);
  await site.disk.write(0, await site.disk.read(4 * MIB, 4 * MIB));
  const backup = await site.backUp();
  expect(backup.transferredBytes).toBeLessThan(CHUNK_BYTES / 2);
  expect(await site.check(backup)).toEqual([]);
});

it('brings a restored volume up to date with little more than the changed pages', async () => {
  const { site, first } = await filledSite(8 * MIB);
  const fill = site.newVolume();
  await fill(first.id);
  for (let run = 0; run < 4; run++) {
    const changed = await scatter(site.disk, 0.01, new Prng(run));
    const backup = await site.backUp();
    site.takeBytes('read');
    expect((await fill(backup.id)).copy.differences(backup.content)).toEqual([]);
    expect(site.takeBytes('read')).toBeLessThan(1.3 * changed);
  }
});

it('keeps version 1 for a small table, and builds layers on such a base', async () => {
  const site = startSite(8 * MIB);
  await site.disk.write(0, freshData(4 * MIB));
  expect(versionOf(site, (await site.backUp()).id)).toBe(1);
  await site.disk.write(0, freshData(PAGE_BYTES));
  const layered = await site.backUp();
  expect([versionOf(site, layered.id), layered.readBytes]).toEqual([2, PAGE_BYTES]);
  expect(await site.check(layered)).toEqual([]);
});

it('does not compare pages with a base that was healed after its backup', async () => {
  const site = startSite(MIB);
  const good = freshData(PAGE_BYTES);
  await site.disk.write(0, freshData(MIB));
  await site.backUp();
  await site.snapshots[0]!.write(0, good);
  site.damage.set('id:0', { problem: null, damagedBlocks: [], healedBlocks: [0], healings: 'one' });
  await site.disk.write(0, good);
  expect(await site.check(await site.backUp())).toEqual([]);
});

it('reads no unchanged page again while the snapshot is known to be damaged', async () => {
  const { site } = await filledSite(8 * MIB);
  for (let run = 1; run <= 12; run++) {
    site.damage.set(`id:${run}`, { problem: 'a block is lost', damagedBlocks: [5], healedBlocks: [], healings: null });
    await site.disk.write(run * CHUNK_BYTES, freshData(PAGE_BYTES));
    expect((await site.backUp()).readBytes).toBe(PAGE_BYTES);
  }
});

it.each([false, true])('keeps the good copy of a damaged page in a changed chunk; merged: %s', async (isMerged) => {
  const { site } = await filledSite(8 * MIB);
  await site.disk.write(PAGE_BYTES, freshData(CHUNK_BYTES - PAGE_BYTES));
  const content = site.disk.clone();
  await content.write(0, await site.disk.read(0, PAGE_BYTES));
  site.disk.pages.get(0)!.fill(1);
  if (isMerged) site.disk.merge(0, CHUNK_BYTES);
  site.damage.set('id:1', { problem: 'a block is damaged', damagedBlocks: [0], healedBlocks: [], healings: null });
  expect(await site.check({ ...(await site.backUp()), content })).toEqual([]);
});

it('deduplicates a rewritten chunk of a damaged snapshot', async () => {
  const { site } = await filledSite(8 * MIB);
  await site.disk.write(0, await site.disk.read(MIB, 2 * CHUNK_BYTES));
  site.damage.set('id:1', { problem: 'a block is damaged', damagedBlocks: [5], healedBlocks: [], healings: null });
  expect((await site.backUp()).transferredBytes).toBeLessThan(CHUNK_BYTES);
});
