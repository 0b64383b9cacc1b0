/**
 * The control process: Raft and its log, the registry, the admin API and the links between control processes. This file
 * starts and stops its components in order.
 */

import type { CliHandlers } from '../../api/host/commands.ts';
import { type Log, withTimeout } from '../../base/index.ts';
import { installedCipher } from '../../blocker/index.ts';
import { systemClock } from '../../daemon/clock.ts';
import { loadConfig, type NodeConfig } from '../../daemon/config.ts';
import { becomeDaemonProcess, saveCompiledModules } from '../../daemon/daemon-process.ts';
import { raiseDiskPriority } from '../../daemon/disk-priority.ts';
import { FrontLink } from '../../daemon/front/link.ts';
import { tokenReader } from '../../daemon/http-access.ts';
import { openLog } from '../../daemon/log.ts';
import { NbdAlias } from '../../daemon/nbd-alias.ts';
import { pinNodeDirectory } from '../../daemon/node-directory.ts';
import { notifyWhenReady } from '../../daemon/service-manager.ts';
import {
  refuseRemoved,
  refuseWithoutLog,
  refuseWithoutPrograms,
  warnOfUnreachableSockets,
} from '../../daemon/start-checks.ts';
import { keyFileOf } from '../../daemon/store-key.ts';
import { removeBasesAfterAdoption } from '../../recovery/registry-backup/base.ts';
import { localBasesOf } from '../../recovery/registry-backup/local-bases.ts';
import { DRAIN_TIMEOUT_MS } from '../../services/nodes/drain.ts';
import { CLIENTS_WITHIN_MS } from '../../services/nodes/status.ts';
import { LogDiskWatch, testLogDisk } from '../../services/probes/log-disk.ts';
import { Prober } from '../../services/probes/prober.ts';
import { Components } from './components.ts';
import { openRaft, startLeases, startLinks, startMembership } from './consensus.ts';
import { serveHttp } from './http.ts';
import { sealFilesAtLevel } from './sealing.ts';

/** How long one step of a clean stop may take. */
const STOP_STEP_TIMEOUT_MS = 5000;

type StartOptions = Parameters<CliHandlers['start']>[1];

/** Runs one daemon until SIGTERM or SIGINT, then drains and stops it. Rejects if it cannot start. */
export async function runControlProcess(config: NodeConfig, options: StartOptions): Promise<void> {
  refuseRemoved(config);
  refuseWithoutLog(config);
  await refuseWithoutPrograms(config);
  const log = openLog(config, 'control');
  const signal = new Promise<string>((resolve) => {
    for (const name of ['SIGTERM', 'SIGINT'] as const) process.on(name, () => resolve(name));
  });
  becomeDaemonProcess(log);
  warnOfSlowCipher(config, log);
  const node = new Components(config, await pinNodeDirectory(config, { log }), log, options.keepLevel);
  // Nothing needs a clean stop yet, and the store may never return.
  void signal.then(() => node.keys.isWaiting && process.exit(0));
  try {
    await start(node, options);
  } catch (error) {
    await abandonStart(node);
    throw error;
  }
  process.on('SIGHUP', () => reload(node));
  void notifyWhenReady(node.isReady, () => node.floor.wait, systemClock, log);
  await raiseDiskPriority(log);
  log.info({ signal: await (options.whenToStop?.(signal) ?? signal) }, 'stopping: handing volumes over');
  await stop(node);
  log.info({}, 'stopped');
  process.exit(0);
}

async function start(node: Components, { front }: StartOptions): Promise<void> {
  const { config, home, services, log } = node;
  await startLinks(node);
  saveCompiledModules();
  await openRaft(node);
  node.front = await FrontLink.open({ ...node.shared, expected: front });
  await node.front.listen(config.nbd);
  const { child, admission, links } = node;
  const gateway = node.objectGateway.createWatch();
  const logDisk = new LogDiskWatch(() => home.expectInPlace().then(() => testLogDisk(home.path)));
  node.prober = new Prober({ ...node.shared, child, admission, links, gateway, logDisk, front: node.front });
  startMembership(node);
  startLeases(node);
  node.registry.onChange((change) => node.registryChanged(change));
  removeBasesAfterAdoption(localBasesOf(config), node.registry, log);
  sealFilesAtLevel(node);
  node.updateGateway();
  await serveHttp(node);
  saveCompiledModules();
  warnOfUnreachableSockets(config, log);
  new NbdAlias(config).publish(log, loadConfig);
  node.prober.start();
  // Not earlier, because a scheduled backup calls the admin API.
  void node.floor.whenReached().then(() => services.workers.start());
  // Not awaited: it needs a quorum, and the admin API must respond without one.
  void node.child
    .start()
    .catch((error: unknown) => log.error({ error: String(error) }, 'the data process is not in use yet'))
    .then(() => services.exports.removeLeftovers());
}

/** The components that have started would keep the process alive, and its parent waiting. */
async function abandonStart(node: Components): Promise<void> {
  node.events.recorder.stop();
  node.membership?.stop();
  await node.raft?.stop();
  node.drainedLeader.stop();
  await node.links?.stop();
}

/** Reloads the certificates and the token only. A change of node.toml needs a restart. */
function reload(node: Components): void {
  const { config, log } = node;
  log.info({ signal: 'SIGHUP' }, 'reloading certificates and the token');
  node.http.reload();
  node.objectGateway.reload();
  // Each request reads the token. This call only logs an unusable file.
  if (config.http.listen !== null && config.http.tokenFile !== null) tokenReader(config.http.tokenFile, log)();
}

/** No handover can complete then, so the volumes are only flushed. */
async function hasDisplacedDirectory({ home, child }: Components): Promise<boolean> {
  // Without a response, the drain is attempted.
  const [probes] = await Promise.all([child.request('probe', {}, CLIENTS_WITHIN_MS).catch(() => null), home.check()]);
  return home.problem !== null || probes?.storeProblem !== undefined;
}

/** Stops cleanly. Given a quorum, the node owns nothing afterwards. */
async function stop(node: Components): Promise<void> {
  const { child, home, log } = node;
  const { workers, draining } = node.services;
  // Work that waits for an owner or a quorum must not block the stop.
  const lastStep = (step: Promise<unknown>, otherwise: string, timeoutMs = STOP_STEP_TIMEOUT_MS) =>
    withTimeout(step, timeoutMs, systemClock).catch((error: unknown) => log.warn({ error: String(error) }, otherwise));
  node.objectGateway.stop();
  node.events.recorder.stop();
  workers.beginStop();
  let isDisplaced = false;
  if (child.channel !== null) {
    draining.beginStop();
    child.channel.notify('avoidIndex', {});
    // Without a response, the previous note stays.
    const attachments = await child.request('attachments', {}, CLIENTS_WITHIN_MS).catch(() => null);
    node.clientNotes.stop(attachments);
    node.fanout.reports.beginStop(attachments);
    await lastStep(
      child.request('stopClients', { keep: node.front.outlives }),
      'NBD clients were disconnected abruptly',
    );
    isDisplaced = await hasDisplacedDirectory(node);
    if (!isDisplaced) await draining.drainToStop();
  }
  await lastStep(workers.stop(), 'the registry backup in the store lacks the latest changes');
  node.membership.stop();
  node.drainedLeader.stop();
  node.leases?.stop();
  // Raft must stop before the node status record marks this run as ended, because its vote counts until then.
  const raftStopped = node.raft.stop();
  home.release();
  await raftStopped;
  if (child.channel !== null) {
    await lastStep(node.admission.end(), 'the node status record does not show that this node has stopped');
    if (isDisplaced) await lastStep(child.request('flushToExit', {}), 'unflushed writes may be lost', DRAIN_TIMEOUT_MS);
    else await lastStep(child.request('close', {}), 'the data process did not close cleanly');
  }
  await child.stop();
  node.front.close();
  await node.http.close();
  await node.links.stop();
}

function warnOfSlowCipher({ store }: NodeConfig, log: Log): void {
  const reason = keyFileOf(store) === undefined ? null : installedCipher().fallbackReason;
  if (reason !== null)
    log.warn({ reason }, 'encryption is slow without the native cipher; `npm run build:cipher` builds it');
}
