/** Random histories of a disk and its target. Every remaining backup must restore, also onto any other content. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { PAGE_BYTES } from '../../../src/backup/layers/format.ts';
import { Prng } from '../../../src/base/index.ts';
import { CHUNK_BYTES, freshData, REGION_BYTES, startSite } from './support.ts';

/** The data lies on both sides of the end of a region. */
const START = REGION_BYTES - 10 * CHUNK_BYTES;
const PAGES = (20 * CHUNK_BYTES) / PAGE_BYTES;

async function runHistory(seed: number) {
  const prng = new Prng(seed);
  const site = startSite(START + PAGES * PAGE_BYTES);
  const { disk } = site;
  const pick = <Item>(items: readonly Item[]) => items[prng.below(items.length)]!;
  const range = (maxPages: number) => {
    const offset = START + prng.below(PAGES) * PAGE_BYTES;
    return [offset, Math.max(0, Math.min((1 + prng.below(maxPages)) * PAGE_BYTES, disk.sizeBytes - offset))] as const;
  };
  const write = ([offset, length]: readonly [number, number], make = freshData) =>
    length > 0 && disk.write(offset, make(length));
  const changes = [
    ...Array(12).fill(() => write(range(2))),
    () => write(range(40)),
    () => write(range(3), Buffer.alloc),
    () => disk.zero(...range(pick([2, 40]))),
    () => disk.merge(...range(100)),
    () => prng.chance(0.4) && disk.resize(START + 512 * (1 + prng.below(PAGES * 8))),
  ];
  await disk.write(START, freshData(PAGES * PAGE_BYTES));
  const backups = [await site.backUp()];
  const follower = site.newVolume();
  for (let run = 0; run < 30; run++) {
    for (let count = prng.below(4); count > 0; count--) await pick(changes)();
    const isDamaged = prng.chance(0.1);
    if (isDamaged) site.files.delete(pick(site.chunkKeys()));
    backups.push(await site.backUp({ trustsBase: !isDamaged && prng.chance(0.5) }));
    if (isDamaged) await site.remove(...backups.splice(0, backups.length - 1).map(({ id }) => id));
    if (prng.chance(0.3) && backups.length > 1)
      await site.remove(backups.splice(prng.below(backups.length - 1), 1)[0]!.id);
    const chosen = prng.chance(0.7) ? backups.at(-1)! : pick(backups);
    const fill = prng.chance(0.8) ? follower : site.newVolume(pick(site.snapshots));
    expect((await fill(chosen.id)).copy.differences(chosen.content)).toEqual([]);
  }
  for (const backup of backups) expect(await site.check(backup)).toEqual([]);
  expect(await site.verify()).toMatchObject({ ok: true });
  await site.remove(...backups.map(({ id }) => id));
  expect(site.chunkKeys()).toEqual([]);
}

it('restores every backup of a random history', async () => {
  const numRuns = process.env['ARCHIPELAGO_TEST_TIER'] === 'long' ? 150 : 6;
  await fc.assert(fc.asyncProperty(fc.noShrink(fc.nat()), runHistory), { numRuns });
});
