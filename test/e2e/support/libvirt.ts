/** A libvirt daemon of the test's own. */
import { chownSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LEAVE_DEVICES } from '../../../chaos/process/hosts.ts';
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
