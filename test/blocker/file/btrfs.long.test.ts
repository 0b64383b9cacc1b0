/** The store contract on Btrfs. */
import { afterAll, beforeAll } from 'vitest';
import { Turns } from '../../../src/base/index.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { openTwice } from '../support.ts';

requireTools(['root', 'mkfs.btrfs'])('on Btrfs', () => {
  let disk: string;
  let unmount: () => void;
  beforeAll(() => {
    disk = mountSmall('btrfs', 2 ** 31, (end) => (unmount = end));
  });
  afterAll(() => unmount());

  blockStoreContract('file', () => openTwice({ takeovers: new Turns(), reserve: 'maintain' }, disk), {
    guardsObjects: false,
    randomRuns: 10,
  });
});
