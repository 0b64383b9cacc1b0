/** The cluster fixture for ownership tests. */
import { Cluster, type ClusterOptions, type Node } from '../../chaos/sim/ownership/cluster.ts';
import type { VolumeId } from '../../src/base/index.ts';
import type { Volume } from '../../src/volume/volume.ts';

/** The cluster of the current test. */
export let cluster: Cluster;

export function startCluster(nodes: readonly string[], options?: ClusterOptions): Cluster {
  cluster = new Cluster(nodes, options);
  return cluster;
}

/** Node a owns the volume 'v' of eight blocks. */
export async function ownedByA(nodes = ['a', 'b', 'c']): Promise<Cluster> {
  startCluster(nodes);
  const { id } = cluster.create('v', 8);
  await cluster.until(cluster.node('a').volumes.own(id));
  return cluster;
}

/** Stalls a node's control process: its data process receives no updates, and holds its responses. */
export function controlStandsStill(name: string): Node & { behind: (() => void)[] } {
  const node = cluster.node(name);
  Object.assign(node.lease, { deadlineMs: 0 });
  return Object.assign(node, { behind: [] as (() => void)[] });
}

export const attach = (node: string) => cluster.until(cluster.node(node).volumes.attach('v'));
export const volumeId = () => cluster.record('v').id;
export const target = (name: string): Node & { name: string } => cluster.node(name);
export const handOver = (from: string, to: string) => cluster.node(from).volumes.handOver(volumeId(), target(to));
/** Returns the volume 'v' in a node's process. */
export const volumeAt = (node: string) =>
  (cluster.node(node).volumes as unknown as { volumeById(id: VolumeId): Volume }).volumeById(volumeId());
