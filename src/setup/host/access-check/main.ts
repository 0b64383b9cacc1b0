/** The child process of `checkAccess`. Its parent kills it after the response. */
import { ArchipelagoError } from '../../../base/index.ts';
import { becomeUser } from '../../../daemon/users.ts';
import type { AccessRequest, AccessResponse } from '../access.ts';
import { checkCeph } from './ceph.ts';
import { checkReadable, checkStoreDirectory } from './files.ts';

async function check({ user, store, clusterId, isNewCluster, files }: AccessRequest): Promise<void> {
  becomeUser(user);
  for (const file of files) checkReadable(file, user);
  if (store.kind === 'file') await checkStoreDirectory(store.directory, isNewCluster ? null : clusterId, user);
  if (store.kind === 'rados') await checkCeph(store, clusterId, isNewCluster);
}

process.once('disconnect', () => process.kill(process.pid, 'SIGKILL'));
process.on('message', async (request: AccessRequest) => {
  const error = await check(request).then(
    () => null,
    (failure: unknown) =>
      ArchipelagoError.from(failure, `checking the store as the user ${request.user.name}`).toBody(),
  );
  process.send?.({ error } satisfies AccessResponse);
});
