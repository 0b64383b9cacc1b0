/**
 * Inspects and changes RBD images with Ceph's own programs. No query in this file registers a watcher.
 *
 * An image is named in QEMU's syntax: `rbd:POOL/[NAMESPACE/]IMAGE[@SNAPSHOT][:OPTION=VALUE]...`, in which a backslash
 * escapes the next character. The options `conf` and `id` select the ceph.conf and the user; the defaults are
 * $CEPH_CONF or /etc/ceph/ceph.conf, and client.admin.
 */
import { ArchipelagoError, ERRNO } from '../base/index.ts';
import { runProgram } from './programs.ts';
import { type ByteRange, totalBytesOf } from './ranges.ts';
import { parseRbdOutput, type RbdInfo, type RbdOutputs, type RbdSnapshot } from './rbd-output.ts';
import { isFirstSnapshot } from './rbd-snapshot-names.ts';

export type { RbdInfo, RbdSnapshot };

/** By default Ceph's programs wait five minutes for an unresponsive monitor, and forever for an OSD. */
const TIMEOUT_SECONDS = 30;
const TIMEOUTS = ['client_mount_timeout', 'rados_mon_op_timeout', 'rados_osd_op_timeout'].map(
  (option) => `--${option}=${TIMEOUT_SECONDS}`,
);
/** By default, reads and writes update a time in the header once a minute. */
const QUIET_OPTIONS = ['rbd_atime_update_interval=0', 'rbd_mtime_update_interval=0'];
/** Listing the exact changes of one object takes about as long as copying this much. */
const LISTING_COST_BYTES = 16 * 1024;

export interface RbdName {
  readonly pool: string;
  /** Empty for the default one. */
  readonly namespace: string;
  readonly image: string;
  readonly snapshot: string | null;
  /** Each is `OPTION=VALUE`. */
  readonly options: readonly string[];
}

export const isRbd = (name: string): boolean => name.startsWith('rbd:');

export function parseRbd(text: string): RbdName {
  const parts = text.slice('rbd'.length).matchAll(/:((?:\\.|[^:])*)/gs);
  const [spec = '', ...options] = Array.from(parts, ([, part]) => part!.replaceAll(/\\(.)/gs, '$1'));
  const [, pool, namespace = '', image, snapshot = null] =
    /^([^/@]+)\/(?:([^/@]+)\/)?([^/@]+)(?:@(.+))?$/.exec(spec) ?? [];
  if (pool === undefined || image === undefined) {
    throw new ArchipelagoError('invalid-argument', `${text} is not a valid RBD image name`, {
      hint: 'for example rbd:pool/image@snapshot:conf=/etc/ceph/ceph.conf',
    });
  }
  const bare = options.find((option) => !/^[^=]+=/.test(option));
  if (bare !== undefined)
    throw new ArchipelagoError('invalid-argument', `${text} has an option without a value: ${bare}`);
  return { pool, namespace, image, snapshot, options };
}

/** Returns the name as `rbd` takes it. */
export function specOf({ pool, namespace, image, snapshot }: RbdName): string {
  return [pool, namespace, image].filter(Boolean).join('/') + (snapshot === null ? '' : `@${snapshot}`);
}

/** Returns the name for messages. It lacks the options, which may include a key. */
export const describeRbd = (name: RbdName) => `rbd:${specOf(name)}`;

/** Returns the name under which QEMU opens the image without changing `rbdOpenStamp` later. */
export function qemuNameOf(name: RbdName): string {
  const parts = ['rbd', specOf(name), ...name.options, ...QUIET_OPTIONS];
  return parts.map((part) => part.replaceAll(/[\\:]/g, '\\$&')).join(':');
}

/** Runs `rbd ARGS SPEC OPERANDS`, and returns its output. */
export function runRbd(name: RbdName, args: readonly string[], ...operands: string[]): Promise<string> {
  return runCeph('rbd', name, [...args, '--', specOf(name), ...operands]);
}

export async function queryRbd<Command extends keyof RbdOutputs>(
  name: RbdName,
  command: Command,
  ...args: string[]
): Promise<RbdOutputs[Command]> {
  const output = await runRbd(name, [...command.split(' '), ...args, '--format=json']);
  return parseRbdOutput(command, output, describeRbd(name));
}

/** Refuses the target of a live migration, whose change lists miss the data that is still in the old image. */
export async function rbdInfo(name: RbdName): Promise<RbdInfo> {
  const info = await queryRbd(name, 'info');
  if (!info.features?.includes('migrating')) return info;
  throw new ArchipelagoError('in-use', `${describeRbd(name)} is in an RBD migration`, {
    hint: 'end it with `rbd migration execute` and `commit`, or with `abort`',
  });
}

/** Returns the image's snapshots, oldest first. Those of groups and mirrors are included, but cannot be opened. */
export async function allRbdSnapshots(name: RbdName): Promise<RbdSnapshot[]> {
  const all = await queryRbd({ ...name, snapshot: null }, 'snap ls', '--all');
  return all.sort((a, b) => a.id - b.id);
}

export const canBeOpened = ({ namespace }: RbdSnapshot) => (namespace?.type ?? 'user') === 'user';

export const rbdSnapshots = async (name: RbdName) => (await allRbdSnapshots(name)).filter(canBeOpened);

/**
 * An image's id has the id of the client that created it, and a random part. With the time of the creation, it is
 * unique across pools and clusters, and it survives a rename.
 */
export function imageIdentity({ id, create_timestamp: createdAt = '' }: RbdInfo): string {
  return `rbd:${id}.${secondsOf(createdAt)}`;
}

/** A snapshot that is created again under its name has another identity. */
export function snapshotIdentity(info: RbdInfo, { id, timestamp }: RbdSnapshot): string {
  return `${imageIdentity(info)}@${id}.${secondsOf(timestamp)}`;
}

const secondsOf = (timestamp: string) => Date.parse(`${timestamp} UTC`) / 1000 || 0;

/**
 * Returns ranges that cover all changes of `name` since an older snapshot, or all of its data if that is null. The
 * data of a parent is included: without it, librbd misses discards.
 *
 * An exact list asks an OSD about every object of the image. An object map names the changed objects at once, so the
 * exact list is used only where it saves more reading than it costs.
 *
 * A rollback to a snapshot before `since` restores that snapshot's object map, which shows the reverted objects as
 * unchanged. Where that can have happened, every object in the map counts as changed.
 */
export async function rbdChanges(
  name: RbdName,
  info: RbdInfo,
  since: string | null,
  mayHaveRollback = since !== null && !isFirstSnapshot(since),
): Promise<ByteRange[]> {
  const list = (from: string | null, ...args: string[]) => {
    const start = from === null ? [] : [`--from-snap=${from}`];
    return queryRbd(name, 'diff', '--rbd_concurrent_management_ops=64', ...start, ...args);
  };
  if (info.features?.includes('fast-diff') && info.flags?.length === 0) {
    const starts = mayHaveRollback ? [since, null] : [since];
    const objects = (await Promise.all(starts.map((from) => list(from, '--whole-object')))).flat();
    if (since === null || totalBytesOf(objects) <= info.objects * LISTING_COST_BYTES) return objects;
  }
  return list(since);
}

/** Throws `in-use` if the image has a lock, or more watchers than the `ownWatchers` of this process. */
export async function refuseRbdInUse(name: RbdName, hint: string, ownWatchers = 0): Promise<void> {
  const image = { ...name, snapshot: null };
  const [{ watchers }, locks] = await Promise.all([queryRbd(image, 'status'), queryRbd(image, 'lock ls')]);
  const what = describeRbd(image);
  if (watchers.length > ownWatchers) {
    const hosts = [...new Set(watchers.map(({ address }) => address.replace(/:\d+\/\d+$/, '')))].join(', ');
    throw new ArchipelagoError('in-use', `${what} is in use: it is open at ${hosts}`, { hint });
  }
  const [lock] = locks;
  if (lock === undefined) return;
  const removal = `rbd lock rm ${specOf(image)} '${lock.id}' ${lock.locker}`;
  throw new ArchipelagoError('in-use', `${what} is in use: it is locked by ${lock.locker} at ${lock.address}`, {
    hint: `${hint}; if that client has crashed, remove its lock: ${removal}`,
  });
}

/**
 * Returns a value that changes whenever a client opens or closes the image, other than for a query: its watch is a
 * write to the header object. The image's own time of modification may be a minute old.
 */
export function rbdOpenStamp(name: RbdName, { id }: RbdInfo): Promise<string> {
  const header = id ? `rbd_header.${id}` : `${name.image}.rbd`;
  const namespace = name.namespace === '' ? [] : [`--namespace=${name.namespace}`];
  return runCeph('rados', name, [`--pool=${name.pool}`, ...namespace, 'stat2', header]);
}

async function runCeph(program: string, name: RbdName, args: readonly string[]): Promise<string> {
  const options = [...TIMEOUTS, ...name.options.map((option) => `--${option}`)];
  const { status, stdout, stderr } = await runProgram(program, [...options, ...args]);
  if (status !== 0) throw cephError(name, status, stderr);
  return stdout;
}

/** `rbd` exits with the number of the system error. */
function cephError(name: RbdName, status: number | null, stderr: string): ArchipelagoError {
  const complaint = stderr.split('\n').findLast((line) => /^(rbd: |\s*error )/.test(line)) ?? stderr.trim().slice(-300);
  const message = `${describeRbd(name)}: ${complaint.replace(/^rbd: /, '').trim()}`;
  switch (status) {
    case ERRNO.ENOENT:
      return new ArchipelagoError('not-found', message);
    case ERRNO.EEXIST:
      return new ArchipelagoError('exists', message);
    case ERRNO.ETIMEDOUT:
      return new ArchipelagoError('timeout', `Ceph does not respond: ${message}`);
    default:
      return new ArchipelagoError('io-error', message);
  }
}
