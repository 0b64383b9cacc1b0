/** Binds Unix sockets with restricted access, and replaces the stale socket of a killed process. */
import { execFileSync } from 'node:child_process';
import { chmodSync, chownSync, existsSync, mkdirSync, rmSync, statSync } from 'node:fs';
import { createConnection, type Server } from 'node:net';
import { dirname } from 'node:path';
import { ArchipelagoError, isSystemError } from '../base/index.ts';

/** The access to a socket. Connecting needs write permission. */
export interface SocketAccess {
  /** A group name or id. Null keeps the default group for new files in the directory. */
  readonly group: string | null;
  readonly mode: number;
}

const OWNER_AND_GROUP: SocketAccess = { group: null, mode: 0o660 };
/** A directory that is created for a socket holds no secrets, and the socket's clients must be able to traverse it. */
const DIRECTORY_MODE = 0o755;
/** `sun_path` has 108 bytes, including the final zero. A longer path would be truncated silently. */
const MAX_SOCKET_PATH_BYTES = 107;

/** Rejects a path that the system would truncate, or refuse with a less clear error. */
export function checkSocketPath(path: string): void {
  const bytes = Buffer.byteLength(path);
  if (bytes <= MAX_SOCKET_PATH_BYTES) return;
  throw new ArchipelagoError(
    'invalid-argument',
    `the socket path ${path} has ${bytes} bytes; at most ${MAX_SOCKET_PATH_BYTES} are possible`,
    {
      hint: 'use a data directory with a shorter path',
    },
  );
}

/**
 * `bind` must create the socket synchronously, and reject with the system's error. If the existing socket is stale, it
 * is removed and `bind` is called again.
 */
export async function bindUnixSocket<Bound>(
  path: string,
  bind: () => Promise<Bound>,
  access = OWNER_AND_GROUP,
): Promise<Bound> {
  checkSocketPath(path);
  const gid = access.group === null ? null : groupId(access.group);
  createDirectory(dirname(path));
  try {
    return await bindRestricted(path, bind, access, gid);
  } catch (error) {
    if (!isSystemError(error, 'EADDRINUSE')) throw ArchipelagoError.from(error, `cannot listen on ${path}`);
    if (await isListening(path))
      throw new ArchipelagoError('in-use', `another process serves ${path}`, { hint: 'stop it first', cause: error });
    // A dead link counts as stale too: the common NBD socket path is one after `nbd.socket` has been set to it.
    if (statSync(path, { throwIfNoEntry: false })?.isSocket() === false)
      throw new ArchipelagoError('invalid-argument', `cannot listen on ${path}: it exists, and is not a socket`, {
        hint: 'choose another path, or remove the file',
      });
    // Left behind by a process that was killed.
    rmSync(path, { force: true });
    return bindRestricted(path, bind, access, gid);
  }
}

export function listenOnUnixSocket(server: Server, path: string, access: SocketAccess): Promise<void> {
  const bind = () =>
    new Promise<void>((resolve, reject) => {
      server.once('error', reject).listen(path, resolve);
    });
  return bindUnixSocket(path, bind, access);
}

/**
 * Returns the first directory on the way to `path` that `group` cannot traverse, by its mode or by `isGranted`. Returns
 * null if there is none.
 */
export function closedDirectory(
  path: string,
  group: string,
  isGranted = (_directory: string, _gid: number) => false,
): string | null {
  const gid = groupId(group);
  const way: string[] = [];
  for (let each = dirname(path); way[0] !== each; each = dirname(each)) way.unshift(each);
  const isClosed = (directory: string) => {
    const { mode, gid: owner } = statSync(directory);
    return (mode & (owner === gid ? 0o010 : 0o001)) === 0 && !isGranted(directory, gid);
  };
  return way.find(isClosed) ?? null;
}

/**
 * The umask restricts the socket from its creation on; chmod would leave a window. A configured group gets access only
 * after the chown.
 */
async function bindRestricted<Bound>(
  path: string,
  bind: () => Promise<Bound>,
  { group, mode }: SocketAccess,
  gid: number | null,
): Promise<Bound> {
  const before = process.umask(0o777 & ~(gid === null ? mode : mode & 0o700));
  let binding: Promise<Bound>;
  try {
    binding = bind();
  } finally {
    process.umask(before);
  }
  const bound = await binding;
  if (gid === null) return bound;
  try {
    chownSync(path, -1, gid);
  } catch (error) {
    throw new ArchipelagoError('forbidden', `cannot give ${path} to the group '${group}'`, {
      hint:
        'the user of the node has to be root or a member of that group: ' +
        `\`usermod --append --groups ${group} USER\`, then restart the node and its front`,
      cause: error,
    });
  }
  chmodSync(path, mode);
  return bound;
}

function createDirectory(directory: string): void {
  if (existsSync(directory)) return;
  try {
    mkdirSync(directory, { recursive: true });
    chmodSync(directory, DIRECTORY_MODE);
  } catch (error) {
    throw new ArchipelagoError('forbidden', `cannot create the directory ${directory} for a socket`, {
      hint: "create it, with the node's user as its owner",
      cause: error,
    });
  }
}

/** Resolves a group through the system's name service. */
export function groupId(group: string): number {
  if (/^\d+$/.test(group)) return Number(group);
  try {
    return Number(
      execFileSync('getent', ['group', group], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).split(':')[2],
    );
  } catch (error) {
    throw new ArchipelagoError('not-found', `there is no group '${group}' on this host`, {
      hint: `create it with \`groupadd --system ${group}\`, or name another in node.toml`,
      cause: error,
    });
  }
}

function isListening(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection({ path });
    const settle = (isServed: boolean) => {
      socket.destroy();
      resolve(isServed);
    };
    socket.once('connect', () => settle(true));
    socket.once('error', (error: NodeJS.ErrnoException) => settle(!isSystemError(error, 'ECONNREFUSED', 'ENOENT')));
  });
}
