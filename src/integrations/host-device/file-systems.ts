/**
 * Volumes as file systems of this host. A blank volume gets a file system. A volume with data and without a known file
 * system is refused.
 */
import { ArchipelagoError } from '../../base/index.ts';
import { FILE_SYSTEMS, type FileSystem } from './file-system-names.ts';
import { cleanUpFormatting, type FormatTarget, format } from './formatting.ts';
import type { HostDevices } from './host-devices.ts';
import { probeMount } from './mount-health.ts';
import { mount, mountAt, unmount } from './mounts.ts';
import { run, tryRun } from './programs.ts';
import { attachReplayClone } from './replay.ts';
import type { Ask } from './temporary-volumes.ts';
import { isClaimed } from './users.ts';

/** Of `fsck`: what it could not repair, and everything graver. */
const FSCK_FAILED = 4;
/** Of `blkid`: there is nothing that it knows. */
const BLKID_NOTHING = 2;

export interface FileSystemMount extends FormatTarget {
  /** An existing directory. */
  readonly path: string;
  /** Null: what is there, else ext4. */
  readonly fileSystem: FileSystem | null;
  /** Then the device may be read-only too. */
  readonly readOnly: boolean;
  /** Further ones, as `mount -o` takes them. */
  readonly options: readonly string[];
}

/**
 * Mounts the file system of a volume, unless it is there already, and lets it grow to the size that the volume has now.
 */
export async function mountVolume(ask: Ask, request: FileSystemMount, devices: HostDevices): Promise<void> {
  const { volume, device, path, readOnly } = request;
  if (!(await devices.isMountedAt(volume.id, path))) {
    // Of a device that has lost its keeper.
    await unmount(path);
    await mountAnew(ask, request, devices);
  }
  const mounted = await mountAt(path);
  if (mounted === null) throw new ArchipelagoError('io-error', `${path} was unmounted by another program`);
  const problem = await probeMount(mounted);
  if (problem !== null)
    throw new ArchipelagoError('conflict', problem, {
      hint: 'stop its users, unmount it everywhere, and mount it again',
    });
  // A clone may be larger than what it was made of, and a volume may have grown while it was nowhere.
  if (!readOnly && !mounted.options.includes('ro')) await growFileSystem(device, path, mounted.fileSystem);
}

async function mountAnew(ask: Ask, request: FileSystemMount, devices: HostDevices): Promise<void> {
  const { volume, device, path, readOnly, options } = request;
  const fileSystem = await ensureFileSystem(ask, request, devices);
  if (!readOnly && !(await isClaimed(device))) await check(device);
  // A clone has the UUID of its source, which may be mounted here as well.
  const all = [...options, ...(fileSystem === 'xfs' ? ['nouuid'] : []), ...(readOnly ? ['ro'] : [])];
  try {
    await mount(device, path, all, fileSystem);
  } catch (error) {
    if (!readOnly) throw error;
    // The usual cause is a journal that needs a replay. Any other cause fails on the clone too, and is reported from
    // there.
    await mount(await attachReplayClone(ask, devices, volume.id), path, all, fileSystem).catch(
      async (again: unknown) => {
        await devices.detachStandIn(volume.id);
        throw again;
      },
    );
  }
}

/** To the size of its device; nothing where it has that. */
export async function growFileSystem(device: string, path: string, fileSystem: string): Promise<void> {
  if (fileSystem === 'xfs') await run('xfs_growfs', '-d', path);
  else await run('resize2fs', device);
}

export async function sizeOf(device: string): Promise<number> {
  return Number(await run('blockdev', '--getsize64', device));
}

async function ensureFileSystem(ask: Ask, request: FileSystemMount, devices: HostDevices): Promise<FileSystem> {
  const { volume, device, fileSystem: wanted, readOnly } = request;
  const content = await contentOf(device);
  const known = FILE_SYSTEMS.find((each) => each === content);
  if (known !== undefined && (wanted ?? known) === known) {
    if (!readOnly) await cleanUpFormatting(ask, devices, volume);
    return known;
  }
  if (content !== null) {
    throw new ArchipelagoError(
      'conflict',
      `volume '${volume.name}' has ${content} on it, not ${wanted ?? FILE_SYSTEMS.join(' or ')}`,
      {
        hint: known === undefined ? 'use it as a block device' : 'ask for that file system',
      },
    );
  }
  if (readOnly)
    throw new ArchipelagoError('conflict', `volume '${volume.name}' has no file system yet`, {
      hint: 'mount it for writing first',
    });
  await format(ask, devices, request, wanted ?? 'ext4');
  return wanted ?? 'ext4';
}

/**
 * What lies on a device, also a partition table or a part of something larger; null where nothing is known of, or where
 * it cannot be read.
 */
async function contentOf(device: string): Promise<string | null> {
  const { status, output } = await tryRun('blkid', '--probe', '--output', 'export', device);
  if (status === BLKID_NOTHING) return null;
  if (status !== 0) throw new ArchipelagoError('io-error', `blkid cannot tell what is on ${device}: ${output}`);
  return /^(?:TYPE|PTTYPE)=(.*)$/m.exec(output)?.[1] ?? 'something unknown';
}

/** Repairs what can be repaired without a question. */
async function check(device: string): Promise<void> {
  const { status, output } = await tryRun('fsck', '-a', device);
  if (status < FSCK_FAILED) return;
  const hint = 'repair it by hand: map the volume with `archipelago volume map`, and run fsck on the device';
  throw new ArchipelagoError('corrupt', `fsck cannot repair the file system on ${device}: ${output}`, { hint });
}
