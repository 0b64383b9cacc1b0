/** Two clusters on one Ceph, with and without the write log, and the figures that compare them. */
import { readFileSync, writeFileSync } from 'node:fs';
import { parse, stringify } from 'smol-toml';
import { countOsds } from '../../chaos/ceph/counters.ts';
import type { Cluster } from '../../chaos/process/cluster.ts';
import { nodePaths } from '../../src/daemon/layout.ts';
import { type Archipelago, startArchipelago } from '../disks/archipelago.ts';
import { startCephStore } from '../disks/fixture.ts';
import { DiskSupply } from '../disks/supply.ts';
import type { BenchResult } from '../main.ts';
import { figure } from '../support/figures.ts';
import type { Undoing } from '../support/interruptible.ts';

export interface Sides {
  readonly signal: AbortSignal;
  readonly logged: Archipelago;
  readonly unlogged: Archipelago;
  readonly supply: DiskSupply;
  countOsdOperations(): Promise<number>;
}

export async function startSides(undoing: Undoing): Promise<Sides> {
  const { signal } = undoing;
  const { ceph } = await startCephStore(undoing, { peers: [], against: null }, 'replicated');
  const logged = await startArchipelago(undoing, null, ceph);
  const unlogged = await startArchipelago(undoing, null, ceph);
  await disableLog(unlogged.cluster);
  const countOsdOperations = async () => (await countOsds(ceph.confFile)).operations;
  return { signal, logged, unlogged, supply: new DiskSupply(signal), countOsdOperations };
}

async function disableLog(cluster: Cluster): Promise<void> {
  // A stopped cluster does not list its nodes.
  const { names } = cluster;
  await cluster.down();
  for (const node of names) {
    const file = nodePaths(cluster.directory, node).config;
    const config = parse(readFileSync(file, 'utf8'));
    writeFileSync(file, stringify({ ...config, volume: { ...(config.volume as object), writeLogBytes: 0 } }));
  }
  await cluster.up();
}

/** Prints both values, and their difference with its target. */
export function compareCosts(name: string, logged: number, unlogged: number, unit: string, limit: number) {
  return [
    figure(name, logged, unlogged, unit, null),
    figure(`${name}, added by the log`, logged - unlogged, null, unit, { of: 'ours', limit }),
  ] satisfies BenchResult[];
}
