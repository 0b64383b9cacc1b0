/** Finds the process at the other end of a Unix socket. Node lacks that call, so it needs the optional read helper. */
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { installation, type Log } from '../base/index.ts';
import { loadReadHelper } from '../blocker/index.ts';

/** The lookup also returns null for a process outside the caller's pid namespace. */
export function openPeerPids(log: Log): (fd: number) => number | null {
  try {
    const helper = loadReadHelper(installation().directory);
    return (fd) => {
      const pid = helper.peerPid(fd);
      return pid > 0 ? pid : null;
    };
  } catch (error) {
    const [reason] = (error as Error).message.split('\n');
    log.info({ reason }, 'the processes of NBD clients stay unknown without `npm run build:read-helper`');
    return () => null;
  }
}

/** Returns the start time of a process in clock ticks since the boot, or null if the process is hidden or gone. */
export function processStart(pid: number): string | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
    // The second field is the program's name, which may contain anything.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19] ?? null;
  } catch {
    return null;
  }
}

/** QEMU reconnects by itself. The new connection of any other program counts as deliberate. */
export function mayBeQemu(pid: number): boolean {
  try {
    const [program = ''] = readFileSync(`/proc/${pid}/cmdline`, 'latin1').split('\0');
    return /qemu|kvm/.test(basename(program));
  } catch {
    // `hidepid` or systemd's ProtectProc hides the processes of other users.
    return true;
  }
}
