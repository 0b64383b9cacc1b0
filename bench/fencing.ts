/**
 * The store operations of a failover, by the size of the volume.
 *
 * Counts the operations of one failover, from the takeover until nothing is left to fence, in full volumes of
 * 10^4 and 10^7 blocks that have had the same recent writes. Also counts the journal appends of steady random writes.
 * The maps are real and in the memory store; only the blocks near the writes have objects. Merging is off: its
 * rate-limited scan reads one page for 1,024 blocks whenever a volume is opened.
 */

import { HotVolume, range } from '../chaos/fixtures/hot-volume.ts';
import { Prng } from '../src/base/index.ts';
import { REGION_BLOCKS } from '../src/volume/serving/hot-set.ts';
import type { BenchResult } from './main.ts';
import { figure, note } from './support/figures.ts';

const WRITTEN_REGIONS = 8;
const STEADY_WRITES = 100_000;
const STEADY_INTERVALS = 100;

export async function run(): Promise<BenchResult[]> {
  return [await measure(1e4), await measure(1e7)];
}

async function measure(blocks: number): Promise<BenchResult> {
  const volume = new HotVolume(blocks);
  await volume.open();
  const stride = Math.floor(blocks / WRITTEN_REGIONS / REGION_BLOCKS) * REGION_BLOCKS;
  const written = range(0, WRITTEN_REGIONS).flatMap((place) => range(place * stride, place * stride + REGION_BLOCKS));
  await volume.write(written);
  const { map } = volume.served;
  for (let index = 0; index < blocks; index++) map.pages.applyNow({ kind: 'plain', index, generation: map.naming });
  await map.checkpoint();
  await volume.cool();

  const prng = new Prng(1);
  const writeAtRandom = () =>
    volume.write(range(0, STEADY_WRITES / STEADY_INTERVALS).map(() => written[prng.below(written.length)] as number));
  await volume.write(range(0, WRITTEN_REGIONS).map((place) => place * stride));
  volume.counts.clear();
  for (let interval = 0; interval < STEADY_INTERVALS; interval++) {
    await writeAtRandom();
    await volume.cool(1);
  }
  const appends = volume.counts.get('appendJournal') ?? 0;

  volume.counts.clear();
  await volume.failOver();
  const total = [...volume.counts.values()].reduce((sum, count) => sum + count, 0);
  const kinds = Array.from(volume.counts, ([name, count]) => `${name} ${count}`).join(', ');
  note(`${kinds}; ${appends} appends in ${STEADY_WRITES} random writes`);
  return figure(`failover of ${blocks} blocks`, total, null, 'operations', null);
}
