/** The CLI handlers of `up` and `down`: option checks and human-readable output. */
import { relative, resolve } from 'node:path';
import { AdminClient } from '../../api/client/client.ts';
import type { CliHandlers, CliOutput } from '../../api/host/commands.ts';
import { ArchipelagoError, FIRST_VOLUME, installation } from '../../base/index.ts';
import type { StoreKind } from '../../blocker/index.ts';
import { STORE_KINDS } from '../../daemon/layout.ts';
import { quoted } from '../../terminal/text.ts';
import { STOP_TIMEOUT_MS, type Stopped } from './daemons.ts';
import { down, watch } from './down.ts';
import { waitForGateways } from './gateways.ts';
import { type UpEnvironment, type UpResult, up } from './up.ts';

const STATUS_TIMEOUT_MS = 15_000;

/** Dependencies that the executable provides: the clock, the daemon command line, and key generation. */
export type Executable = Omit<UpEnvironment, 'note' | 'progress'>;

export async function upCommand(
  options: Parameters<CliHandlers['up']>[0],
  output: CliOutput,
  executable: Executable,
): Promise<void> {
  const store = options.store as StoreKind | null;
  if (store !== null && !STORE_KINDS.includes(store))
    throw new ArchipelagoError('invalid-argument', `--store must be one of ${STORE_KINDS.join(', ')}, not ${store}`);
  const directory = resolve(options.directory);
  const ceph = { ...options.ceph, conf: options.ceph.conf === null ? null : resolve(options.ceph.conf) };
  const environment: UpEnvironment = { ...executable, note: output.note, progress: output.note };
  const stop = stopSignal();
  const { nodes, listen, keepLevel, timeoutMs, diskCache, keyFile } = options;
  const storeDirectory = options.storeDirectory === null ? null : resolve(options.storeDirectory);
  const { clock } = executable;
  const deadlineMs = clock.nowMs() + (timeoutMs ?? Number.POSITIVE_INFINITY);
  const result = await up(
    { directory, nodes, store, ceph, diskCache, keyFile, listen, storeDirectory, keepLevel, timeoutMs },
    environment,
    stop,
  );
  // The directory is no longer locked, so that `down` need not wait for a gateway.
  const admin = new AdminClient(result.cluster.nodes[0]!.adminSocket, clock, { timeoutMs: STATUS_TIMEOUT_MS });
  const status = () => admin.request('clusterStatus');
  await waitForGateways({ clock, remainingMs: deadlineMs - clock.nowMs(), signal: stop, status, note: output.note });
  output.result(result.cluster, describeUp(directory, result, options.detach));
  if (options.detach) return;
  const stopped = await watch(directory, environment, stop);
  output.note(stopped.length === 0 && !stop.aborted ? 'Stopped by `archipelago down`.' : describeStopped(stopped));
}

export async function downCommand(directory: string, output: CliOutput, executable: Executable): Promise<void> {
  const stopped = await down(resolve(directory), { ...executable, note: output.note });
  output.result({ stopped }, describeStopped(stopped));
  const killed = stopped.filter((each) => each.killed).map(({ name }) => name);
  if (killed.length === 0) return;
  throw new ArchipelagoError(
    'timeout',
    `killed ${killed.join(', ')}: no clean stop within ${STOP_TIMEOUT_MS / 1000} s`,
    {
      hint: 'see node.log; no acknowledged write is lost',
    },
  );
}

/** Returns a signal that aborts on the first SIGINT, SIGTERM or SIGHUP. */
function stopSignal(): AbortSignal {
  const controller = new AbortController();
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () =>
      controller.abort(new ArchipelagoError('io-error', `stopped by ${signal} before the cluster was ready`)),
    );
  }
  return controller.signal;
}

function describeUp(
  directory: string,
  { cluster, leader, shape, pageUrl, started, createdFirstVolume, raisedTo }: UpResult,
  detached: boolean,
): string {
  const count = cluster.nodes.length;
  const inside = relative('', directory) || '.';
  const place = inside.startsWith('..') ? directory : inside;
  const isDefault = resolve('archipelago-data') === directory;
  const program = installation().kind === 'checkout' ? 'npx archipelago' : 'archipelago';
  const lines = [
    `${count === 1 ? 'One node is' : `${count} nodes are`} up in ${place}, store ${shape.store}, leader ${leader}.`,
    ...(started.length === 0 && createdFirstVolume
      ? ['The nodes were already running; finished the interrupted setup.']
      : []),
    ...(started.length > 0 && started.length < count
      ? [`Started ${started.join(', ')}; the others were already running.`]
      : []),
    ...(raisedTo === null
      ? []
      : [`The upgrade is finished, feature level ${raisedTo}: a downgrade is no longer possible.`]),
    ...(createdFirstVolume ? [`Created the volume '${FIRST_VOLUME.name}' of 10G.`] : []),
    '',
    'Next steps:',
    ...(isDefault ? [] : [`  export ARCHIPELAGO_SOCKET=${quoted(cluster.nodes[0]!.adminSocket)}`]),
    `  ${program} dashboard`,
    `  ${program} cluster status`,
    `  ${program} volume ls`,
    `  qemu-img info "$(${program} volume uri ${FIRST_VOLUME.name})"`,
    `  ${program} --help`,
    '',
    ...(pageUrl === null
      ? []
      : [
          `Files in the browser: ${pageUrl}`,
          `Sign in with the user and key that \`${program} account create demo\` prints.`,
          '',
        ]),
    detached
      ? `\`${program} down${isDefault ? '' : ` --data ${quoted(place)}`}\` stops it and keeps its data.`
      : 'Ctrl-C stops it and keeps its data.',
  ];
  return lines.join('\n');
}

function describeStopped(stopped: readonly Stopped[]): string {
  if (stopped.length === 0) return 'No node is running.';
  return `Stopped ${stopped.map(({ name, killed }) => (killed ? `${name} (killed)` : name)).join(', ')}.`;
}
