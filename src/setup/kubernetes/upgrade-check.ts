/** The check before `helm upgrade`, beside the running node of one voter's host. It changes nothing. */
import { ArchipelagoError, type Clock, pathExists } from '../../base/index.ts';
import { loadConfig, type NodeConfig } from '../../daemon/config.ts';
import { checkCertificate } from '../../sockets/certificates.ts';
import { isFree, listeners } from '../local/ports.ts';
import type { NodeState } from './node-state.ts';
import { findUnlockedCluster, refuseOtherCluster, refuseOtherLocation } from './store-checks.ts';

/** Throws unless the host's member could start with the new settings. */
export async function checkUpgrade(state: NodeState, clock: Clock): Promise<void> {
  const planned = state.planAnyMember();
  const { http, objects, raftDirectory, file } = planned;
  if (http.listen?.tls) checkCertificate('http', http.listen.tls);
  if (objects?.tls) checkCertificate('objects', objects.tls);
  const storeCluster = await findUnlockedCluster(planned, clock);
  if (!pathExists(file) || !pathExists(raftDirectory)) return;
  const current = loadConfig(file);
  refuseOtherLocation(planned.store, current.store);
  refuseOtherCluster(storeCluster, current.clusterId);
  await refuseUsedPorts(planned, current);
}

async function refuseUsedPorts(planned: NodeConfig, current: NodeConfig): Promise<void> {
  const own = listeners(current).map(({ port }) => port);
  for (const { key, host, port } of listeners(planned)) {
    if (own.includes(port) || (await isFree(host, port))) continue;
    throw new ArchipelagoError('in-use', `port ${port} of ${host} ('${key}') is in use`, {
      hint: "choose another one in the chart's `ports`",
    });
  }
}
