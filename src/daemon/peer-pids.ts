/** Finds the process at the other end of a Unix socket. Node lacks that call, so it needs the optional read helper. */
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
