/**
 * Refuses an image that cannot serve the cluster's feature level. Above its latest level, its nodes would exit at their
 * start. Below the floor, each replaced node would stall its pods until the last one is replaced.
 */
import type { AdminClient } from '../../api/client/client.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { VERSION } from '../../daemon/version.ts';
import { FLOOR_LEVEL, LATEST_LEVEL } from '../../registry/index.ts';

/**
 * Resolves to true if the host's node has confirmed that this version supports the level, and to false if it cannot: a
 * node without a lease or a quorum may have missed a change.
 */
export async function checkLevelOfNode(node: Pick<AdminClient, 'request' | 'checkReady'>): Promise<boolean> {
  const isReady = await node.checkReady().then(
    () => true,
    () => false,
  );
  // A broken cluster needs its upgrade or rollback most, so the caller has another source.
  const status = await node.request('clusterStatus').catch(() => null);
  if (status === null) return false;
  refuseLevel(status.level);
  // Only a node that serves has guests to stall. Any other may not have applied the raise yet.
  if (isReady) refuseBelowFloor(status.level);
  return isReady && status.quorum;
}

export async function checkLevelOfBackup(readLevel: () => Promise<number>): Promise<void> {
  const level = await readLevel().catch((cause: unknown) => {
    const { message } = ArchipelagoError.from(cause, 'reading the registry backup');
    throw new ArchipelagoError(
      'unavailable',
      `the feature level is unknown: this host has no ready node, and ${message}`,
      {
        cause,
        hint:
          `check the chart's \`store\`. If the cluster has never been above level ${LATEST_LEVEL}, ` +
          'add --no-hooks, which skips all checks',
      },
    );
  });
  refuseLevel(level);
  refuseBelowFloor(level);
}

function refuseBelowFloor(level: number): void {
  if (level >= FLOOR_LEVEL) return;
  const need = `a rolling upgrade to version ${VERSION} needs level ${FLOOR_LEVEL}`;
  throw new ArchipelagoError('unsupported-version', `the cluster is at feature level ${level}, but ${need}`, {
    hint:
      'either finish the upgrade to 0.7.0 first, with `archipelago cluster upgrade --finish`, or stop the pods that ' +
      'use its volumes, upgrade with --no-hooks, and delete all node pods at once',
  });
}

function refuseLevel(level: number): void {
  if (level <= LATEST_LEVEL) return;
  const limit = `version ${VERSION} supports only level ${LATEST_LEVEL}`;
  throw new ArchipelagoError('unsupported-version', `the cluster is at feature level ${level}, but ${limit}`, {
    hint:
      'a finished upgrade cannot be undone: keep the running version, or choose a newer one. If Helm now lists the ' +
      'release as pending-rollback, roll it back to the deployed revision of `helm history`',
  });
}
