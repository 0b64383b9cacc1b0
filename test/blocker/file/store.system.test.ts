import { blockStoreContract } from '../../contract/block-store.ts';
import { runsInTier } from '../../support/long-only.ts';
import { openTwice } from '../support.ts';

blockStoreContract('file', () => openTwice(), { guardsObjects: false, randomRuns: runsInTier(40) });
