/** Starts a store with Archipelago and its peers on it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { prepareCluster } from '../../chaos/process/cluster.ts';
import { buildBinding, startBenchCeph } from '../support/ceph.ts';
import type { Undoing } from '../support/interruptible.ts';
import { type Archipelago, accessCluster } from './archipelago.ts';
import type { Access } from './backend.ts';
import { countDevice, countOsd, type StoreCounts } from './counters.ts';
import { Nbdkit, Qcow2 } from './file-peers.ts';
import { RbdImages } from './librbd.ts';
import type { PeerName } from './loads.ts';
import { DiskSupply } from './supply.ts';

export interface FixtureOptions {
  readonly peers: boolean;
  /** The directory of another checkout to measure. */
  readonly against: string | null;
}

export interface Fixture {
  readonly signal: AbortSignal;
  readonly ours: Archipelago;
  readonly otherCheckout: Archipelago | null;
  readonly peers: Partial<Record<PeerName, Access>>;
  readonly supply: DiskSupply;
  count(): Promise<StoreCounts>;
}

export async function startFileFixture(undoing: Undoing, options: FixtureOptions): Promise<Fixture> {
  const { atEnd } = undoing;
  const directory = mkdtempSync(join(tmpdir(), 'bench-'));
  atEnd(() => rmSync(directory, { recursive: true, force: true }));
  const peers = {
    nbdkit: new Nbdkit(join(directory, 'nbdkit'), atEnd),
    qcow2: new Qcow2(join(directory, 'qcow2'), atEnd),
  };
  return { ...(await startClusters(undoing, options, null, peers)), count: async () => countDevice(directory) };
}

export async function startCephFixture(undoing: Undoing, options: FixtureOptions): Promise<Fixture> {
  await buildBinding();
  if (options.against !== null) await buildBinding(options.against);
  const confFile = await startBenchCeph(undoing);
  const images = new RbdImages(confFile, undoing.signal);
  const peers = {
    'librbd, no cache': images.access('none'),
    'librbd, write-around cache': images.access('writearound'),
    'librbd, write-back cache': images.access('writeback'),
  };
  return { ...(await startClusters(undoing, options, confFile, peers)), count: () => countOsd(confFile) };
}

async function startClusters(
  { atEnd, signal }: Undoing,
  options: FixtureOptions,
  cephConfFile: string | null,
  peers: Fixture['peers'],
): Promise<Omit<Fixture, 'count'>> {
  const start = async (checkout: string | null) => {
    // `up` cannot be interrupted. A signal from the cleanup of the previous fixture needs an event loop iteration.
    await sleep(1, undefined, { signal });
    const cluster = await prepareCluster(atEnd);
    if (checkout !== null) cluster.launcher = join(checkout, 'bin/archipelago.js');
    await cluster.up(...(cephConfFile === null ? [] : ['--store', 'rados', '--ceph-conf', cephConfFile]));
    return accessCluster(cluster, cephConfFile === null ? join(cluster.directory, 'store') : null);
  };
  const ours = await start(null);
  return {
    signal,
    ours,
    otherCheckout: options.against === null ? null : await start(options.against),
    peers: { ...(options.peers && peers), owner: ours.owner },
    supply: new DiskSupply(signal),
  };
}
