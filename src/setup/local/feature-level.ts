/**
 * Raises the feature level during `up`: always for a new cluster, and for an existing one once no member needs the
 * older version.
 */

import { describeExempted } from '../../api/text/many-writers.ts';
import { describeChanges } from '../../api/text/upgrade-changes.ts';
import { ArchipelagoError, supports } from '../../base/index.ts';
import { visible } from '../../terminal/text.ts';
import { wrap } from '../../terminal/wrap.ts';
import type { ReadyNode, StartingCluster } from './starting-cluster.ts';

/** Resolves when every node is at the newest level. */
export async function raiseNewCluster(
  starting: StartingCluster,
  members: readonly ReadyNode[],
  version: string,
): Promise<void> {
  // Other hosts have joined since an interrupted `up`. The cluster is in use, so raising is left to the operator.
  if (hasOtherMembers(members)) return;
  const others = otherVersions(members, version);
  if (others.length > 0) {
    throw new ArchipelagoError(
      'conflict',
      `the new cluster needs version ${version} for the newest feature level: ${others.join(', ')}`,
      {
        hint: 'restart the nodes with `archipelago down` and `archipelago up`, or add --keep-level',
      },
    );
  }
  const behind = members.filter(({ view }) => view.level < view.latestLevel);
  if (behind.length === 0) return;
  const { level } = await raise(starting, members);
  // A follower refuses the commands of the new level until it has applied the change.
  for (const { node } of behind) {
    await starting.poll(async () =>
      (await starting.retry(node, (request) => request('clusterStatus'))).level >= level ? true : null,
    );
  }
}

/** Returns the new level, or null if it is unchanged. The cluster is already in use, so a failure is only reported. */
export async function finishUpgrade(
  starting: StartingCluster,
  members: readonly ReadyNode[],
  { version, note }: { version: string; note(line: string): void },
  interrupted: AbortSignal,
): Promise<number | null> {
  const isFinished = members.some(({ view }) => view.level >= view.latestLevel);
  if (members.length === 0 || isFinished || hasOtherMembers(members) || otherVersions(members, version).length > 0)
    return null;
  try {
    const { node, view } = members[0]!;
    if (!supports(view.level, 'oneWriter') && supports(view.latestLevel, 'oneWriter')) {
      starting.beginStep('checking the changed defaults');
      const { changes } = await starting.retry(node, (request) => request('upgradePlan'));
      for (const line of describeChanges(changes, wrap).split('\n')) note(line);
    }
    const { level, manyWriters } = await raise(starting, members);
    for (const line of describeExempted(manyWriters)) note(visible(line));
    return level;
  } catch (error) {
    if (interrupted.aborted) throw error;
    note(
      `The upgrade is not finished: ${ArchipelagoError.from(error, 'raising the level').message}. ` +
        'See `archipelago cluster upgrade`.',
    );
    return null;
  }
}

function raise(starting: StartingCluster, members: readonly ReadyNode[]) {
  starting.beginStep('raising the feature level');
  return starting.retry(members[0]!.node, (request) => request('finishUpgrade'));
}

/** Returns true if the cluster has a member outside this directory. */
function hasOtherMembers(members: readonly ReadyNode[]): boolean {
  const own = new Set(members.map(({ node }) => node.config.name));
  return members.some(({ view }) => view.nodes.some(({ name }) => !own.has(name)));
}

/**
 * Lists the nodes that run another version. Each version comes from the node's own response, because on a slow host its
 * peers' status requests time out and show it as down.
 */
function otherVersions(members: readonly ReadyNode[], version: string): string[] {
  return members.flatMap(({ node, view }) =>
    view.nodes
      .filter((each) => each.name === node.config.name && each.version !== version)
      .map((each) => `node ${each.name} runs ${each.version}`),
  );
}
