/** The store contract and the space reserve on Btrfs. */
import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { afterAll, beforeAll, it, onTestFinished } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { Turns } from '../../../src/base/index.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { done, expectCode, generationOf, owner, pattern } from '../../contract/store-support.ts';
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { openFiles, openTwice } from '../support.ts';

requireTools(['root', 'mkfs.btrfs'])('on Btrfs', () => {
  let disk: string;
  let unmount: () => void;
  beforeAll(() => {
    disk = mountSmall('btrfs', 2 ** 31, (end) => (unmount = end));
  });
  afterAll(() => unmount());

  it('an overwrite gets no space that the reserve has released', async () => {
    const small = mountSmall('btrfs', 2 ** 28, onTestFinished);
    const store = await openFiles(`${small}/store`, { reserve: 'maintain', clock: new ManualClock() });
    onTestFinished(() => store.close());
    const volume = await owner(store);
    const object = volume.object(generationOf(1), 1);
    const overwrite = () => done((waiter) => object.write(0, pattern(2, 4096), waiter));
    await done((waiter) => object.create(0, pattern(1, 8192), waiter));
    await volume.sync();
    fillUp(`${small}/filler`);
    for (const piece of [128, 129, 130, 131]) rmSync(`${small}/store/reserve/${piece}`);
    execFileSync('sync', ['-f', small]);
    await store.status();
    await expectCode(overwrite(), 'no-space');
    rmSync(`${small}/filler`);
    execFileSync('sync', ['-f', small]);
    await overwrite();
  });

  blockStoreContract('file', () => openTwice({ takeovers: new Turns() }, disk), {
    guardsObjects: false,
    randomRuns: 10,
  });
});
