/**
 * Removal of a volume of 100,000 blocks: the request's latency, the freed space, and the effect on guest writes.
 *
 * To measure that effect, the benchmark removes volumes of a few thousand blocks one after another. A guest writes
 * during each GC cycle, and for equally long without GC just before or after it.
 */
import { join } from 'node:path';
import type { Cluster } from '../../chaos/process/cluster.ts';
import { type RawAdminClient, volumePath } from '../../chaos/process/raw-admin.ts';
import { allocatedBytes } from '../../chaos/process/store-files.ts';
import { sleep } from '../../chaos/process/wait.ts';
import { Prng } from '../../src/base/index.ts';
import type { NbdClient } from '../../src/nbd/client.ts';
import type { BenchResult } from '../main.ts';
import { collect } from '../support/collection.ts';
import { figure, middlePair, note, type Pair, percentile } from '../support/figures.ts';
import { BLOCK_BYTES, DATA, SUB_BLOCK_BYTES, timed, withNbd, writeAll } from '../support/nbd.ts';
import { median } from '../support/processes.ts';

/** The guest's region is fully written first, so that it allocates no space later. */
const FOREGROUND_BYTES = 16 << 20;
/** The size of the volumes whose GC cycles are compared with a baseline. A cycle takes seconds at the default rate. */
const PAIR_BLOCKS = 3000;
const PAIRS = 7;
/** The number of writes between two checks for the end of a window. */
const WRITES = 50;

export async function measureRemoval(cluster: Cluster, blocks: number): Promise<BenchResult[]> {
  const admin = cluster.admin('n1');
  await admin.call('POST', '/v1/volumes', { name: 'foreground', size: FOREGROUND_BYTES });
  const store = join(cluster.directory, 'store/blocks');
  return withNbd(cluster.uri('foreground', 'n1'), async (client) => {
    const foreground = new Foreground(client);
    await foreground.prepare();
    const before = allocatedBytes(store);
    await fill(cluster, blocks);
    const written = allocatedBytes(store) - before;
    note(`Removing a volume of ${blocks} blocks of 4 KiB`);
    const largeMs = await removal(admin);
    await collect(admin);
    const left = Math.max(0, allocatedBytes(store) - before);

    const [pairs, smallMs]: [Pair[], number[]] = [[], []];
    let lastMs = 0;
    for (let pair = 0; pair < PAIRS; pair++) {
      await fill(cluster, PAIR_BLOCKS);
      // The baseline is as long as the previous cycle. The first cycle has no predecessor, so its baseline follows it.
      const aloneBefore = pair % 2 === 1 ? await foreground.during(sleep(lastMs)) : null;
      smallMs.push(await removal(admin));
      const began = performance.now();
      const beside = await foreground.during(collect(admin));
      lastMs = performance.now() - began;
      const alone = aloneBefore ?? (await foreground.during(sleep(lastMs)));
      pairs.push({ ours: percentile(beside, 99), peer: percentile(alone, 99) });
    }
    const { ours, peer } = middlePair(pairs);
    return [
      figure('volume rm, until it is answered', largeMs, median(smallMs), 'ms', { of: 'ours', limit: 100 }),
      figure('space of the volume that collection gave back', (100 * (written - left)) / written, null, '%', null),
      figure('space of the volume that is left after collection', left / 1024, null, 'KiB', { of: 'ours', limit: 0 }),
      figure(`foreground write beside collection, p99, middle of ${PAIRS} pairs`, ours, peer, 'ms', {
        of: 'ratio',
        limit: 1.2,
      }),
    ];
  });
}

/** A guest that overwrites data sequentially, one write at a time. */
class Foreground {
  private readonly client: NbdClient;
  private readonly prng = new Prng(1);

  constructor(client: NbdClient) {
    this.client = client;
  }

  async prepare(): Promise<void> {
    const whole = Array.from({ length: FOREGROUND_BYTES / SUB_BLOCK_BYTES }, (_, place) => place * SUB_BLOCK_BYTES);
    await writeAll(this.client, whole, SUB_BLOCK_BYTES);
    await this.writes(80 * WRITES);
  }

  /** Returns the latency of each write, in milliseconds, until `work` has ended. */
  async during(work: Promise<unknown>): Promise<number[]> {
    let ended = false;
    const watched = work.finally(() => {
      ended = true;
    });
    const times: number[] = [];
    while (!ended) times.push(...(await this.writes(WRITES)));
    await watched;
    return times;
  }

  private writes(count: number): Promise<number[]> {
    return timed(count, () =>
      this.client.write(this.prng.below(FOREGROUND_BYTES / 4096) * 4096, DATA.subarray(0, 4096)),
    );
  }
}

async function fill(cluster: Cluster, blocks: number): Promise<void> {
  await cluster.admin('n1').call('POST', '/v1/volumes', { name: 'removed', size: blocks * BLOCK_BYTES });
  const offsets = Array.from({ length: blocks }, (_, index) => index * BLOCK_BYTES);
  await withNbd(cluster.uri('removed', 'n1'), (client) => writeAll(client, offsets, 4096));
}

/** Returns the latency of the request. */
async function removal(admin: RawAdminClient): Promise<number> {
  const began = performance.now();
  await admin.call('DELETE', volumePath('removed'));
  return performance.now() - began;
}
