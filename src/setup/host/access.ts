/** Checks that a user can run a node, in a job process that has only that user's permissions. */

import { ArchipelagoError, type Clock } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { CHECK_OPTIONS } from '../../daemon/job/fork.ts';
import { runJob } from '../../daemon/job/run.ts';
import type { SystemUser } from '../../daemon/users.ts';
import { ACCESS_CHECK_JOB } from './access-check/methods.ts';
import { configuredFiles } from './configured-files.ts';

/** librados waits five minutes for its monitors, and a hard NFS mount waits forever. */
const TIMEOUT_MS = 60_000;

/** Runs the read-only checks. Rejects with the cause and its remedy. */
export function checkAccess(config: NodeConfig, user: SystemUser, isNewCluster: boolean, clock: Clock): Promise<void> {
  const { store, clusterId } = config;
  const request = { user, store, clusterId, isNewCluster, files: configuredFiles(config) };
  // A service does not inherit variables such as $CEPH_ARGS from the administrator's shell.
  const { PATH, NODE_OPTIONS } = process.env;
  return runJob(ACCESS_CHECK_JOB, request, {
    handlers: {},
    clock,
    stallMs: TIMEOUT_MS,
    stalled: () => noResponse(store),
    crashed: (message) => new ArchipelagoError('internal', message),
    forkOptions: { ...CHECK_OPTIONS, cwd: '/', env: { PATH, NODE_OPTIONS } },
  });
}

function noResponse(store: NodeConfig['store']): ArchipelagoError {
  const hint =
    store.kind === 'rados'
      ? `check \`ceph -s\`, and that this host reaches the monitors in ${store.cephConf}`
      : 'check its mount';
  return new ArchipelagoError('unavailable', `the store did not respond within ${TIMEOUT_MS / 1000} s`, { hint });
}
