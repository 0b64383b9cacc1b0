/**
 * The steps that make a node a systemd service: check the host, install and start. Shared by `cluster init`, `cluster
 * join` and `node enable`.
 */
import { chmodSync, existsSync, statSync } from 'node:fs';
import { AdminClient } from '../../api/client/client.ts';
import {
  ArchipelagoError,
  type Clock,
  frontUnitOf,
  HOST_DIRECTORY,
  hostPaths,
  pause,
  refuseUnmounted,
  serviceNodes,
  systemctl,
  unitOf,
  unitProperties,
} from '../../base/index.ts';
import { filesUrl } from '../../daemon/announced.ts';
import { loadConfig, type NodeConfig } from '../../daemon/config.ts';
import { nodePaths } from '../../daemon/layout.ts';
import { installUnits, isServiceRunning, journalTail } from '../../daemon/systemd.ts';
import { giveDirectory, newNodeUser, nodeUser, type SystemUser } from '../../daemon/users.ts';
import { diskCacheDirectory, prepareDiskCache } from '../local/disk-cache.ts';
import { isFree, listeners } from '../local/ports.ts';
import { checkAccess } from './access.ts';
import { dropInText, withTargets, writeDropIns } from './drop-in.ts';

const POLL_MS = 250;
const PROBE_TIMEOUT_MS = 10_000;
const PROGRESS_MS = 10_000;
const DEFAULT_TIMEOUT_MS = 300_000;

export interface ServiceEnvironment {
  readonly clock: Clock;
  note(line: string): void;
}

/** Returns the user of an existing node, or otherwise the one that --user names. */
export function chooseUser(config: NodeConfig, wanted: string | null): SystemUser {
  const user = nodeUser(config);
  if (user === null) return newNodeUser(wanted);
  if (wanted === null || wanted === user.name) return user;
  throw new ArchipelagoError('conflict', `node ${config.name} belongs to the user ${user.name}, not ${wanted}`, {
    hint: 'leave --user out; docs/reference/hosts.md describes how to change the user of a node',
  });
}

/** Returns the configurations of this host's service nodes. */
export function hostNodes(): NodeConfig[] {
  return serviceNodes(hostPaths({}))
    .map((name) => nodePaths(HOST_DIRECTORY, name).config)
    .filter((file) => existsSync(file))
    .map((file) => loadConfig(file));
}

/** Checks all prerequisites except access to the store. Changes nothing. An existing node runs without its cache. */
export async function checkHost(config: NodeConfig, user: SystemUser): Promise<void> {
  // Throws for a path that a unit file cannot represent.
  dropInText(config, user);
  if (config.store.kind === 'file') await expectMounted(config.store.directory);
  else if (!existsSync(config.file)) await expectMounted(diskCacheDirectory(config));
  if (!(await isServiceRunning(config.name))) return checkPorts(config);
  if (existsSync(config.file)) return;
  throw new ArchipelagoError('in-use', `an earlier node ${config.name} still runs, although its directory is gone`, {
    hint: `systemctl stop ${frontUnitOf(config.name)}`,
  });
}

async function expectMounted(directory: string | undefined): Promise<void> {
  for (const path of withTargets(directory === undefined ? [] : [directory])) await refuseUnmounted(path);
}

/** Creates nothing below a missing mount, which would hide it. */
async function installDiskCache(config: NodeConfig, user: SystemUser, note?: ServiceEnvironment['note']) {
  try {
    await expectMounted(diskCacheDirectory(config));
  } catch (error) {
    if (!(error instanceof ArchipelagoError && error.code === 'unavailable')) throw error;
    const remedy = `Mount it, and run \`archipelago node enable ${config.name}\` again if the disk is new.`;
    return note?.(`The node runs without its disk cache: ${error.message}. ${remedy}`);
  }
  prepareDiskCache(diskCacheDirectory(config), user);
}

async function checkPorts(config: NodeConfig): Promise<void> {
  const seen = new Set<string>();
  for (const { key, host, port } of listeners(config).filter((each) => each.port !== 0)) {
    const isAvailable = await isFree(host, port).catch((error: unknown) => {
      throw new ArchipelagoError(
        'invalid-argument',
        `cannot listen on ${host} ('${key}'): it is not an address of this host`,
        {
          cause: error,
          hint: '`ip -brief address` lists the addresses',
        },
      );
    });
    if (!isAvailable || seen.has(`${host} ${port}`)) {
      const hint =
        `\`ss -ltnp sport = ${port}\` shows the process; stop it, or choose another port. ` +
        'A node also uses the port after that of --listen';
      throw new ArchipelagoError('in-use', `port ${port} of ${host} ('${key}') is in use`, { hint });
    }
    seen.add(`${host} ${port}`);
  }
}

export function checkStore(
  config: NodeConfig,
  user: SystemUser,
  isNewCluster: boolean,
  { clock, note }: ServiceEnvironment,
): Promise<void> {
  note(`Checking access to the store as the user ${user.name}.`);
  return checkAccess(config, user, isNewCluster, clock);
}

/** Gives a new node's directory to its user and writes the drop-ins. Returns true if they changed. */
export async function installService(
  config: NodeConfig,
  user: SystemUser,
  note?: ServiceEnvironment['note'],
): Promise<boolean> {
  if (nodeUser(config) === null) giveDirectory(config.dataDirectory, user);
  await installDiskCache(config, user, note);
  // It may have been created under a strict umask.
  if (user.uid !== 0) chmodSync(HOST_DIRECTORY, statSync(HOST_DIRECTORY).mode | 0o055);
  await installUnits(config.name);
  const hasChanged = writeDropIns(config, user);
  await systemctl('daemon-reload');
  return hasChanged;
}

/** Installs and starts the service, and resolves when the node is ready. */
export async function startService(
  config: NodeConfig,
  user: SystemUser,
  timeoutMs: number | null,
  environment: ServiceEnvironment,
): Promise<void> {
  const { name } = config;
  const wasRunning = await isServiceRunning(name);
  const hasChanged = await installService(config, user, environment.note);
  if (wasRunning && hasChanged)
    environment.note(`The drop-ins have changed. They apply after \`systemctl restart ${frontUnitOf(name)}\`.`);
  if (!wasRunning) environment.note(`Starting ${unitOf(name)}.`);
  const sinceMs = environment.clock.wallMs();
  await systemctl('enable', '--now', '--no-block', unitOf(name));
  const failure = await waitUntilServing(config, timeoutMs ?? DEFAULT_TIMEOUT_MS, environment);
  if (failure === null) return;
  const log = await journalTail(name, sinceMs);
  const message = log === '' ? failure.message : `${failure.message}; the end of its log:\n${log}`;
  throw new ArchipelagoError(failure.code, message, {
    hint:
      `the unit stays enabled; see \`journalctl -u 'archipelago*@${name}.service'\`, remove ` +
      'the cause, and repeat this command',
  });
}

async function waitUntilServing(
  config: NodeConfig,
  timeoutMs: number,
  { clock, note }: ServiceEnvironment,
): Promise<ArchipelagoError | null> {
  const client = new AdminClient(config.http.socket, clock, { timeoutMs: PROBE_TIMEOUT_MS });
  const startedMs = clock.nowMs();
  let reportedMs = 0;
  let restarts = Number.POSITIVE_INFINITY;
  for (;;) {
    const { ActiveState, Job, NRestarts } = await unitProperties(
      unitOf(config.name),
      'ActiveState',
      'Job',
      'NRestarts',
    );
    const hasStopped = ['inactive', 'failed'].includes(ActiveState) && !Job;
    if (hasStopped || Number(NRestarts) > restarts)
      return new ArchipelagoError('io-error', `node ${config.name} failed to start`);
    restarts = Number(NRestarts);
    const obstacle = (await notReadyReason(client)) ?? (ActiveState === 'active' ? null : 'has not notified systemd');
    if (obstacle === null) return null;
    const elapsedMs = clock.nowMs() - startedMs;
    const state = `${config.name} ${obstacle} after ${Math.floor(elapsedMs / 1000)} s`;
    if (elapsedMs >= timeoutMs) return new ArchipelagoError('timeout', `node ${state}`);
    if (elapsedMs - reportedMs >= PROGRESS_MS) {
      reportedMs = elapsedMs;
      note(`Waiting: ${state}.`);
    }
    await pause(clock, POLL_MS);
  }
}

/** Returns the reason why the node is not ready, or null. */
async function notReadyReason(client: AdminClient): Promise<string | null> {
  // A failed request only means that the node is not ready.
  if ((await client.checkReady().catch(() => null)) !== null) return null;
  // A failure is reported as an unresponsive node.
  const view = await client.request('clusterStatus').catch(() => null);
  if (view === null) return 'does not respond';
  return view.quorum ? 'has no lease' : 'has no connection to a leader';
}

/** Returns the part of the JSON result that the three commands share. */
export function serviceResult({ name, dataDirectory, file }: NodeConfig, user: SystemUser) {
  return { name, directory: dataDirectory, config: file, user: user.name, unit: `${unitOf(name)}.service` };
}

export function serviceLine(config: NodeConfig, user: SystemUser): string {
  const { name, objects, files } = config;
  const page = files === null ? '' : `\nIts files page is at ${filesUrl(config)}.`;
  const host = objects?.host.includes(':') ? `[${objects.host}]` : objects?.host;
  const gateway =
    objects === null
      ? ''
      : `\nIts object gateway is at ${objects.tls === null ? 'http' : 'https'}://${host}:${objects.port}.`;
  return (
    `Node ${name} serves as the unit ${unitOf(name)}, ` +
    `${user.uid === 0 ? 'as root and unconfined' : `confined as the user ${user.name}`}.${gateway}${page}`
  );
}
