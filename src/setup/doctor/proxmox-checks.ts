/** Checks of a Proxmox VE host. Proxmox's own programs decide whether the plugin loads and a storage is active. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { basename, join } from 'node:path';
import type { Finding } from '../../api/host/doctor.ts';
import {
  ArchipelagoError,
  type Clock,
  HOST_DIRECTORY,
  isSystemError,
  pathExists,
  serviceNodes,
  shortList,
  UNIT_DIRECTORY,
  withTimeout,
} from '../../base/index.ts';
import { readConfigFile } from './config-files.ts';
import { error, note, sentence, unchecked, warning } from './findings.ts';
import {
  type Guest,
  isScannedByLvm,
  parseGuest,
  parseStorages,
  RECONNECTING_MACHINE,
  type Storage,
} from './proxmox-config.ts';

const CHECK = 'proxmox';
/** `pvesm status` queries the storages of all types, one after the other. */
const PROGRAM_TIMEOUT_MS = 30_000;
const MAX_OUTPUT_LENGTH = 1_000_000;
const MAX_REASON_LENGTH = 500;

const LIBRARY = 'usr/share/perl5/PVE';
const PACKAGED_LIBRARY = 'usr/share/archipelago/proxmox/PVE';
const PLUGIN = 'Storage/Custom/ArchipelagoPlugin.pm';
const LVM_CONFIG = 'usr/sbin/lvmconfig';
const LINK_DIRECTORY = '/run/archipelago-proxmox';
const WAIT_UNIT = 'archipelago-proxmox.service';
const GUEST_UNITS = ['pve-guests.service', 'pve-ha-lrm.service'];

const NO_STORAGES =
  'This host cannot use a storage of the type archipelago. When it changes any storage, Proxmox deletes those ' +
  'entries from storage.cfg, for all hosts.';
const EARLY_GUESTS = 'At boot, Proxmox can start guests before their disks are available.';
const NO_RECONNECTION =
  'Their QEMU cannot reconnect to the node. A lost connection ends their I/O, and their disks cannot grow online.';

interface Host {
  readonly root: string;
  readonly clock: Clock;
}

interface LocalGuest extends Guest {
  readonly id: number;
}

/** Finds nothing on a host without Proxmox VE. */
export async function checkProxmox(clock: Clock, root = '/'): Promise<Finding[]> {
  if (!pathExists(join(root, LIBRARY, 'Storage.pm'))) return [];
  const host = { root, clock };
  const plugin = await attempt('The Proxmox VE plugin', () => checkPlugin(host));
  const isLoaded = plugin.every(({ severity }) => severity !== 'error');
  return [...plugin, ...(await attempt('The storages of Proxmox VE', () => checkStorages(host, isLoaded)))];
}

async function attempt(subject: string, check: () => Finding[] | Promise<Finding[]>): Promise<Finding[]> {
  try {
    return await check();
  } catch (cause) {
    const failure = ArchipelagoError.from(cause, 'the check failed');
    const remedy = isSystemError(cause instanceof ArchipelagoError ? cause.cause : cause, 'EACCES')
      ? 'Run this as root.'
      : 'Check `systemctl status pve-cluster` and `pvesm status`, and run this command again.';
    return [unchecked(CHECK, subject, sentence(failure.message), remedy)];
  }
}

async function checkPlugin(host: Host): Promise<Finding[]> {
  const [file, packaged] = [join(host.root, LIBRARY, PLUGIN), join(host.root, PACKAGED_LIBRARY, PLUGIN)];
  const hasPackage = pathExists(packaged);
  const install = '`dpkg-reconfigure archipelago`';
  if (!pathExists(file)) {
    const remedy = hasPackage ? `Run ${install}.` : "Install Archipelago's Debian package, which has the plugin.";
    return [error(CHECK, 'Proxmox VE lacks the plugin on this host.', NO_STORAGES, remedy)];
  }
  const findings: Finding[] = [];
  if (hasPackage && realpathSync(file) !== realpathSync(packaged)) {
    const remedy = `Remove it and the directory Archipelago beside it, and run ${install}.`;
    findings.push(warning(CHECK, `${file} overrides the package's plugin.`, 'Upgrades do not replace it.', remedy));
  }
  // Proxmox's daemons run in taint mode. Its library only warns of a plugin that fails to load.
  const lookup = ['-T', '-MPVE::Storage', '-e', 'PVE::Storage::Plugin->lookup("archipelago")'];
  const { status, stderr } = await runProgram(host, 'usr/bin/perl', ...lookup);
  if (status !== 0) {
    const remedy = 'Install a version of Archipelago that supports this Proxmox VE: see docs/reference/proxmox.md.';
    findings.push(
      error(CHECK, 'Proxmox VE cannot load the plugin.', `${sentence(oneLine(stderr))} ${NO_STORAGES}`, remedy),
    );
  }
  return findings;
}

async function checkStorages(host: Host, isLoaded: boolean): Promise<Finding[]> {
  // This link exists only while /etc/pve is mounted. Without it, a missing storage.cfg would mean nothing.
  const hostName = basename(readlinkSync(join(host.root, 'etc/pve/local')));
  const file = join(host.root, 'etc/pve/storage.cfg');
  const all = pathExists(file) ? parseStorages(readConfigFile(file), hostName) : [];
  if (all.length === 0 && isLoaded) {
    const remedy = 'Run `pvesm add archipelago NAME`, once all Proxmox hosts have the package.';
    return [note(CHECK, 'Proxmox VE has no storage of the type archipelago.', 'Guests cannot use volumes.', remedy)];
  }
  const storages = all.filter(({ isEnabled }) => isEnabled);
  if (storages.length === 0) return [];
  const groups = await Promise.all([
    attempt('The status of the Proxmox VE storages', () => (isLoaded ? checkStatus(host, storages) : [])),
    attempt("The boot order of Proxmox VE's guests", () => checkOrder(host)),
    attempt("The machine versions of Proxmox VE's guests", () => checkGuests(host, storages)),
    attempt("LVM's device filter", () => checkLvmFilter(host)),
  ]);
  return groups.flat();
}

async function checkStatus(host: Host, storages: readonly Storage[]): Promise<Finding[]> {
  const { status, stdout, stderr } = await runProgram(host, 'usr/sbin/pvesm', 'status');
  if (status !== 0) throw new ArchipelagoError('io-error', `\`pvesm status\` failed: ${oneLine(stderr)}`);
  const active = Array.from(stdout.matchAll(/^(\S+) +archipelago +active /gm), ([, id]) => id);
  return storages
    .filter(({ id }) => !active.includes(id))
    .map(({ id }) => {
      // The warnings of all storages are mixed.
      const own = stderr.split('\n').filter((line) => line.includes(`'${id}'`));
      return error(
        CHECK,
        `The Proxmox VE storage ${id} is inactive on this host.`,
        `Its guests cannot start here. ${sentence(oneLine(own.join('\n') || stderr))}`,
        'Remove that cause, and check with `pvesm status`.',
      );
    });
}

async function checkOrder(host: Host): Promise<Finding[]> {
  if (serviceNodes({ data: join(host.root, HOST_DIRECTORY), units: join(host.root, UNIT_DIRECTORY) }).length === 0) {
    const remedy = 'Run `archipelago cluster join`, or `archipelago node enable` for an existing node.';
    return [warning(CHECK, 'This Proxmox VE host runs no node as a service.', EARLY_GUESTS, remedy)];
  }
  const show = ['show', '--property=Before', '--value', WAIT_UNIT];
  const { status, stdout, stderr } = await runProgram(host, 'usr/bin/systemctl', ...show);
  if (status !== 0) throw new ArchipelagoError('io-error', `\`systemctl show\` failed: ${oneLine(stderr)}`);
  // A unit that is missing or masked precedes nothing.
  const early = GUEST_UNITS.filter((unit) => !stdout.split(/\s+/).includes(unit));
  if (early.length === 0) return [];
  const remedy = `Install the Debian package, or undo your changes: \`systemctl revert ${WAIT_UNIT}\`.`;
  return [warning(CHECK, `${WAIT_UNIT} is not ordered before ${early.join(' and ')}.`, EARLY_GUESTS, remedy)];
}

function checkGuests(host: Host, storages: readonly Storage[]): Finding[] {
  const directory = join(host.root, 'etc/pve/local/qemu-server');
  const guests = readdirSync(directory)
    .filter((name) => /^\d+\.conf$/.test(name))
    .map((name) => ({ id: Number.parseInt(name, 10), ...parseGuest(readConfigFile(join(directory, name))) }))
    .sort((a, b) => a.id - b.id);
  return storages.flatMap(({ id, usesDevices }) =>
    usesDevices ? checkRunning(host, id, guests) : checkMachines(host, id, guests),
  );
}

function checkMachines({ root }: Host, storage: string, guests: readonly LocalGuest[]): Finding[] {
  // Version 8 lacks this module, and cannot pass the plugin's options at any machine version.
  const canReconnect = pathExists(join(root, LIBRARY, 'QemuServer/Blockdev.pm'));
  const affected = guests
    .filter(({ storages }) => storages.includes(storage))
    .filter(({ machine }) => !canReconnect || (machine !== null && machine < RECONNECTING_MACHINE));
  const devices = `\`pvesm set ${storage} --archipelago-devices 1\``;
  return warnOf(
    affected,
    `use the storage ${storage} with a machine version below ${RECONNECTING_MACHINE}.0`,
    NO_RECONNECTION,
    `${canReconnect ? 'Raise their machine version, or run' : 'Run'} ${devices}. Then stop and start them.`,
  );
}

/** A guest keeps the data path with which it has started. */
function checkRunning(host: Host, storage: string, guests: readonly LocalGuest[]): Finding[] {
  const path = `nbd:unix:${LINK_DIRECTORY}/${storage}/`;
  const affected = guests.filter(
    ({ id, storages }) => storages.includes(storage) && commandLineOf(host, id).includes(path),
  );
  const predicate = `were started before the storage ${storage} used host devices`;
  return warnOf(affected, predicate, NO_RECONNECTION, 'Migrate them, or stop and start them.');
}

function warnOf(guests: readonly LocalGuest[], predicate: string, reason: string, remedy: string): Finding[] {
  if (guests.length === 0) return [];
  return [warning(CHECK, `These VMs ${predicate}: ${shortList(guests.map(({ id }) => String(id)))}.`, reason, remedy)];
}

/** Returns an empty string for a VM that does not run. */
function commandLineOf({ root }: Host, vmid: number): string {
  try {
    const pid = Number.parseInt(readFileSync(join(root, `run/qemu-server/${vmid}.pid`), 'utf8'), 10);
    return readFileSync(join(root, `proc/${pid}/cmdline`), 'utf8');
  } catch (cause) {
    if (isSystemError(cause, 'ENOENT', 'ESRCH')) return '';
    throw cause;
  }
}

async function checkLvmFilter(host: Host): Promise<Finding[]> {
  if (!pathExists(join(host.root, LVM_CONFIG))) return [];
  const { status, stdout, stderr } = await runProgram(host, LVM_CONFIG, '--type=full', 'devices/global_filter');
  if (status !== 0) throw new ArchipelagoError('io-error', `\`lvmconfig\` failed: ${oneLine(stderr)}`);
  if (!isScannedByLvm(stdout, '/dev/nbd0')) return [];
  return [
    warning(
      CHECK,
      "This host's LVM scans the devices of mapped volumes.",
      'Proxmox finds the volume groups of guests, and its status waits for those devices while the node is down.',
      'Add "r|/dev/nbd.*|" at the start of global_filter in /etc/lvm/lvm.conf.',
    ),
  ];
}

function oneLine(stderr: string): string {
  const text = stderr.trim().replace(/\s+/g, (gap) => (gap.includes('\n') ? '; ' : gap));
  return text.slice(0, MAX_REASON_LENGTH).replace(/\.$/, '') || 'the program printed no reason';
}

/** Does not wait for a killed program, which a dead NFS server can block forever. */
async function runProgram({ root, clock }: Host, program: string, ...args: string[]) {
  const child = spawn(join(root, program), args, {
    stdio: ['ignore', 'pipe', 'pipe'],
    env: { ...process.env, LC_ALL: 'C' },
  });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const) {
    child[name].setEncoding('utf8').on('data', (text: string) => {
      if (output[name].length < MAX_OUTPUT_LENGTH) output[name] += text;
    });
  }
  try {
    await withTimeout(once(child, 'close'), PROGRAM_TIMEOUT_MS, clock);
  } catch (cause) {
    if (!(cause instanceof ArchipelagoError)) throw cause;
    child.kill('SIGKILL');
    child.stdout.destroy();
    child.stderr.destroy();
    child.unref();
    throw new ArchipelagoError('timeout', `\`${basename(program)}\` did not end within ${PROGRAM_TIMEOUT_MS / 1000} s`);
  }
  return { status: child.exitCode, ...output };
}
