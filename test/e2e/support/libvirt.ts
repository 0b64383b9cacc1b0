/** A libvirt daemon of the test's own. */
import { chownSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LEAVE_DEVICES } from '../../../chaos/process/hosts.ts';
import type { Cluster } from './cluster.ts';
import { run, runBeside, runToEnd } from './processes.ts';
import { eventually } from './wait.ts';

/** Debian's id of the user `nobody` and its group. */
const NOBODY = 65_534;
/** The group of the daemon and its guests. It has no members. */
export const HYPERVISORS = 'nogroup';

/** Returns setpriv arguments that run a command as an unprivileged user who is only in `group`. */
export function as(group: string, ...command: string[]): string[] {
  return ['--reuid', `${NOBODY}`, '--regid', group, '--clear-groups', ...command];
}

/** Starts an unprivileged libvirt daemon, whose guests end with it. Returns its URI and a function that runs virsh. */
export async function startLibvirt(directory: string, place: number) {
  const home = join(directory, `host-${place}`);
  mkdirSync(join(home, 'libvirt'), { recursive: true });
  // Without distinct UUIDs, the two daemons would detect that they run on the same host.
  writeFileSync(join(home, 'libvirt', 'libvirtd.conf'), `host_uuid = "6d0e9d5a-4f0c-4b7e-9a53-00000000000${place}"\n`);
  for (const each of [home, join(home, 'libvirt')]) chownSync(each, NOBODY, NOBODY);
  const environment = { HOME: home, XDG_RUNTIME_DIR: home, XDG_CONFIG_HOME: home, XDG_CACHE_HOME: home };
  // The shell stays root, because a process that changes its user is no longer killed with its parent.
  const daemon = ['sh', '-c', `${LEAVE_DEVICES}; setpriv "$@" & wait`, 'sh', ...as(HYPERVISORS, 'libvirtd')];
  void runBeside('unshare', ['--pid', '--mount-proc', '--kill-child', '--fork', ...daemon], { environment });
  const uri = `qemu:///session?socket=${join(home, 'libvirt', 'libvirt-sock')}`;
  const virsh = (...command: string[]) => run('virsh', ['--connect', uri, ...command]);
  await eventually(
    `libvirt responds on host ${place}`,
    async () => (await runToEnd('virsh', ['--connect', uri, 'list'])).status === 0,
  );
  return { uri, virsh };
}

/** Writes a domain definition with the disk element that `volume uri` prints for the node. */
export async function domain(cluster: Cluster, node: string, directory: string, name = node) {
  const [file, serial] = [join(directory, `${name}.xml`), join(directory, `${name}.serial`)];
  const { uri: disk } = await cluster.jsonVia<{ uri: string }>(
    node,
    'volume',
    'uri',
    'disk',
    '--node',
    node,
    '--format',
    'libvirt',
  );
  writeFileSync(
    file,
    `<domain type='qemu'>
  <name>guest</name>
  <uuid>6d0e9d5a-4f0c-4b7e-9a53-000000000009</uuid>
  <memory unit='MiB'>16</memory>
  <os><type arch='x86_64' machine='pc'>hvm</type></os>
  <devices>
    ${disk}
    <serial type='file'><source path='${serial}'/></serial>
  </devices>
</domain>`,
  );
  return { file, serial };
}

/** Returns the lines that the guest has written to these serial port files. */
export const numbersIn = (...files: string[]) =>
  files
    .map((file) => (existsSync(file) ? readFileSync(file, 'latin1') : ''))
    .join('')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '');
