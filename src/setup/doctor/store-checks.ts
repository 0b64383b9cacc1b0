/**
 * Runs the store checks in a child process that is killed at a deadline, because calls to Ceph or to a dead mount
 * cannot be cancelled.
 */
import { fork } from 'node:child_process';
import { statSync } from 'node:fs';
import type { Clock } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { Finding } from '../../gateway/cli/doctor.ts';
import { error, unchecked } from './findings.ts';

/** Time limits for starting the child, and then for its checks. */
const START_TIMEOUT_MS = 30_000;
const CHECK_TIMEOUT_MS = 15_000;

export interface ProbeRequest {
  readonly config: Pick<NodeConfig, 'name' | 'file' | 'store' | 'clusterId'>;
  /** The user that the node runs as. */
  readonly owner: { readonly uid: number; readonly gid: number };
  /** The number of this host's nodes that use the store. */
  readonly nodeCount: number;
}

/** `waitingFor` names the next step, in case it never completes. */
export type ProbeMessage =
  | { readonly waitingFor: string }
  | { readonly findings: readonly Finding[] }
  | { readonly done: true };

export function checkStore(config: NodeConfig, clock: Clock, nodeCount = 1): Promise<Finding[]> {
  if (config.store.kind === 'memory') return Promise.resolve([]);
  const { uid, gid } = statSync(config.identityFile, { throwIfNoEntry: false }) ?? statSync(config.dataDirectory);
  const [check, remedy] =
    config.store.kind === 'rados'
      ? (['ceph', 'Check Ceph with `ceph -s`, and the network from this host to it.'] as const)
      : (['store', 'Check its disk or mount.'] as const);
  // Without a PATH the child cannot build a missing binding, which would change the installation.
  const env = { ...process.env, PATH: '/dev/null' };
  const child = fork(new URL('store-probe.ts', import.meta.url), {
    env,
    execArgv: [],
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
  });
  const findings: Finding[] = [];
  return new Promise((resolve) => {
    const finish = (...last: Finding[]) => {
      timer.cancel();
      child.kill('SIGKILL');
      // A process in an uninterruptible system call survives the signal, and must not keep this process alive.
      child.channel?.unref();
      child.unref();
      resolve([...findings, ...last]);
    };
    const failed = (reason: string) =>
      finish(unchecked(check, 'The store', reason, `Run this command again, and read the log of node ${config.name}.`));
    let timer = clock.setTimer(START_TIMEOUT_MS, () => failed('The process for these checks did not start in time.'));
    let step: string | null = null;
    const timedOut = () =>
      finish(
        error(
          check,
          `No response from ${step} within ${CHECK_TIMEOUT_MS / 1000} s.`,
          'Client I/O waits, and the remaining checks of the store could not run.',
          remedy,
        ),
      );
    child.on('message', (message: ProbeMessage) => {
      if ('done' in message) return finish();
      if ('findings' in message) return void findings.push(...message.findings);
      if (step === null) {
        timer.cancel();
        timer = clock.setTimer(CHECK_TIMEOUT_MS, timedOut);
      }
      step = message.waitingFor;
    });
    child.on('error', (cause) => failed(`The process for these checks failed: ${cause.message}.`));
    child.on('close', (status, signal) =>
      failed(`The process for these checks ended with ${signal ?? `status ${status}`}.`),
    );
    child.send({ config, owner: { uid, gid }, nodeCount } satisfies ProbeRequest);
  });
}
