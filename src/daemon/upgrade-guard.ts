/**
 * An upgrade replaces the program's files under a running node. A child process started after that is of another
 * version, and may use another protocol.
 */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { installation, type Log } from '../base/index.ts';

const MANIFEST = join(installation().directory, 'package.json');

/** dpkg and npm both replace the file, even with the same version. */
function identify(): string {
  const stats = statSync(MANIFEST, { throwIfNoEntry: false });
  return `${stats?.ino} ${stats?.mtimeMs}`;
}

const atStart = identify();

export const wasUpgraded = (): boolean => identify() !== atStart;

/**
 * Must be called before restarting a child process. Without systemd to restart the whole node, trying the new files is
 * better than exiting.
 */
export function exitIfUpgraded(log: Log): void {
  if (!process.env['NOTIFY_SOCKET'] || !wasUpgraded()) return;
  log.error({}, 'stopping: a child process has ended after an upgrade; systemd restarts the node with the new version');
  process.exit(1);
}
