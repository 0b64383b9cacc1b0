/**
 * Makes the nodes of a cluster look like separate hosts to the store: each gets its own boot id, and a mount of the
 * shared directory with its own caches. Requires root.
 */
import { randomUUID } from 'node:crypto';
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nodePaths } from '../../src/daemon/layout.ts';
import type { Cluster } from './cluster.ts';
import type { GlusterVolume } from './gluster.ts';

const BOOT_ID = '/proc/sys/kernel/random/boot_id';
/**
 * A script that unmounts mapped volumes in a new mount namespace. The namespace has copies of all mounts, which would
 * keep those devices busy for as long as it exists.
 */
export const LEAVE_DEVICES =
  "awk '/ - fuse | \\/dev\\/(loop|nbd)/ { print $5 }' /proc/self/mountinfo | xargs --no-run-if-empty umount --lazy";
/** A script for a private mount namespace: it binds the host's store directory and boot id. */
const BECOME =
  `mount --make-rprivate /; ${LEAVE_DEVICES}; ` +
  'mount --bind "$1" "$2" && mount --bind "$3" "$4" && shift 4 && exec "$@"';

/**
 * Moves each node of a single-host cluster to its own host. It stops the cluster, copies the store to `volume`, sets
 * `sharedDirectory` in each configuration, and starts the nodes again.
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
