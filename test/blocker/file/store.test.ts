import { blockStoreContract } from '../../contract/block-store.ts';
import { openTwice } from '../support.ts';

blockStoreContract('file', () => openTwice(), { guardsObjects: false });
