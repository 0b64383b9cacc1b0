/** While the disk of a directory store stalls, the data process still serves what does not need that disk. */
import { setTimeout as sleep } from 'node:timers/promises';
import { it } from 'vitest';
import { STALLING_DISK_TOOLS } from '../../../chaos/process/stalling-disk.ts';
import { Prng } from '../../../src/base/index.ts';
import { requireTools } from '../../support/tools.ts';
import { PAGE, PAGES, StallingNode } from '../support/stalls.ts';

const start = (type: 'ext4' | 'xfs') =>
  StallingNode.start(type, async (disk) => ['--nodes', '1', '--store', 'file', '--store-directory', `${disk}/store`]);

/** Reads, overwrites, first writes to a block, removals and flushes. They outnumber the threads of the pool. */
function everyRequest(node: StallingNode, random: Prng): Promise<unknown> {
  const { db } = node;
  const block = (1 + random.below(15)) << 22;
  return Promise.all([
    ...Array.from({ length: 32 }, () => node.verify(random.below(PAGES))),
    ...Array.from({ length: 32 }, () => node.write(random.below(PAGES))),
    ...Array.from({ length: 32 }, () => db.read(0, 1 << 20)),
    db.write(block + 100 * PAGE, Buffer.alloc(PAGE, 1)).then(() => db.zero(block, 1 << 22)),
    db.flush(),
  ]);
}

/** In half of the stalls, the file with the data is open already. */
async function stallAfterMount(node: StallingNode, random: Prng): Promise<void> {
  await node.remount();
  if (random.chance(0.5)) await node.db.read(16 << 20, PAGE);
  else await node.verify(0);
  await node.expectUnaffected(() => everyRequest(node, random), false);
}

async function stallUnderLoad(node: StallingNode, random: Prng): Promise<void> {
  const stopGuest = node.startGuest(random, (page) => (random.chance(0.5) ? node.write(page) : node.verify(page)));
  await sleep(100 + random.below(300));
  const snapshot = () => node.cluster.json('volume', 'snapshot', 'db', `s${random.next32()}`);
  await node.expectUnaffected(() => Promise.all([everyRequest(node, random), random.chance(0.3) && snapshot()]), false);
  await stopGuest();
}

requireTools([...STALLING_DISK_TOOLS, 'mkfs.xfs'])('a stalled disk of a directory store', () => {
  it('delays no read of a hole under load', async () => {
    const node = await start('ext4');
    await stallUnderLoad(node, new Prng(1));
  });

  for (const type of ['ext4', 'xfs'] as const)
    it(`delays no read of a hole in 25 stalls of ${type}`, { timeout: 1_800_000 }, async () => {
      const node = await start(type);
      const random = new Prng(1);
      for (let count = 0; count < 25; count++) await (count % 5 === 0 ? stallAfterMount : stallUnderLoad)(node, random);
    });
});
