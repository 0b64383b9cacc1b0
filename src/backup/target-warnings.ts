/** Detects a target that protects less than it seems to: one inside the store, or a plain one of an encrypted store. */
import { stat } from 'node:fs/promises';
import { dirname, isAbsolute } from 'node:path';
import { s3HostIdOf } from '../api/s3-host-id.ts';
import type { ClusterContext } from './context.ts';

const REQUEST = { timeoutMs: 5000 };

type Context = Pick<ClusterContext, 'target' | 'client'>;

/** The target must have been initialized through this context. */
export async function targetWarnings(context: Context): Promise<string[]> {
  // A warning is not worth a failed backup.
  return ownStoreWarnings(context).catch(() => []);
}

/** For `backup init`, which writes no data, and may prepare the target for another cluster. */
export async function plainTargetWarnings({ target, client }: Context): Promise<string[]> {
  if (target.isEncrypted) return [];
  // The command needs no cluster.
  const identity = await client.request('identity', {}, REQUEST).catch(() => null);
  if (!identity?.storeEncrypted) return [];
  return [
    `the store is encrypted, but the target ${target.name} is not, so backups to it need --allow-plain; ` +
      'create another one with `archipelago backup init --key-file`',
  ];
}

async function ownStoreWarnings(context: Context): Promise<string[]> {
  const place = await placeInStore(context);
  if (place === null) return [];
  const name = await context.target.canonicalName();
  return [`the target ${name} is ${place} of this cluster, so the backups would be lost with its store`];
}

async function placeInStore({ target, client }: Context): Promise<string | null> {
  const hostId = target.hostId?.();
  if (hostId !== undefined) {
    const { clusterId } = await client.request('identity', {}, REQUEST);
    return hostId === s3HostIdOf(clusterId) ? 'in a bucket' : null;
  }
  if (!isAbsolute(target.name)) return null;
  const { store } = await client.request('clusterStatus', {}, REQUEST);
  const isInside = isAbsolute(store.location) && (await isBelow(await target.canonicalName(), store.location));
  return isInside ? `inside the store directory ${store.location}` : null;
}

/** Compares inodes, because a bind mount gives a directory a second path. */
async function isBelow(path: string, directory: string): Promise<boolean> {
  const [one, other] = await Promise.all([stat(path, { bigint: true }), stat(directory, { bigint: true })]);
  if (one.dev === other.dev && one.ino === other.ino) return true;
  return path !== dirname(path) && isBelow(dirname(path), directory);
}
