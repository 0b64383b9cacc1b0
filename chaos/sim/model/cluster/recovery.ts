/**
 * Runs `node recover` and `cluster restore`. They work on a real Raft directory, which exists only for the call. No
 * node runs meanwhile, so the real I/O cannot reorder anything.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLog } from '../../../../src/base/index.ts';
import type { NodeConfig } from '../../../../src/daemon/config.ts';
import { LevelStorage, Survivor } from '../../../../src/raft/index.ts';
import type { RecoveryEnvironment } from '../../../../src/recovery/preparation.ts';
import { recover } from '../../../../src/recovery/recover.ts';
import { restore } from '../../../../src/recovery/restore.ts';
import { Registry } from '../../../../src/registry/index.ts';
import { Host } from '../../host.ts';
import type { Cluster } from './cluster.ts';
import { configOf, VERSION } from './config.ts';
import type { RegistryState } from './registry-log.ts';

/** The Raft log of node `name` ends at `state`. */
export function recoverNode(cluster: Cluster, name: string, state: RegistryState): Promise<void> {
  return inDirectory(cluster, name, async (config, environment) => {
    await withStorage(config, (storage) => Survivor.plant(storage, name, state.entries, state));
    await recover(config, true, environment);
  });
}

/** `backup` is the content of a file that `cluster backup` wrote. */
export function restoreCluster(cluster: Cluster, name: string, backup: Uint8Array | null): Promise<void> {
  return inDirectory(cluster, name, async (config, environment) => {
    const file = join(config.dataDirectory, 'backup.gz');
    if (backup !== null) writeFileSync(file, backup);
    await restore(config, backup === null ? null : file, environment);
  });
}

/** The cluster's registry log continues from the Raft log that `work` leaves. */
async function inDirectory(
  cluster: Cluster,
  name: string,
  work: (config: NodeConfig, environment: RecoveryEnvironment) => Promise<void>,
) {
  const directory = mkdtempSync(join(tmpdir(), 'arch-model-'));
  try {
    const config = configOf(name, cluster.settings, directory);
    const { clock } = new Host(name, cluster.time.scheduler, 1, () => undefined);
    const localBases = cluster.localBasesOf(name);
    await work(config, { clock, version: VERSION, localBases, openStore: async () => cluster.faults.plaintext });
    const registry = new Registry();
    const { index, term } = await withStorage(config, (storage) => Survivor.open(storage, registry));
    cluster.log.restart({ index, term, entries: [...registry.entries()] });
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

async function withStorage<Result>(
  { name, raftDirectory }: NodeConfig,
  work: (storage: LevelStorage) => Promise<Result>,
): Promise<Result> {
  const storage = await LevelStorage.open({ id: name, directory: raftDirectory, bootstrap: [], log: silentLog });
  return work(storage).finally(() => storage.close());
}
