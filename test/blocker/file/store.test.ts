import { blockStoreContract } from '../../contract/block-store.ts';
import { runsInTier } from '../../support/long-only.ts';
import { openTwice } from '../support.ts';

blockStoreContract('file, without blocking', () => openTwice({ neverBlocks: true }), {
  guardsObjects: false,
  randomRuns: runsInTier(12),
});
