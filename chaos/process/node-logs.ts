/** The logs of a soak's nodes. */
import { copyFileSync, mkdtempSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodePaths } from '../../src/daemon/layout.ts';
import type { Cluster } from './cluster.ts';

/** To its clients, a crash looks like one of the injected kills. `pattern` selects the lines. */
export function crashesOf({ directory, names }: Cluster, pattern = /stopping: unexpected error/): string[] {
  const lines = names.flatMap((node) => readFileSync(nodePaths(directory, node).log, 'utf8').split('\n'));
  return lines.filter((line) => pattern.test(line));
}

/** Copies the logs to a directory that outlasts the cluster, and returns it. */
export function saveLogs({ directory, names }: Cluster): string {
  const saved = mkdtempSync(join(tmpdir(), 'soak-logs-'));
  for (const node of names) copyFileSync(nodePaths(directory, node).log, join(saved, `${node}.log`));
  return saved;
}
