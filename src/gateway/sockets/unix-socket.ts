/**
 * Unix sockets as servers bind them: for those alone who may connect, and in the place of what a killed process has
 * left.
 */
import { execFileSync } from 'node:child_process';
import { chmodSync, chownSync, existsSync, mkdirSync, rmSync, statSync } from 'node:fs';
import { createConnection } from 'node:net';
import { dirname } from 'node:path';
import { ArchipelagoError } from '../../base/index.ts';

/** Who may connect: whom the mode lets write. */
export interface SocketAccess {
  /** A name or a number; null: the group that the system gives to new files there. */
  readonly group: string | null;
  readonly mode: number;
}

const OWNER_AND_GROUP: SocketAccess = { group: null, mode: 0o660 };
/** What is made for a socket alone holds no secrets, and whoever may use the socket has to get there. */
const DIRECTORY_MODE = 0o755;
/** `sun_path` has 108 bytes, one of them for the final zero; longer paths would be cut silently. */
const MAX_SOCKET_PATH_BYTES = 107;

/** Refuses what the system would cut or refuse less clearly. */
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
 * `bind` makes the socket before it returns, and rejects with the system's error. It is called again where nobody
 * serves the one that is there.
 */
export async function bindUnixSocket<Bound>(
  path: string,
  bind: () => Promise<Bound>,
  access = OWNER_AND_GROUP,
): Promise<Bound> {
  checkSocketPath(path);
  const gid = access.group === null ? null : groupId(access.group);
  makeDirectory(dirname(path));
  try {
    return await guarded(path, bind, access, gid);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE')
      throw ArchipelagoError.from(error, `cannot listen on ${path}`);
    if (await someoneAnswers(path))
      throw new ArchipelagoError('in-use', `another process serves ${path}`, { hint: 'stop it first', cause: error });
    // Left behind by a process that was killed.
    rmSync(path, { force: true });
    return guarded(path, bind, access, gid);
  }
}

/**
 * The first directory on the way to `path` that does not let `group` through, by its mode or by `isGranted`; null if
 * there is none.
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
 * The mask keeps others out from the socket's first moment on; chmod would come too late. A group that is not the right
 * one yet gets in later.
 */
async function guarded<Bound>(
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
      hint: `the user of the node has to be root or a member of that group: \`usermod --append --groups ${group} USER\`, then restart the node and its front`,
      cause: error,
    });
  }
  chmodSync(path, mode);
  return bound;
}

function makeDirectory(directory: string): void {
  if (existsSync(directory)) return;
  try {
    mkdirSync(directory, { recursive: true });
    chmodSync(directory, DIRECTORY_MODE);
  } catch (error) {
    throw new ArchipelagoError('forbidden', `cannot make the directory ${directory} for a socket`, {
      hint: 'make it, and give it to the user of the node',
      cause: error,
    });
  }
}

/** As the system knows it, which may ask a directory service. */
export function groupId(group: string): number {
  if (/^\d+$/.test(group)) return Number(group);
  try {
    return Number(
      execFileSync('getent', ['group', group], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] }).split(':')[2],
    );
  } catch (error) {
    throw new ArchipelagoError('not-found', `there is no group '${group}' on this host`, {
      hint: `make it with \`groupadd --system ${group}\`, or name another in node.toml`,
      cause: error,
    });
  }
}

function someoneAnswers(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection({ path });
    const settle = (answer: boolean) => {
      socket.destroy();
      resolve(answer);
    };
    socket.once('connect', () => settle(true));
    socket.once('error', (error: NodeJS.ErrnoException) =>
      settle(error.code !== 'ECONNREFUSED' && error.code !== 'ENOENT'),
    );
  });
}
