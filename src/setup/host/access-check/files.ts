/** Checks files and a store's directory with the permissions of this process. */
import { closeSync, existsSync, mkdtempSync, openSync, rmdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { ArchipelagoError, installation, isSystemError } from '../../../base/index.ts';
import { checkFileStore } from '../../../blocker/index.ts';
import { canEnter, refuseClosedParent } from '../../../daemon/closed-parent.ts';
import { resolvedPath } from '../../../daemon/layout.ts';
import { findUser, SERVICE_USER, type SystemUser } from '../../../daemon/users.ts';
import { quoted } from '../../../terminal/text.ts';

/** The cluster file system of Proxmox VE has fixed owners and modes, and no ACLs. */
const PROXMOX_FILES = '/etc/pve/';

export function checkReadable(file: string, user: SystemUser): void {
  const target = resolvedPath(file);
  if (user.uid !== 0 && target.startsWith(PROXMOX_FILES)) {
    const link = target === file ? '' : `, a link to ${target}`;
    throw new ArchipelagoError('forbidden', `the user ${user.name} cannot read ${file}${link}`, {
      hint:
        'Proxmox VE gives no access to /etc/pve, so use a copy outside it. For Ceph, save the output of ' +
        '`ceph config generate-minimal-conf` for --ceph-conf, and keep the keyring of --ceph-user in /etc/ceph',
    });
  }
  refuseClosedParent(file, user);
  try {
    closeSync(openSync(file, 'r'));
  } catch (error) {
    if (isSystemError(error, 'ENOENT'))
      throw new ArchipelagoError('not-found', `there is no file ${file}`, { hint: 'copy it to this host' });
    if (!isSystemError(error, 'EACCES')) throw ArchipelagoError.from(error, `reading ${file}`);
    const grant =
      statSync(file).gid === 0 ? `chgrp ${groupOf(user)} ${quoted(file)} && chmod 640` : `setfacl -m u:${user.name}:r`;
    throw new ArchipelagoError('forbidden', `the user ${user.name} cannot read ${file}`, {
      hint: `${grant} ${quoted(file)}`,
    });
  }
}

/** `clusterId` is null for a store that does not exist yet. */
export async function checkStoreDirectory(
  directory: string,
  clusterId: string | null,
  user: SystemUser,
): Promise<void> {
  refuseClosedParent(directory, user);
  if (clusterId === null) {
    if (creatorUid(directory) !== null) return;
    throw new ArchipelagoError('forbidden', `the user ${user.name} cannot write to ${directory}`, {
      hint:
        `chown ${user.name}: ${quoted(directory)}; ` +
        `for a network file system, give it to uid ${user.uid} on the server`,
    });
  }
  if (canEnter(directory) || !existsSync(directory)) {
    await checkFileStore(directory, clusterId).catch((error: unknown) => {
      if (!isSystemError((error as Error).cause ?? error, 'EACCES')) throw withStoreHint(error);
    });
  }
  checkStoreOwner(directory, user);
}

export function withStoreHint(error: unknown): unknown {
  if (!(error instanceof ArchipelagoError)) return error;
  const hint =
    "the node needs the cluster's store: mount it, or specify its location on this host with --store-directory";
  return new ArchipelagoError(error.code, error.message, { cause: error, hint });
}

/** Returns the uid that owns the store's files, or null if there is no store. */
export function storeOwner(directory: string): number | null {
  return (
    statSync(canEnter(directory) ? join(directory, 'superblock') : directory, { throwIfNoEntry: false })?.uid ?? null
  );
}

/**
 * The store's files have mode 0600, so all nodes must create them with the same uid. This is tested by creating a
 * directory, because a file server may map uids.
 */
export function checkStoreOwner(directory: string, user: SystemUser): void {
  const owner = storeOwner(directory);
  const creator = creatorUid(directory, user.uid);
  if (owner === null || creator === owner) return;
  if (creator === null && owner === user.uid) {
    throw new ArchipelagoError('forbidden', `the user ${user.name} cannot write to ${directory}`, {
      hint: 'check its mode, and that it is mounted read-write',
    });
  }
  const message =
    `the store in ${directory} belongs to uid ${owner}, but this node would run ` + `as ${user.name} (uid ${user.uid})`;
  throw new ArchipelagoError('conflict', `${message}: the nodes could not open each other's files`, {
    hint: ownerRemedy(owner, user),
  });
}

function ownerRemedy(owner: number, user: SystemUser): string {
  if (owner === 0) return 'the other nodes run as root: add --user root';
  if (installation().kind !== 'deb')
    return `run the command and the node as uid ${owner}, or install the Debian package`;
  const other = findUser(owner);
  if (user.uid === 0) return 'leave --user root out';
  const renumber = `usermod --uid ${owner} ${user.name}`;
  if (other === null) return `give the user the uid that it has on the other hosts: ${renumber}`;
  return (
    `on this host uid ${owner} is ${other.name}: ` +
    `add --user ${other.name}, or give that user another uid and run \`${renumber}\``
  );
}

/**
 * Returns the uid that owns files which this process creates in the directory, or null if it cannot write there.
 * Returns `ifFull` if the file system is full.
 */
function creatorUid(directory: string, ifFull: number | null = null): number | null {
  try {
    // A store ignores entries with this prefix.
    const trial = mkdtempSync(join(directory, 'making-'));
    const { uid } = statSync(trial);
    rmdirSync(trial);
    return uid;
  } catch (error) {
    if (isSystemError(error, 'EACCES', 'EPERM', 'EROFS')) return null;
    const failure = ArchipelagoError.from(error, `writing to ${directory}`);
    if (failure.code === 'no-space' && ifFull !== null) return ifFull;
    throw failure;
  }
}

function groupOf({ name, gid }: SystemUser): string {
  return name === SERVICE_USER ? name : String(gid);
}
