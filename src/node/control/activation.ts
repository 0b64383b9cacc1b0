/** The order in which a new data process is put into use: the store, admission, the floor and a liveness epoch. */

import { ArchipelagoError } from '../../base/index.ts';
import type { DataChannel } from '../../cluster/data-child.ts';
import { advertisedAddresses } from '../../daemon/announced.ts';
import { bootId } from '../../daemon/boot-id.ts';
import { PERMANENT_STORE_ERRORS } from '../../daemon/open-store.ts';
import { VERSION } from '../../daemon/version.ts';
import type { Components } from './components.ts';

export async function activateDataProcess(node: Components, channel: DataChannel): Promise<void> {
  node.liveness.end();
  const { config } = node;
  // Once this node has joined or started, a missing store means a wrong path or mount, and must not be created again.
  const storeExists = config.join !== null || node.registry.node(config.name) !== null;
  const started = await channel.request('start', { config, bootId: bootId(), storeExists }).catch((error: unknown) => {
    const { code, message, hint } = ArchipelagoError.from(error, 'starting the data process');
    // A new data process would fail in the same way.
    if (!PERMANENT_STORE_ERRORS.includes(code)) throw error;
    node.log.error({ code, error: message, hint }, 'stopping: the store cannot be used');
    process.exit(1);
  });
  config.storeIdentity = started.storeIdentity;
  node.services.drainMark.use(channel);
  await node.admission.admit(channel);
  node.leaderNotice.use(channel);
  node.space.opened(started.store);
  await node.mountCheck?.begin(channel);
  const start = {
    type: 'startNode',
    name: config.name,
    peerId: node.links.ownPeerId,
    controlAddresses: advertisedAddresses(config, 'control', node.links.addresses),
    dataAddresses: advertisedAddresses(config, 'data', started.addresses),
    version: VERSION,
  } as const;
  await node.floor.raise(start);
  await node.membership.placement.publishBeforeStart();
  const livenessEpoch = await node.liveness.begin(channel, start);
  node.initialLevel?.registered(livenessEpoch);
}
