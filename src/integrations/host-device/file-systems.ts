/**
 * Mounts volumes on this host. A blank volume is formatted. A volume that has data but no known file system is
 * rejected.
 */

import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { FILE_SYSTEMS, type FileSystemName } from './file-system-names.ts';
import { cleanUpFormatting, type FormatTarget, format } from './formatting.ts';
import type { HostDevices } from './host-devices.ts';
import { removeMountCopies } from './mount-copies.ts';
import { probeMount } from './mount-health.ts';
import { mount, mountAt, unmount } from './mounts.ts';
import { run, tryRun } from './programs.ts';
import { attachReplayClone } from './replay.ts';
import { isBusy } from './users.ts';

/** fsck exits with this status or higher if errors remain uncorrected. */
const FSCK_FAILED = 4;
/** blkid's exit status if it finds no known signature. */
const BLKID_NOTHING = 2;

export interface FileSystemMount extends FormatTarget {
  /** An existing directory. */
  readonly path: string;
  /** If null, the existing file system, or ext4 for a blank volume. */
  readonly fileSystem: FileSystemName | null;
  /** If true, the device may be read-only too. */
  readonly readOnly: boolean;
  /** Additional options for `mount -o`. */
  readonly options: readonly string[];
}

/** Mounts a volume's file system unless it is already mounted, and grows it to the volume's current size. */
export function mountVolume(api: AdminRequest, request: FileSystemMount, devices: HostDevices): Promise<void> {
  return devices.use(request.volume.id, request.device, () => mountAndGrow(api, request, devices));
}

async function mountAndGrow(api: AdminRequest, request: FileSystemMount, devices: HostDevices): Promise<void> {
  const { volume, device, path, readOnly } = request;
  if (!(await devices.isMountedAt(volume.id, path))) {
    // Remove a stale mount of a device whose helper has died.
    const stale = await mountAt(path);
    await unmount(path);
    if (stale?.source.startsWith('/dev/')) await removeMountCopies(stale.source, path);
    await checkAndMount(api, request, devices);
  }
  const mounted = await mountAt(path);
  if (mounted === null) throw new ArchipelagoError('io-error', `${path} was unmounted by another program`);
  const problem = await probeMount(mounted);
  if (problem !== null)
    throw new ArchipelagoError('conflict', problem, {
      hint: 'stop its users, unmount it everywhere, and mount it again',
    });
  // A clone may be larger than its parent, and a volume may have grown while it was unmounted.
  if (!readOnly && !mounted.options.includes('ro')) await growFileSystem(device, path, mounted.fileSystem);
}

async function checkAndMount(api: AdminRequest, request: FileSystemMount, devices: HostDevices): Promise<void> {
  const { volume, device, path, readOnly, options } = request;
  const fileSystem = await ensureFileSystem(api, request, devices);
  if (!readOnly && !(await isBusy(device))) await check(device);
  // A clone has the UUID of its source, which may be mounted here as well.
  const all = [...options, ...(fileSystem === 'xfs' ? ['nouuid'] : []), ...(readOnly ? ['ro'] : [])];
  try {
    await mount(device, path, all, fileSystem);
  } catch (error) {
    if (!readOnly) throw error;
    // The usual cause is a journal that needs a replay. Any other cause fails on the clone too, and is reported from
    // there.
    const clone = await attachReplayClone(api, devices, volume.id);
    const mountClone = () => mount(clone.device, path, all, fileSystem);
    await devices.use(clone.id, clone.device, mountClone).catch(async (again: unknown) => {
      await devices.detachStandIn(volume.id);
      throw again;
    });
  }
}

/** Grows a file system to the size of its device. Does nothing if it already has that size. */
export async function growFileSystem(device: string, path: string, fileSystem: string): Promise<void> {
  if (fileSystem === 'xfs') await run('xfs_growfs', '-d', path);
  else await run('resize2fs', device);
}

export async function sizeOf(device: string): Promise<number> {
  return Number(await run('blockdev', '--getsize64', device));
}

async function ensureFileSystem(
  api: AdminRequest,
  request: FileSystemMount,
  devices: HostDevices,
): Promise<FileSystemName> {
  const { volume, device, fileSystem: wanted, readOnly } = request;
  const content = await contentOf(device);
  const known = FILE_SYSTEMS.find((each) => each === content);
  if (known !== undefined && (wanted ?? known) === known) {
    if (!readOnly) await cleanUpFormatting(api, devices, volume);
    return known;
  }
  if (content !== null) {
    throw new ArchipelagoError(
      'conflict',
      `volume '${volume.name}' has ${content} on it, not ${wanted ?? FILE_SYSTEMS.join(' or ')}`,
      {
        hint: known === undefined ? 'use it as a block device' : 'request that file system instead',
      },
    );
  }
  if (readOnly)
    throw new ArchipelagoError('conflict', `volume '${volume.name}' has no file system yet`, {
      hint: 'mount it for writing first',
    });
  await format(api, devices, request, wanted ?? 'ext4');
  return wanted ?? 'ext4';
}

/**
 * Returns the signature on a device, which may also be a partition table or a member of a larger device. Returns null
 * if there is no known signature or the device cannot be read.
 */
async function contentOf(device: string): Promise<string | null> {
  const { status, output } = await tryRun('blkid', '--probe', '--output', 'export', device);
  if (status === BLKID_NOTHING) return null;
  if (status !== 0) throw new ArchipelagoError('io-error', `blkid cannot probe ${device}: ${output}`);
  return /^(?:TYPE|PTTYPE)=(.*)$/m.exec(output)?.[1] ?? 'an unknown signature';
}

/** Runs fsck, which repairs only what is safe to repair automatically. */
async function check(device: string): Promise<void> {
  const { status, output } = await tryRun('fsck', '-a', device);
  if (status < FSCK_FAILED) return;
  const hint = 'repair it manually: map the volume with `archipelago volume map`, and run fsck on the device';
  throw new ArchipelagoError('corrupt', `fsck cannot repair the file system on ${device}: ${output}`, { hint });
}
