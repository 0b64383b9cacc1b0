/** A node of a local cluster that `node start` runs, instead of `up`. */
import { dirname, join, resolve } from 'node:path';
import { type Log, serviceNodeOf } from '../../base/index.ts';
import { readDirectoryFile } from '../../daemon/layout.ts';
import { identityOf, isRunning, readPidFile, writePidFile } from '../../daemon/processes.ts';

/** Writes the pid file by which `up` and `down` find the node. This process must already hold the node's ports. */
export function recordManualStart(configFile: string, log: Log): void {
  const home = dirname(resolve(configFile));
  const file = join(home, 'node.pid');
  try {
    if (serviceNodeOf(configFile) !== null || readDirectoryFile(dirname(home)) === null) return;
    const recorded = readPidFile(file);
    if (recorded === null || !isRunning(recorded)) writePidFile(file, identityOf(process.pid)!);
  } catch (error) {
    log.warn({ error: String(error) }, '`archipelago up` and `down` will not find this node');
  }
}
