/** The sealed files of an encrypted cluster's nodes. */
import { readFileSync } from 'node:fs';
import { nodePaths } from '../../../src/daemon/layout.ts';
import type { Cluster } from './cluster.ts';
import { eventually } from './wait.ts';

export async function whenSealed({ directory, names }: Cluster, nodes = names): Promise<void> {
  const isSealed = (node: string) => readFileSync(nodePaths(directory, node).log, 'utf8').includes('files are sealed"');
  await eventually('the nodes have sealed their files', () => nodes.every(isSealed), 60_000);
}
