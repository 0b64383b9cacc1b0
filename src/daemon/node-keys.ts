/**
 * The keys with which a control process seals files outside the store. They come from the store's own key slots, so a
 * node's disk has no slot that could outlive its removal, and a replaced key file needs no change of a sealed file.
 */
import { ArchipelagoError, type Clock, type Log, retryUntil, supports, withTimeout } from '../base/index.ts';
import type { NodeStore, StoreKeys } from '../blocker/index.ts';
import type { MasterKey } from '../crypto/master-key.ts';
import type { NodeConfig } from './config.ts';
import { PERMANENT_STORE_ERRORS, withStoreKeys } from './open-store.ts';
import { keyFileOf, readStoreKey } from './store-key.ts';

const UNLOCK_TIMEOUT_MS = 20_000;
const EXPORT_TIMEOUT_MS = 10_000;
const RETRY_MS = 1000;

/** For a process that has opened the store. */
export const nodeKeyOf = ({ keys }: Pick<NodeStore, 'keys'>): MasterKey => masterOf(keys).deriveNodeKey();

function masterOf(keys: StoreKeys | undefined): MasterKey {
  if (keys !== undefined) return keys.master;
  throw new ArchipelagoError('conflict', "the node's files are sealed, but its store is not encrypted", {
    hint: "the store has been replaced: check the mount or the pools, and 'store.keyFile'",
  });
}

export class NodeKeys {
  /** True while `waitForNodeKey` is waiting for the store. */
  isWaiting = false;
  private readonly config: Pick<NodeConfig, 'store' | 'clusterId'>;
  private readonly clock: Clock;
  private readonly log: Log;
  private unlocking: Promise<MasterKey> | null = null;

  constructor(config: Pick<NodeConfig, 'store' | 'clusterId'>, clock: Clock, log: Log) {
    this.config = config;
    this.clock = clock;
    this.log = log;
  }

  /** Whether the node must seal what it writes. After a restart, its level may lag behind its sealed files. */
  sealsAt(level: number): boolean {
    return keyFileOf(this.config.store) !== undefined && (supports(level, 'sealedFiles') || this.unlocking !== null);
  }

  /** Only the first successful call reads the key file and the store. */
  storeKey(): Promise<MasterKey> {
    this.unlocking ??= withStoreKeys(this.config.store, this.config.clusterId, masterOf).catch((error: unknown) => {
      this.unlocking = null;
      throw error;
    });
    return this.within(UNLOCK_TIMEOUT_MS, this.unlocking);
  }

  readonly nodeKey = async (): Promise<MasterKey> => (await this.storeKey()).deriveNodeKey();

  /** Returns the store's key slots. If the store fails, returns a new slot for the node's key file. */
  async exportSlots(): Promise<Buffer[]> {
    const { store, clusterId } = this.config;
    const reading = withStoreKeys(store, clusterId, (keys) => keys!.exportSlots());
    return this.within(EXPORT_TIMEOUT_MS, reading).catch(async () => [
      await (await this.storeKey()).wrap((await readStoreKey(store))!.bytes),
    ]);
  }

  /** For the start of a node, which must outlast an outage of the store. */
  readonly waitForNodeKey = async (): Promise<MasterKey> => {
    let reported = '';
    const retryOn = ({ code, message }: ArchipelagoError) => {
      if (PERMANENT_STORE_ERRORS.includes(code)) return false;
      if (message !== reported) this.log.warn({ error: message }, "waiting for the store, to unseal the node's files");
      reported = message;
      return true;
    };
    this.isWaiting = true;
    try {
      return await retryUntil({ clock: this.clock, timeoutMs: Infinity, intervalMs: RETRY_MS, retryOn }, this.nodeKey);
    } finally {
      this.isWaiting = false;
    }
  };

  private async within<Result>(timeoutMs: number, reading: Promise<Result>): Promise<Result> {
    await withTimeout(Promise.allSettled([reading]), timeoutMs, this.clock).catch(() => {
      throw new ArchipelagoError('timeout', `the store's key slots could not be read within ${timeoutMs / 1000} s`, {
        hint: 'check that the mount or Ceph responds',
      });
    });
    return reading;
  }
}
