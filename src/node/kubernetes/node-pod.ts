/** `archipelago kubernetes node`: enrolls this host, and then runs its control process. */
import { AdminClient } from '../../api/client/client.ts';
import type { NodePodOptions } from '../../api/host/kubernetes.ts';
import { type Log, pause, retryUntil } from '../../base/index.ts';
import { systemClock as clock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { isDirectoryLocked, lockDirectory } from '../../daemon/lock.ts';
import { openLog } from '../../daemon/log.ts';
import { VERSION as version } from '../../daemon/version.ts';
import { waitForStop } from '../../integrations/kubernetes/devices/node-stop.ts';
import { readBackupLevel } from '../../recovery/backup-level.ts';
import { finishNewCluster, isUnfinished } from '../../setup/host/new-cluster.ts';
import { HostEnrollment } from '../../setup/kubernetes/enrollment.ts';
import { NodeState } from '../../setup/kubernetes/node-state.ts';
import { checkUpgrade } from '../../setup/kubernetes/upgrade-check.ts';

const POLL_MS = 250;
const FOR_EVER = { clock, timeoutMs: Number.POSITIVE_INFINITY, intervalMs: POLL_MS };

/** `run` starts the control process. */
export async function runNodePod(
  options: NodePodOptions,
  run: (config: NodeConfig, whenToStop: (signal: Promise<string>) => Promise<string>) => Promise<void>,
): Promise<void> {
  const log = openLog({ name: options.host, logLevel: 'info' }, 'enrollment');
  if (options.mode === 'check') return checkUpgrade(new NodeState(options), { clock, readBackupLevel });
  const enrollment = new HostEnrollment(options, { clock, version, log });
  await waitForPreviousPod(options.data, log);
  if (options.mode === 'pause') return pauseForRecovery(enrollment, log);
  const config = await enrollment.enroll();
  if (isUnfinished(config.dataDirectory)) void finishWhenReady(config);
  await run(config, (signal) => waitForStop(options.stopSocket, signal, clock));
}

/** A host that becomes a voter gets its new pod while the old one stops. The lock lasts until this process exits. */
async function waitForPreviousPod(directory: string, log: Log): Promise<void> {
  if (await isDirectoryLocked(directory)) log.info({}, 'waiting for the previous pod of this host to stop');
  await retryUntil({ ...FOR_EVER, retryOn: ({ code }) => code === 'in-use' }, () => lockDirectory(directory));
}

async function pauseForRecovery(enrollment: HostEnrollment, log: Log): Promise<never> {
  log.warn({ recovery: (await enrollment.prepareRecovery()) ?? undefined }, 'the release is paused: no node runs');
  for (;;) await pause(clock, 3_600_000);
}

/** The node's log has the cause of any failure, and the next start repeats the work. */
function finishWhenReady(config: NodeConfig): Promise<void> {
  return retryUntil({ ...FOR_EVER, retryOn: () => true }, async () => {
    await new AdminClient(config.http.socket, clock).checkReady();
    await finishNewCluster(config, clock);
  });
}
