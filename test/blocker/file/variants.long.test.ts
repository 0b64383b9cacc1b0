/** The store contract on the other configurations of the `file` store. */
import { Turns } from '../../../src/base/index.ts';
import { blockStoreContract } from '../../contract/block-store.ts';
import { openTwice } from '../support.ts';

blockStoreContract('file, with a thread for logs', () => openTwice({ takeovers: new Turns() }), {
  guardsObjects: false,
  randomRuns: 2,
});

// The descriptor cache is under constant pressure.
blockStoreContract('file, 2 descriptors', () => openTwice({ maxDescriptors: 2 }), { guardsObjects: false });

blockStoreContract('file, 2 descriptors, without blocking', () => openTwice({ maxDescriptors: 2, neverBlocks: true }), {
  guardsObjects: false,
});

blockStoreContract('file, shared by several hosts', () => openTwice({ sharedDirectory: true }), {
  guardsObjects: false,
  randomRuns: 10,
});
