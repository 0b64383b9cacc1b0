/** Checks that a user can run a node, in a job process that has only that user's permissions. */

import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { CHECK_OPTIONS } from '../../daemon/job/fork.ts';
import { type JobOptions, runJob } from '../../daemon/job/run.ts';
import type { SystemUser } from '../../daemon/users.ts';
import type { MethodTable } from '../../rpc/index.ts';
import { ACCESS_CHECK_JOB, STORE_CLUSTER_JOB, type StoreCluster } from './access-check/methods.ts';
import { configuredFiles } from './configured-files.ts';

/** librados waits five minutes for its monitors, and a hard NFS mount waits forever. */
const TIMEOUT_MS = 60_000;

/** Runs the read-only checks. Rejects with the cause and its remedy. */
export function checkAccess(config: NodeConfig, user: SystemUser, isNewCluster: boolean, clock: Clock): Promise<void> {
  const { store, clusterId } = config;
  const request = { user, store, clusterId, isNewCluster, files: configuredFiles(config) };
  return runJob(ACCESS_CHECK_JOB, request, jobOptions(store, clock));
}

/**
 * Runs the checks as the user of this process, for a node that may belong to any cluster. Resolves to null if the
 * store is empty.
 */
export function findStoreCluster(config: NodeConfig, clock: Clock): Promise<StoreCluster | null> {
  const { store } = config;
  return runJob(STORE_CLUSTER_JOB, { store, files: configuredFiles(config) }, jobOptions(store, clock));
}

function jobOptions(store: NodeConfig['store'], clock: Clock): JobOptions<MethodTable> {
  // A service does not inherit variables such as $CEPH_ARGS from the administrator's shell.
  const { PATH, NODE_OPTIONS } = process.env;
  return {
    handlers: {},
    clock,
    stallMs: TIMEOUT_MS,
    stalled: () => noResponse(store),
    crashed: (message) => new ArchipelagoError('internal', message),
    forkOptions: { ...CHECK_OPTIONS, cwd: '/', env: { PATH, NODE_OPTIONS } },
  };
}

function noResponse(store: NodeConfig['store']): ArchipelagoError {
  const hint =
    store.kind === 'rados'
      ? `check \`ceph -s\`, and that this host reaches the monitors in ${store.cephConf}`
      : 'check its mount';
  return new ArchipelagoError('unavailable', `the store did not respond within ${TIMEOUT_MS / 1000} s`, { hint });
}
