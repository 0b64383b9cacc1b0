/** The jobs of `checkAccess` and `findStoreCluster`, which run as the node's user. */
import { ArchipelagoError } from '../../../base/index.ts';
import { clusterOfFileStore } from '../../../blocker/index.ts';
import type { NodeConfig } from '../../../daemon/config.ts';
import { jobServer } from '../../../daemon/job/serve.ts';
import { checkStoreKey } from '../../../daemon/open-store.ts';
import { keyFileOf } from '../../../daemon/store-key.ts';
import { becomeUser, type SystemUser } from '../../../daemon/users.ts';
import { refuseContent } from '../new-store.ts';
import { checkCeph, findCephCluster } from './ceph.ts';
import { checkReadable, checkStoreDirectory } from './files.ts';
import { ACCESS_CHECK_JOB, STORE_CLUSTER_JOB } from './methods.ts';

export const serveAccessCheck = jobServer(ACCESS_CHECK_JOB, async ({ user, store, clusterId, isNewCluster, files }) => {
  try {
    becomeUser(user);
    for (const file of files) checkReadable(file, user);
    if (store.kind === 'file') await checkStoreDirectory(store.directory, isNewCluster ? null : clusterId, user);
    if (store.kind === 'rados') await checkCeph(store, clusterId, isNewCluster);
    if (!isNewCluster && keyFileOf(store) !== undefined) await checkStoreKey(store, clusterId);
  } catch (error) {
    throw ArchipelagoError.from(error, `checking the store as the user ${user.name}`);
  }
});

export const serveStoreCluster = jobServer(STORE_CLUSTER_JOB, async ({ store, files }) => {
  // The user of a container may have no name.
  const uid = process.geteuid!();
  const user = { name: String(uid), uid, gid: process.getegid!() };
  for (const file of files) checkReadable(file, user);
  const clusterId = store.kind === 'rados' ? await findCephCluster(store) : await findDirectoryCluster(store, user);
  return clusterId === null ? null : { clusterId, keyMismatch: await findKeyMismatch(store, clusterId) };
});

async function findDirectoryCluster(store: NodeConfig['store'], user: SystemUser): Promise<string | null> {
  if (store.kind !== 'file' || !store.sharedDirectory)
    throw new ArchipelagoError('invalid-argument', 'the store must be Ceph or a shared directory');
  const clusterId = await clusterOfFileStore(store.directory);
  await checkStoreDirectory(store.directory, clusterId, user);
  if (clusterId === null) refuseContent(store.directory);
  return clusterId;
}

async function findKeyMismatch(store: NodeConfig['store'], clusterId: string): Promise<string | null> {
  try {
    await checkStoreKey(store, clusterId);
    return null;
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'conflict') return error.message;
    throw error;
  }
}
