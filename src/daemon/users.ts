/** The system user that runs a node: the owner of the node's directory. */
import { execFileSync } from 'node:child_process';
import { chmodSync, chownSync, existsSync, lchownSync, readdirSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ArchipelagoError, HOST_DIRECTORY, installation } from '../base/index.ts';
import { refuseClosedParent } from './closed-parent.ts';
import type { NodeConfig } from './config.ts';

/** The Debian package creates this user. */
export const SERVICE_USER = 'archipelago';

export interface SystemUser {
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
}

export const ROOT: SystemUser = { name: 'root', uid: 0, gid: 0 };

type NodeDirectories = Pick<NodeConfig, 'dataDirectory' | 'raftDirectory'>;

export const isRoot = () => process.geteuid?.() === 0;

/** Looks up a user by name or uid, including in directory services. */
export function findUser(key: string | number): SystemUser | null {
  try {
    const [name, , uid, gid] = execFileSync('getent', ['passwd', '--', String(key)], { encoding: 'utf8' }).split(':');
    return { name: name!, uid: Number(uid), gid: Number(gid) };
  } catch (error) {
    if ((error as { status?: number }).status === 2) return null;
    throw ArchipelagoError.from(error, `looking up the user ${key}`);
  }
}

function requireUser(name: string): SystemUser {
  const user = findUser(name);
  if (user !== null) return user;
  const hint =
    name === SERVICE_USER
      ? 'reinstall the package, which creates it'
      : 'create it with `useradd --system`, or leave --user out';
  throw new ArchipelagoError('not-found', `there is no user '${name}' on this host`, { hint });
}

/** Returns the user for a node that does not exist yet. `wanted` is the value of --user. */
export function newNodeUser(wanted: string | null): SystemUser {
  if (installation().kind === 'deb') return requireUser(wanted ?? SERVICE_USER);
  if (wanted === null || wanted === ROOT.name) return ROOT;
  throw new ArchipelagoError('invalid-argument', 'only the Debian package runs a node as another user than root', {
    hint: 'install the package, or leave --user out',
  });
}

/** Returns null for a root-owned directory in which no node has run. It can still be given to any user. */
export function nodeUser({ dataDirectory, raftDirectory }: NodeDirectories): SystemUser | null {
  const owner = statSync(dataDirectory, { throwIfNoEntry: false })?.uid ?? 0;
  if (owner === 0) return existsSync(raftDirectory) ? ROOT : null;
  if (statSync(raftDirectory, { throwIfNoEntry: false })?.uid === 0) return ROOT;
  const user = findUser(owner);
  if (user !== null) return user;
  throw new ArchipelagoError('not-found', `${dataDirectory} belongs to uid ${owner}, which has no user on this host`, {
    hint: `if the uid of the node's user has changed: chown -R ${SERVICE_USER}: ${dataDirectory}`,
  });
}

/**
 * Changes the owner of the directory of a node that has never run. The directory itself comes last, so that the user
 * cannot replace an entry with a symbolic link meanwhile.
 */
export function giveDirectory(directory: string, { name, uid, gid }: SystemUser): void {
  if (uid === 0) return;
  const entries = readdirSync(directory);
  // A node.toml may be in a directory that has other uses, such as a home directory.
  const foreign =
    dirname(directory) === HOST_DIRECTORY
      ? undefined
      : entries.find((entry) => !/^(node\.toml|identity\.key)/.test(entry));
  if (foreign !== undefined) {
    throw new ArchipelagoError(
      'conflict',
      `${directory} must belong to the user ${name}, but it also holds ${foreign}`,
      {
        hint: `give the node a directory of its own, such as ${HOST_DIRECTORY}/NODE`,
      },
    );
  }
  for (const entry of entries) lchownSync(join(directory, entry), uid, gid);
  chmodSync(directory, 0o750);
  chownSync(directory, uid, gid);
}

/** Switches this process to the user, irreversibly. */
export function becomeUser({ name, uid, gid }: Omit<SystemUser, 'name'> & { name?: string }): void {
  if (uid === process.geteuid?.()) return;
  try {
    // Node's types lack this function.
    (process as unknown as { initgroups(user: string | number, group: number): void }).initgroups(name ?? uid, gid);
  } catch (error) {
    if (name !== undefined) throw error;
    // A user without a name has no supplementary groups.
    process.setgroups?.([]);
  }
  process.setgid?.(gid);
  process.setuid?.(uid);
}

/**
 * Switches from root to the node's user, because a packaged node could not open files that root creates in its
 * directory or in the store.
 */
export function becomeNodeUser(config: NodeDirectories): void {
  if (!isRoot() || installation().kind !== 'deb') return;
  const user = nodeUser(config);
  if (user === null || user.uid === 0) return;
  // The user may have no access to the current directory, such as /root.
  process.chdir('/');
  process.umask(0o077);
  becomeUser(user);
  refuseClosedParent(config.raftDirectory, user);
}
