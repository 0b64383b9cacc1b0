/** Lets suites with real clients declare the system tools that they need. */
import { spawnSync } from 'node:child_process';
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import { describe } from 'vitest';
import { S3_APPLICATIONS } from '../../chaos/process/postgres.ts';
import { GUEST_PACKAGES } from '../../chaos/process/qemu/linux.ts';

/** The command that installs all of them. */
const INSTALL_COMMAND = 'npm run setup:host';

/** Programs from conda-forge. */
export const KUBERNETES_PACKAGES = '/var/cache/archipelago-hosts/kubernetes-1.34';
/** Debian's packages of LemonLDAP::NG, unpacked. */
export const LEMONLDAP = '/usr/local/share/archipelago-lemonldap';
/** Only the long tier needs these, so the command installs them with `--long`. */
export const LONG_TOOLS = [
  'ceph-20',
  'firefox-esr',
  'garage',
  'host-variants',
  'kubernetes-packages',
  'lemonldap-ng',
  'mcli',
  'minio',
  'openstack-cloud',
  'pgbackrest',
  'prometheus',
  'radosgw',
  's3-applications',
  'user-mode-linux',
  'weed',
];

/** Tools that are not a program of that name on the PATH, each with a command that succeeds if it is installed. */
const PROBES: Readonly<Record<string, readonly [string, ...string[]]>> = {
  'python3-libnbd': ['python3', '-c', 'import nbd'],
  'perl-json': ['perl', '-MJSON', '-e1'],
  'python3-boto3': ['/usr/bin/python3', '-c', 'import boto3'],
  'python3-cryptography': ['/usr/bin/python3', '-c', 'import cryptography'],
  'ceph-20': ['test', '-e', '/var/cache/archipelago-hosts/ceph-20/downloaded'],
  // Ganeti's disk classes, in either location.
  ganeti: ['sh', '-c', 'ls /usr/share/ganeti/3.* || ls /usr/local/share/ganeti/3.*'],
  'guest-packages': ['test', '-d', GUEST_PACKAGES],
  'host-packages': ['test', '-d', '/var/cache/archipelago-hosts/packages'],
  'host-variants': ['bash', '-c', 'ls /var/cache/archipelago-hosts/debian-{12,13}/downloaded'],
  'kubernetes-packages': ['test', '-x', `${KUBERNETES_PACKAGES}/bin/kubelet`],
  'lemonldap-ng': ['test', '-d', LEMONLDAP],
  openstack: ['test', '-e', '/var/cache/archipelago-hosts/openstack/downloaded'],
  'openstack-cloud': ['test', '-e', '/var/cache/archipelago-hosts/openstack-cloud/downloaded'],
  's3-applications': ['test', '-e', `${S3_APPLICATIONS}/complete`],
  'user-mode-linux': ['test', '-d', '/var/cache/archipelago-hosts/user-mode-linux'],
  // The client is useless without its daemon.
  docker: ['docker', 'version'],
  // Only root can create the namespaces.
  root: ['unshare', '--net', '--mount', '--pid', '--fork', 'true'],
};

/**
 * Usage: `requireTools(['fio', 'qemu-io'])('name', () => …)`. Returns `describe` if all tools are installed. Otherwise
 * the suite is skipped with a list of the missing tools, or fails if CI is set.
 */
export function requireTools(tools: readonly string[]): (name: string, body: () => void) => void {
  const missing = tools.filter((tool) => !isInstalled(tool));
  if (missing.length === 0) return (name, body) => describe(name, body);
  const reason =
    `needs ${missing.join(', ')}: ` +
    `${INSTALL_COMMAND}${missing.some((tool) => LONG_TOOLS.includes(tool)) ? ' -- --long' : ''}`;
  if (process.env['CI']) throw new Error(reason);
  return (name, body) => describe.skip(`${name} [${reason}]`, body);
}

function isInstalled(tool: string): boolean {
  const probe = PROBES[tool];
  if (probe !== undefined) return spawnSync(probe[0], probe.slice(1), { stdio: 'ignore' }).status === 0;
  return findProgram(tool) !== undefined;
}

export function findProgram(name: string): string | undefined {
  // Administration tools such as mke2fs are not on every user's PATH.
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), '/usr/sbin', '/sbin'];
  return folders.map((folder) => join(folder, name)).find(isExecutable);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}
