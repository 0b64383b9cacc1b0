import { encryptStore, type NodeStore, openMemoryStore } from '../../src/blocker/index.ts';
import { MasterKey } from '../../src/crypto/master-key.ts';

export const openEncryptedMemoryStore = (): NodeStore => encryptStore(openMemoryStore(), new MasterKey());
