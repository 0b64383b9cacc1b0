/** What hosts can share: a GlusterFS volume that each has mounted, or a Ceph cluster beside them. */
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

/** By wall clocks that are further apart, who has signed in for files would not be let in any more. */
const JUMP_SECONDS = 6 * 3600;
const BUILD = join(import.meta.dirname, '../../scripts/build-rados.sh');
const DISK_BYTES = 1 << 29;

export interface SharedStore {
  readonly upArguments: readonly string[];
  /** How far wall clocks may be wrong. */
  readonly jumpSeconds: number;
  /** What a host mounts, and where. The cluster does not run. */
  mountFor(cluster: Cluster, node: string): Promise<readonly [from: string, to: string] | null>;
  /** A node.toml that was written for one host. */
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
    // Ceph itself asks for clocks that are about right.
    jumpSeconds: 0,
    mountFor: async () => null,
    configured: (config) => config,
    setFull: (full) => setFull(ceph, full),
  };
};
