/** Checks of a Ganeti host. Ganeti's own `gnt-storage diagnose` tests only that the provider's files exist. */
import { statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { AdminClient, type AdminRequest } from '../../api/client/client.ts';
import { listInPages } from '../../api/client/pages.ts';
import type { Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError, type Clock, GANETI_LABEL, isSystemError, pathExists, shortList } from '../../base/index.ts';
import { loadConfig } from '../../daemon/config.ts';
import { ALIAS_MARKER, NBD_ALIAS, NbdAlias } from '../../daemon/nbd-alias.ts';
import { findProviders, GANETI_PATHS, inspectProvider, readSettings } from '../../integrations/ganeti/install.ts';
import { quoted } from '../../terminal/text.ts';
import { readConfigFile } from './config-files.ts';
import { error, note, sentence, warning } from './findings.ts';

const RESPONSE_TIMEOUT_MS = 10_000;
const INTERPRETER = '/usr/bin/python3';
const NO_DISKS = 'Ganeti cannot create, start or migrate an instance with such a disk on this host.';

interface DiskDefaults {
  readonly diskparams?: { readonly ext?: { readonly access?: string } };
}

/** The parts of Ganeti's config.data that the checks read. */
interface GanetiConfig {
  readonly cluster: DiskDefaults & {
    readonly prealloc_wipe_disks?: boolean;
    readonly enabled_disk_templates?: string[];
    readonly ipolicy?: { readonly 'disk-templates'?: string[] };
  };
  readonly nodegroups?: Record<string, DiskDefaults & { readonly name: string }>;
  readonly disks: Record<string, { readonly logical_id?: unknown[]; readonly params?: { readonly access?: string } }>;
}

/** Finds nothing on a host that has neither the provider nor a Ganeti cluster. */
export async function checkGaneti(clock: Clock, paths = GANETI_PATHS): Promise<Finding[]> {
  const findings: Finding[] = [];
  try {
    for await (const finding of examineHost(clock, paths)) findings.push(finding);
  } catch (cause) {
    if (!isSystemError(cause instanceof ArchipelagoError ? cause.cause : cause, 'EACCES')) throw cause;
    // A note, because the node's user may run `doctor` too.
    const reason = "This user cannot read Ganeti's files.";
    findings.push(note('ganeti', 'The Ganeti installation was not fully checked.', reason, 'Run this as root.'));
  }
  return findings;
}

async function* examineHost(clock: Clock, paths: typeof GANETI_PATHS): AsyncGenerator<Finding> {
  const [directory] = findProviders(paths);
  if (directory === undefined) {
    if (pathExists(join(dirname(paths.config), 'ssconf_cluster_name')))
      yield warning('ganeti', 'This Ganeti node lacks the provider.', NO_DISKS, 'Run `archipelago ganeti install`.');
    return;
  }
  const install = `\`archipelago ganeti install --dir ${quoted(dirname(directory))}\``;
  const { socket, node, program } = readSettings(directory);
  const { unusable, isOutdated } = inspectProvider(directory);
  const missing = socket && node && program ? [node, program].filter((path) => !pathExists(path)) : ['settings'];
  const subject = `The Ganeti provider in ${directory}`;
  if (unusable.length + missing.length > 0)
    yield error(
      'ganeti',
      `${subject} cannot use ${[...unusable, ...missing].join(', ')}.`,
      NO_DISKS,
      `Run ${install}.`,
    );
  else if (isOutdated)
    yield warning('ganeti', `${subject} is of another version.`, 'It may ignore disk parameters.', `Run ${install}.`);
  if (!pathExists(INTERPRETER)) yield error('ganeti', `${subject} needs ${INTERPRETER}.`, NO_DISKS, 'Install python3.');
  if (!statSync(paths.logs, { throwIfNoEntry: false })?.isDirectory())
    yield error('ganeti', `Ganeti's log directory ${paths.logs} is missing.`, NO_DISKS, `Run ${install}.`);

  const config = pathExists(paths.config) ? (JSON.parse(readConfigFile(paths.config)) as GanetiConfig) : null;
  if (config !== null) yield* [...checkSettings(config), ...checkAccess(config, dirname(paths.config))];
  if (!socket) return;
  const { request } = new AdminClient(socket, clock, { timeoutMs: RESPONSE_TIMEOUT_MS });
  const view = await request('clusterStatus').catch((cause) => ArchipelagoError.from(cause, 'the request failed'));
  if (view instanceof ArchipelagoError) {
    const remedy = `Start the node. If its socket has moved, run ${install}.`;
    yield error('ganeti', `${subject} cannot reach its node at ${socket}.`, sentence(view.message), remedy);
    return;
  }
  const diagnostics = await request('diagnostics').catch((cause) => ArchipelagoError.from(cause, 'the request failed'));
  if (diagnostics instanceof ArchipelagoError) {
    const remedy = 'Run this command again.';
    yield note('ganeti', 'The common NBD socket was not checked.', sentence(diagnostics.message), remedy);
  } else if (diagnostics.configFile && pathExists(diagnostics.configFile)) {
    yield* checkAlias(new NbdAlias(loadConfig(diagnostics.configFile)), diagnostics.configFile);
  }
  if (config !== null && view.quorum) yield* await checkOrphans(request, config);
}

function* checkSettings({ cluster }: GanetiConfig): Generator<Finding> {
  const options = Object.entries({
    '--enabled-disk-templates': cluster.enabled_disk_templates,
    '--ipolicy-disk-templates': cluster.ipolicy?.['disk-templates'],
  }).flatMap(([option, list]) => (list?.includes('ext') === false ? `${option} ${[...list, 'ext'].join()}` : []));
  if (options.length > 0) {
    yield warning(
      'ganeti',
      'The Ganeti cluster does not allow the disk template ext.',
      'Ganeti refuses to create disks with the provider.',
      `On the master, run \`gnt-cluster modify ${options.join(' ')}\`.`,
    );
  }
  if (cluster.prealloc_wipe_disks) {
    yield warning(
      'ganeti',
      "Ganeti's prealloc_wipe_disks is on.",
      'Ganeti would overwrite clones and adopted volumes with zeros.',
      'On the master, run `gnt-cluster modify --prealloc-wipe-disks=no`.',
    );
  }
}

/** Instances keep running through an upgrade to Ganeti 3.1, and fail only at their next start. */
function* checkAccess({ cluster, nodegroups = {}, disks }: GanetiConfig, directory: string): Generator<Finding> {
  const versionFile = join(directory, 'ssconf_release_version');
  if (!pathExists(versionFile) || !readConfigFile(versionFile).startsWith('3.1.')) return;
  const places = [
    { place: 'the cluster', params: cluster.diskparams?.ext },
    ...Object.values(nodegroups).map(({ name, diskparams }) => ({ place: `group ${name}`, params: diskparams?.ext })),
    ...Object.values(disks)
      .filter((disk) => disk.logical_id?.[0] === 'archipelago')
      .map((disk) => ({ place: `disk ${disk.logical_id?.[1]}`, params: disk.params })),
  ].flatMap(({ place, params }) => (params?.access === 'userspace' ? place : []));
  if (places.length === 0) return;
  yield warning(
    'ganeti',
    `Ganeti 3.1 accepts no NBD URI, but access=userspace is set for ${shortList(places)}.`,
    'Instances with such a disk cannot start or fail over.',
    'Set `-D ext:access=kernelspace` with `gnt-cluster modify` or `gnt-group modify`. Replace a disk that has its ' +
      'own setting with a clone of its snapshot.',
  );
}

export function checkAlias(alias: Pick<NbdAlias, 'state'>, configFile: string): Finding[] {
  const state = alias.state();
  if (state === 'own' || state === 'unused') return [];
  const problem = state === 'missing' ? 'is missing' : "does not lead to the provider's node";
  return [
    warning(
      'ganeti',
      `The common NBD socket ${NBD_ALIAS} ${problem}.`,
      'Instances with access=userspace cannot migrate to or from this host.',
      'Restart the node, which creates it or logs why it cannot. If another node of this host has the file ' +
        `${ALIAS_MARKER}, first stop that node's guests and move the file to ${dirname(configFile)}.`,
    ),
  ];
}

/** A note, because several Ganeti clusters may share one Archipelago cluster. */
async function checkOrphans(request: AdminRequest, { disks }: GanetiConfig): Promise<Finding[]> {
  const known = new Set(Object.values(disks).map((disk) => disk.logical_id?.[1]));
  const orphans = (await listInPages(request, { kind: 'volume', fields: 'name,labels' })).filter(({ name, labels }) => {
    // An interrupted `create` leaves a volume with Ganeti's name for the disk, and without the label.
    const disk = labels[GANETI_LABEL] ?? /^[\da-f-]{36}\.ext\.disk\d+$/.exec(name)?.[0];
    return disk !== undefined && !known.has(disk);
  });
  if (orphans.length === 0) return [];
  const names = shortList(orphans.map(({ name }) => name));
  return [
    note(
      'ganeti',
      `This Ganeti cluster has no disk for these volumes of the provider: ${names}.`,
      'Ganeti can drop a disk whose volume it could not remove. The disk may also be in creation, or belong to ' +
        'another Ganeti cluster.',
      'Check each with `archipelago volume info`, and remove the unused ones with `archipelago volume rm`.',
    ),
  ];
}
