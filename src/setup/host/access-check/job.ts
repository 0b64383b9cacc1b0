/** The job of `checkAccess`, which runs as the node's user. */
import { ArchipelagoError } from '../../../base/index.ts';
import { jobServer } from '../../../daemon/job/serve.ts';
import { becomeUser } from '../../../daemon/users.ts';
import { checkCeph } from './ceph.ts';
import { checkReadable, checkStoreDirectory } from './files.ts';
import { ACCESS_CHECK_JOB } from './methods.ts';

export const serveAccessCheck = jobServer(ACCESS_CHECK_JOB, async ({ user, store, clusterId, isNewCluster, files }) => {
  try {
    becomeUser(user);
    for (const file of files) checkReadable(file, user);
    if (store.kind === 'file') await checkStoreDirectory(store.directory, isNewCluster ? null : clusterId, user);
    if (store.kind === 'rados') await checkCeph(store, clusterId, isNewCluster);
  } catch (error) {
    throw ArchipelagoError.from(error, `checking the store as the user ${user.name}`);
  }
});
