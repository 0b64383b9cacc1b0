import type { Cluster } from './cluster.ts';
import type { Writer } from './writer.ts';

const OTHER = { n1: 'n2', n2: 'n3', n3: 'n1' } as const;
export type NodeName = keyof typeof OTHER;

/**
 * Restarts each node in turn with another version. The writer first moves to another node, as clients do before an
 * upgrade.
 */
export async function replaceNodes(
  cluster: Cluster,
  launcher: string,
  writer: Writer,
  check: (replaced: string) => Promise<void> = async () => undefined,
  nodes: readonly NodeName[] = ['n1', 'n2', 'n3'],
): Promise<void> {
  cluster.launcher = launcher;
  for (const node of nodes) {
    await writer.verifyAndReattach(cluster.uri('disk', OTHER[node]));
    writer.resume();
    await writer.progress(30);
    await cluster.migrate('disk', node);
    await writer.progress(30);
    await cluster.terminate(node);
    await writer.progress(30);
    await cluster.start(node);
    await cluster.ready(node);
    // Either version snapshots what the other one owned.
    await cluster.json('volume', 'snapshot', 'disk', `${node}-${writer.acknowledged}`);
    await check(node);
  }
}
