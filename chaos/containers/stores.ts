/** The stores that hosts can share: a GlusterFS volume that each host mounts, or a Ceph cluster. */
import { cpSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type CephCluster, NAMESPACE_PREFIX, startCeph, stopCeph } from '../ceph/cluster.ts';
import { setFull } from '../ceph/full.ts';
import type { Cluster } from '../process/cluster.ts';
import type { AtEnd } from '../process/ending.ts';
import { startGluster } from '../process/gluster.ts';
import { run } from '../process/programs.ts';
import { bridgeAddress } from './host.ts';

/** With a larger wall clock skew, gateways would reject valid authentication tokens. */
const JUMP_SECONDS = 6 * 3600;
const BUILD = join(import.meta.dirname, '../../scripts/build-rados.sh');
const DISK_BYTES = 1 << 29;

export interface SharedStore {
  readonly upArguments: readonly string[];
  /** The maximum error of a wall clock. */
  readonly jumpSeconds: number;
  /** Returns the mount that a host needs. The cluster must be stopped. */
  mountFor(cluster: Cluster, node: string): Promise<readonly [from: string, to: string] | null>;
  /** Adapts a node.toml that was written for a single host. */
  configured(config: string): string;
  setFull(full: boolean): Promise<void>;
}

export type StartStore = (atEnd: AtEnd) => Promise<SharedStore>;

export const glusterStore: StartStore = async (atEnd) => {
  const gluster = await startGluster(atEnd, DISK_BYTES);
  const mounts = mkdtempSync(join(tmpdir(), 'mounts-'));
  atEnd(() => rmSync(mounts, { recursive: true }));
  return {
    upArguments: [],
    jumpSeconds: JUMP_SECONDS,
    async mountFor(cluster, node) {
      const [from, to] = [join(mounts, node), join(cluster.directory, 'store')];
      await gluster.mount(from);
      if (!existsSync(join(from, 'store'))) cpSync(to, join(from, 'store'), { recursive: true });
      return [join(from, 'store'), to];
    },
    configured: (config) => config.replace(/^\[store\]$/m, '[store]\nsharedDirectory = true'),
    setFull: (full) => gluster.setFull(full),
  };
};

export const cephStore: StartStore = async (atEnd) => {
  await run('sh', [BUILD]);
  const directory = mkdtempSync(join(tmpdir(), 'ceph-'));
  atEnd(() => stopCeph(directory, true));
  const ceph: CephCluster = await startCeph({ directory, osds: 1, address: await bridgeAddress() });
  return {
    upArguments: [
      '--store=rados',
      `--ceph-conf=${ceph.confFile}`,
      `--ceph-user=client.${ceph.user}`,
      `--ceph-namespace=${NAMESPACE_PREFIX}hosts`,
    ],
    // Ceph itself requires roughly correct clocks.
    jumpSeconds: 0,
    mountFor: async () => null,
    configured: (config) => config,
    setFull: (full) => setFull(ceph, full),
  };
};
