/** SIGHUP has two meanings for a daemon: a request to reload, or the loss of the terminal in which it runs. */
import { isatty } from 'node:tty';

/** After a hangup, `isatty` is false for these descriptors. */
const TERMINALS = [0, 1, 2].filter((descriptor) => isatty(descriptor));

/** From now on SIGHUP does not end this process. A terminal hangup stops it as SIGTERM does. */
export function stopOnlyAtTerminalHangup(): void {
  process.on('SIGHUP', () => {
    if (TERMINALS.some((descriptor) => !isatty(descriptor))) process.kill(process.pid, 'SIGTERM');
  });
}
