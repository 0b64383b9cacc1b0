/** SIGHUP has two meanings for a daemon: a request to reload, or the loss of the terminal in which it runs. */
import { isatty } from 'node:tty';

/** After a hangup, `isatty` is false for these descriptors. */
const TERMINALS = [0, 1, 2].filter((descriptor) => isatty(descriptor));

/** Keeps SIGHUP from terminating this process, except after a terminal hangup, which acts like SIGTERM. */
export function stopOnlyAtTerminalHangup(): void {
  process.on('SIGHUP', () => {
    if (TERMINALS.some((descriptor) => !isatty(descriptor))) process.kill(process.pid, 'SIGTERM');
  });
}
