/** Checks that keep a node from starting if it is no longer a member, has lost its Raft state, or lacks a program. */
import { join } from 'node:path';
import { ArchipelagoError, type Log, pathExists } from '../base/index.ts';
import { requireSyncPrograms } from '../blocker/index.ts';
import { closedDirectory } from '../sockets/unix-socket.ts';
import type { NodeConfig } from './config.ts';
import * as layout from './layout.ts';

type Home = Pick<NodeConfig, 'name' | 'dataDirectory'>;

/** Records the removal in the node's directory. */
export function markRemoved({ name, dataDirectory }: Home): void {
  const error = removedError(name, dataDirectory);
  layout.markRemoved(dataDirectory, `${error.message}\n${error.hint}\n`);
}

/** Throws `removed`. */
export function refuseRemoved({ name, dataDirectory }: Home): void {
  if (layout.wasRemoved(dataDirectory)) throw removedError(name, dataDirectory);
}

/** Exists from the first start on. */
export const DATA_PID_FILE = 'data.pid';
export const INDEX_PID_FILE = 'index.pid';

/**
 * Throws `corrupt` if the Raft directory of a node that has run before is missing. The node would start as a new member
 * with the same name: it could vote twice in a term, and count towards the quorum of entries that it lacks.
 */
export function refuseWithoutLog({
  name,
  dataDirectory,
  raftDirectory,
}: Home & Pick<NodeConfig, 'raftDirectory'>): void {
  if (pathExists(join(raftDirectory, 'log')) || !pathExists(join(dataDirectory, DATA_PID_FILE))) return;
  throw new ArchipelagoError('corrupt', `${raftDirectory} is gone, though node ${name} has run before`, {
    hint: `restore it as it was last, or remove ${name} from the cluster and let a new node join`,
  });
}

/** Throws if the store would need a missing program after a crash. Only a local directory needs any. */
export async function refuseWithoutPrograms({ store }: Pick<NodeConfig, 'store'>): Promise<void> {
  if (store.kind === 'file' && !store.sharedDirectory) await requireSyncPrograms();
}

/** Warns if a socket's group cannot traverse its directory. That is no error, because an ACL may grant access. */
export function warnOfUnreachableSockets({ nbd, http }: Pick<NodeConfig, 'nbd' | 'http'>, log: Log): void {
  for (const { socket, access } of [nbd, http]) {
    if (access.group === null) continue;
    const directory = closedDirectory(socket, access.group);
    if (directory === null) continue;
    const hint = `put the socket into /run/archipelago, or type: setfacl -m g:${access.group}:x ${directory}`;
    log.warn(
      { group: access.group, socket, directory, hint },
      'the group of a socket cannot get to it: its mode closes the directory',
    );
  }
}

export function removedError(name: string, directory: string): ArchipelagoError {
  return new ArchipelagoError('removed', `node ${name} was removed from the cluster`, {
    hint:
      `delete ${directory}, and join as a new node under another name: ` +
      '`archipelago cluster invite`, then `cluster join`',
  });
}
