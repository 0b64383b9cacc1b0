/** Checks that a user can run a node, in a child process that has only that user's permissions. */
import { fork } from 'node:child_process';
import { ArchipelagoError, type Clock, type ErrorBody } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { SystemUser } from '../../daemon/users.ts';
import { configuredFiles } from './configured-files.ts';

/** librados waits five minutes for its monitors, and a hard NFS mount waits forever. */
const TIMEOUT_MS = 60_000;

export interface AccessRequest {
  readonly user: SystemUser;
  readonly store: NodeConfig['store'];
  readonly clusterId: string;
  /** True if the node will create the store, which may therefore be absent. */
  readonly isNewCluster: boolean;
  /** Files that the node reads. */
  readonly files: readonly string[];
}

export interface AccessResponse {
  readonly error: ErrorBody | null;
}

/** Runs the read-only checks. Rejects with the cause and its remedy. */
export function checkAccess(config: NodeConfig, user: SystemUser, isNewCluster: boolean, clock: Clock): Promise<void> {
  const { store, clusterId } = config;
  const request: AccessRequest = { user, store, clusterId, isNewCluster, files: configuredFiles(config) };
  // A service does not inherit variables such as $CEPH_ARGS from the administrator's shell.
  const { PATH, NODE_OPTIONS } = process.env;
  const child = fork(new URL('access-check/main.ts', import.meta.url), {
    cwd: '/',
    env: { PATH, NODE_OPTIONS },
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  });
  return new Promise((resolve, reject) => {
    const finish = (error: Error | null) => {
      timer.cancel();
      child.kill('SIGKILL');
      child.channel?.unref();
      child.unref();
      if (error === null) resolve();
      else reject(error);
    };
    const timer = clock.setTimer(TIMEOUT_MS, () => finish(noResponse(store)));
    child.once('message', ({ error }: AccessResponse) => finish(error && ArchipelagoError.fromBody(error)));
    child.once('error', finish);
    child.once('close', (code, signal) =>
      finish(new ArchipelagoError('internal', `the access check ended with ${signal ?? `status ${code}`}`)),
    );
    child.send(request);
  });
}

function noResponse(store: NodeConfig['store']): ArchipelagoError {
  const hint =
    store.kind === 'rados'
      ? `check \`ceph -s\`, and that this host reaches the monitors in ${store.cephConf}`
      : 'check its mount';
  return new ArchipelagoError('unavailable', `the store did not respond within ${TIMEOUT_MS / 1000} s`, { hint });
}
