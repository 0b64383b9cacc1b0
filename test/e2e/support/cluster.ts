/**
 * A cluster of real daemons that ends with the test, and its directory goes.
 *
 *     const cluster = await startCluster();
 *     await cluster.json('volume', 'create', 'disk', '--size', '64M');
 *     await cluster.kill('n2');
 *     await cluster.up();
 */
import { afterAll, afterEach, beforeAll, onTestFinished } from 'vitest';
import { startManager } from '../../../chaos/ceph/cluster.ts';
import { newPlace } from '../../../chaos/ceph/stores.ts';
import { type Cluster, type PrepareDirectory, prepareCluster } from '../../../chaos/process/cluster.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import { IS_LONG_TIER } from '../../support/long-only.ts';
import { sharedCeph } from './ceph.ts';
import { atTestEnd } from './processes.ts';

export type { CliResult, Cluster, ClusterStatus, VolumeInfo } from '../../../chaos/process/cluster.ts';

/** Allows for a busy machine. */
const UP_TIMEOUT_MS = 120_000;

export interface StartOptions {
  readonly nodes?: number;
  /** Defaults to ARCHIPELAGO_TEST_STORE, then `file`. A test that inspects or damages the store must set this. */
  readonly store?: 'file' | 'memory' | 'rados';
  /** Defaults to ARCHIPELAGO_TEST_ENCRYPTION. */
  readonly isEncrypted?: boolean;
  readonly prepare?: PrepareDirectory;
  /** The launcher of another version. */
  readonly launcher?: string;
}

/** Returns a cluster that is not started yet. It ends with the test, and prints its logs if the test fails. */
export async function newCluster(prepare?: PrepareDirectory): Promise<Cluster> {
  const cluster = await prepareCluster(atTestEnd, prepare);
  // Runs first, before the logs are removed.
  onTestFinished(({ task }) => {
    if (task.result?.state === 'fail') console.error(cluster.logTails());
  });
  return cluster;
}

/** Starts a cluster and waits until it is ready. It ends with the test. */
export async function startCluster({ prepare, launcher, ...options }: StartOptions = {}): Promise<Cluster> {
  const cluster = await newCluster(prepare);
  if (launcher !== undefined) cluster.launcher = launcher;
  cluster.isEncrypted = options.isEncrypted ?? cluster.isEncrypted;
  await cluster.up(...(await upArguments(options)));
  return cluster;
}

/**
 * Starts a cluster that all tests of a suite share. Call it in the suite's body, and use the getter in tests and hooks.
 */
export function shareCluster({ prepare, ...options }: StartOptions = {}): () => Cluster {
  let shared: Cluster | null = null;
  const ending = new Ending();
  beforeAll(async () => {
    shared = await prepareCluster(ending.add, prepare);
    shared.isEncrypted = options.isEncrypted ?? shared.isEncrypted;
    await shared.up(...(await upArguments(options)));
  }, UP_TIMEOUT_MS);
  afterEach(({ task }) => {
    if (task.result?.state === 'fail') console.error(shared?.logTails());
  });
  afterAll(() => ending.run());
  return () => {
    if (!shared) throw new Error('the cluster is not available until the tests run');
    return shared;
  };
}

export async function upArguments({ nodes, ...options }: StartOptions): Promise<string[]> {
  const store = options.store ?? process.env['ARCHIPELAGO_TEST_STORE'];
  const ceph = store === 'rados' ? await cephArguments() : [];
  return [...(nodes ? ['--nodes', String(nodes)] : []), ...(store ? ['--store', store] : []), ...ceph];
}

/** Returns the `up` options for a Ceph user with minimal capabilities. */
async function cephArguments(): Promise<string[]> {
  const ceph = await sharedCeph();
  // Volumes use their write log only while the pools have statistics.
  if (IS_LONG_TIER && process.env['ARCHIPELAGO_TEST_STORE'] === 'rados') await startManager(ceph);
  const { confFile, user, namespace } = newPlace(ceph);
  return ['--ceph-conf', confFile, '--ceph-user', `client.${user}`, '--ceph-namespace', namespace];
}
