/**
 * The check before `helm upgrade` and `helm rollback`, beside the node of one voter's host. It changes nothing. It runs
 * in the image that is about to be deployed, so the node and its files may be those of a later version.
 */
import { AdminClient } from '../../api/client/client.ts';
import { ArchipelagoError, type Clock, pathExists } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { checkCertificate } from '../../sockets/certificates.ts';
import { isUnfinished } from '../host/new-cluster.ts';
import { isFree, listeners } from '../local/ports.ts';
import { checkLevelOfBackup, checkLevelOfNode } from './level-check.ts';
import type { NodeState } from './node-state.ts';
import { findUnlockedCluster, refuseOtherCluster, refuseOtherLocation } from './store-checks.ts';

const NODE_TIMEOUT_MS = 15_000;

export interface UpgradeCheckEnvironment {
  readonly clock: Clock;
  readonly readBackupLevel: (config: NodeConfig) => Promise<number>;
}

/** Throws unless the host's member could start with this version and the new settings. */
export async function checkUpgrade(
  state: NodeState,
  { clock, readBackupLevel }: UpgradeCheckEnvironment,
): Promise<void> {
  const planned = state.planAnyMember();
  const { http, objects, raftDirectory } = planned;
  // First, because a later level may also have a store that this version cannot read.
  const isLevelChecked = await checkLevelOfNode(new AdminClient(http.socket, clock, { timeoutMs: NODE_TIMEOUT_MS }));
  if (http.listen?.tls) checkCertificate('http', http.listen.tls);
  if (objects?.tls) checkCertificate('objects', objects.tls);
  const clusterId = await findUnlockedCluster(planned, clock);
  const member = pathExists(raftDirectory) ? state.readIdentity() : null;
  if (member !== null) {
    refuseOtherLocation(planned.store, member.store);
    // A first node that has never started, as on a port that is in use, has not written to the store yet.
    if (clusterId !== null || !isUnfinished(planned.dataDirectory)) refuseOtherCluster(clusterId, member.clusterId);
    await refuseUsedPorts(planned, state.readPorts());
  }
  if (!isLevelChecked && clusterId !== null) await checkLevelOfBackup(() => readBackupLevel({ ...planned, clusterId }));
}

async function refuseUsedPorts(planned: NodeConfig, own: readonly number[]): Promise<void> {
  for (const { key, host, port } of listeners(planned)) {
    if (own.includes(port) || (await isFree(host, port))) continue;
    throw new ArchipelagoError('in-use', `port ${port} of ${host} ('${key}') is in use`, {
      hint: "choose another one in the chart's `ports`",
    });
  }
}
