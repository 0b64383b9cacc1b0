/** No request waits for a stalled cache disk: neither one of another volume, nor one whose data is cached. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { it } from 'vitest';
import { STALLING_DISK_TOOLS } from '../../../chaos/process/stalling-disk.ts';
import { Prng } from '../../../src/base/index.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { upArguments } from '../support/cluster.ts';
import { addExtents, PAGE, PAGES, StallingNode } from '../support/stalls.ts';
import { eventually } from '../support/wait.ts';

async function counter({ cluster }: StallingNode, name: string): Promise<number> {
  return Number(new RegExp(`^archipelago_disk_cache_${name} (.*)`, 'm').exec(await cluster.admin('n1').metrics())![1]);
}

async function start(type: 'ext4' | 'xfs'): Promise<StallingNode> {
  const cacheIn = (directory: string) => ['--disk-cache', directory, '--disk-cache-size', '256M'];
  const node = await StallingNode.start(type, async (disk) => [...(await upArguments({ nodes: 1 })), ...cacheIn(disk)]);
  await eventually(
    'the chunks are on the disk',
    async () => (await counter(node, 'written_bytes_total')) >= PAGES * PAGE,
  );
  return node;
}

/** A stall counts only if a read has reached the disk and missed its deadline, so this repeats it otherwise. */
async function stall(node: StallingNode, random: Prng, prepare: () => Promise<unknown>): Promise<void> {
  await eventually('a read meets the stall', async () => {
    await prepare();
    const before = await counter(node, 'errors_total');
    await node.expectUnaffected(
      () => Promise.all(Array.from({ length: 8 }, () => node.verify(random.below(PAGES)))),
      true,
    );
    return (await counter(node, 'errors_total')) > before;
  });
}

function stallAfterMount(node: StallingNode, random: Prng): Promise<void> {
  return stall(node, random, async () => {
    // Only the data of a snapshot survives the restart.
    await node.cluster.json('volume', 'snapshot', 'db', `s${random.next32()}`);
    for (let page = PAGES - 1; page >= 0; page--) await node.verify(page);
    await node.remount(() => addExtents(join(node.disk.directory, 'n1'), '.chunks'));
    await eventually('the cache has loaded its indexes', async () => (await counter(node, 'used_bytes')) > 0);
  });
}

async function stallUnderLoad(node: StallingNode, random: Prng): Promise<void> {
  const stopGuest = node.startGuest(random, (page) => (random.chance(0.2) ? node.write(page) : node.verify(page)));
  await stall(node, random, async () => {
    const before = await counter(node, 'hits_total');
    await eventually('the disk has rested', async () => (await counter(node, 'hits_total')) > before);
    await sleep(random.below(500));
  });
  await stopGuest();
}

requireTools([...CEPH_TOOLS, ...STALLING_DISK_TOOLS, 'mkfs.xfs'])('a stalled cache disk', () => {
  it('delays no request, just after a mount', async () => {
    const node = await start('ext4');
    await stallAfterMount(node, new Prng(1));
  });

  for (const type of ['ext4', 'xfs'] as const)
    it(`delays no request in 25 stalls of ${type}, at random moments and just after a mount`, {
      timeout: 1_800_000,
    }, async () => {
      const node = await start(type);
      const random = new Prng(1);
      for (let count = 0; count < 25; count++) await (count % 5 === 0 ? stallAfterMount : stallUnderLoad)(node, random);
    });
});
