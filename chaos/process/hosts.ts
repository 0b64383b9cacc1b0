/**
 * The nodes of a cluster as hosts of their own, as far as the store can tell: each has a mount of the shared directory
 * with caches of its own, and a boot id. Needs root.
 */
import { randomUUID } from 'node:crypto';
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nodePaths } from '../../src/node/local/layout.ts';
import type { Cluster } from './cluster.ts';
import type { GlusterVolume } from './gluster.ts';

const BOOT_ID = '/proc/sys/kernel/random/boot_id';
/**
 * For a shell in a new mount namespace, which has copies of all mounts: gives those of mapped volumes up. Whoever
 * unmaps one would else find its device in use for as long as the namespace is there.
 */
export const LEAVE_DEVICES = `awk '/ - fuse | \\/dev\\/(loop|nbd)/ { print $5 }' /proc/self/mountinfo | xargs --no-run-if-empty umount --lazy`;
/**
 * In a mount namespace of its own, from which nothing gets out: the store's place and the boot id become those of the
 * host.
 */
const BECOME = `mount --make-rprivate /; ${LEAVE_DEVICES}; mount --bind "$1" "$2" && mount --bind "$3" "$4" && shift 4 && exec "$@"`;

/**
 * Takes a cluster that runs on one host to as many hosts as it has nodes: it is stopped, its store copied to `volume`,
 * and each node's configuration gets the key. Then all are started again.
 */
export async function spreadOverHosts(cluster: Cluster, volume: GlusterVolume): Promise<void> {
  const store = join(cluster.directory, 'store');
  const { names } = cluster;
  const list = join(cluster.directory, 'cluster.json');
  const nodes = readFileSync(list);
  await cluster.down();
  writeFileSync(list, nodes);
  for (const [place, name] of names.entries()) {
    const host = join(cluster.directory, 'hosts', name);
    mkdirSync(host, { recursive: true });
    const mount = join(host, 'mount');
    await volume.mount(mount);
    if (place === 0) cpSync(store, join(mount, 'store'), { recursive: true });
    const bootId = join(host, 'boot-id');
    writeFileSync(bootId, `${randomUUID()}\n`);
    cluster.surroundings.set(name, [
      'unshare',
      '--mount',
      'sh',
      '-c',
      BECOME,
      'sh',
      join(mount, 'store'),
      store,
      bootId,
      BOOT_ID,
    ]);
    const { config } = nodePaths(cluster.directory, name);
    writeFileSync(config, readFileSync(config, 'utf8').replace(/^\[store\]$/m, '[store]\nsharedDirectory = true'));
  }
  for (const name of names) await cluster.start(name);
  await cluster.ready();
}
