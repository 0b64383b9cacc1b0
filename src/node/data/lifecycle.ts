/** The steps of a data process's start and exit that protect acknowledged writes. */
import type { Log } from '../../base/index.ts';
import type { NodeStore } from '../../blocker/index.ts';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { openStore, type StoreRole } from '../../daemon/open-store.ts';
import type { NbdServer } from '../../gateway/nbd/server.ts';
import type { NetHost } from '../../net/index.ts';
import { endLeftoverIndex } from './index-launcher.ts';
import type { DataServices } from './services.ts';

/** Returns the store once the index process of the previous data process can no longer write to it. */
export async function openAsSuccessor(
  config: NodeConfig,
  exists: boolean,
  log: Log,
  role: StoreRole,
): Promise<NodeStore> {
  const [store] = await Promise.all([
    openStore(config, exists, log, role),
    endLeftoverIndex({ config, clock: systemClock, log }),
  ]);
  return store;
}

interface ExitingProcess extends Pick<DataServices, 'index' | 'volumes'> {
  readonly servers: readonly NbdServer[];
  readonly net: NetHost;
  readonly nodeStore: NodeStore;
}

/**
 * The exit may complete a lazy unmount or precede a reboot, after which only flushed writes count (ADR 9). The writes
 * that wait for a displaced store must complete before the flush, so every path to their clients is closed first.
 */
export async function flushToExit({ servers, index, net, nodeStore, volumes }: ExitingProcess): Promise<void> {
  for (const server of servers) void server.close({ signal: AbortSignal.abort() });
  await Promise.all([index.stop(), net.stop()]);
  nodeStore.pin?.release();
  await volumes.flushAll();
}
