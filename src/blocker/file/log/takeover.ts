/**
 * Takes over a volume's log. A file system cannot fence a paused owner that resumes, so each epoch has its own log
 * directory: the new owner copies the previous log and never reads the old paths again. Later writes of the previous
 * owner to its log are never read. Once the takeover has returned, the previous owner also cannot rename copies over
 * objects (`fence.ts`).
 *
 * A guest waits for the takeover, so it syncs nothing. The copy is made durable ('settled') in the background, and
 * every operation that promises durability waits for that. Until then the copy is valid only within the boot in which
 * it was made. After a power failure the next owner falls back to the newest settled log, so older logs are removed
 * only after settling. No flush can have been acknowledged in between.
 *
 * An unmount also loses the page cache, without a reboot. A log therefore records two ids: `boot` determines whether
 * its owner may be alive, and `boot` and `mount` together whether its unsynced data may still exist. A copy keeps its
 * source's `mount` until its owner has appended a record of its own, which fixes how much of the copied journal is
 * valid. An owner that takes over before that must determine it again.
 *
 * Until a copy has settled, the kernel may fail to write it back and drop it, and report that only on open descriptors.
 * So its files stay open until then, and `owner` holds their checksum. A copy that fails the checksum is invalid, as
 * after a power failure, and the writes since the takeover are lost.
 *
 * The calls are synchronous: there are about twenty short ones, and each would otherwise queue behind flushes in
 * libuv's thread pool. A node runs them in a worker thread (`thread.ts`). A log is small, because its owner bounds
 * the journal that must be replayed.
 */
import { constants } from 'node:fs';
import { ArchipelagoError, type Epoch, hex16, isSystemError, type VolumeId } from '../../../base/index.ts';
import { superseded, volumeText } from '../../errors.ts';
import {
  BOOT,
  cacheName,
  displacedFrom,
  epochOf,
  FAILURES,
  FENCE_COPIES,
  fencedPathOf,
  HEADER,
  MOUNT,
  OWNER,
  PROBE_FILE,
  segmentName,
  TEMPORARY,
  UNSEALED,
  UNSYNCED,
  volumePath,
} from '../layout.ts';
import type { LogParts } from '../parts.ts';
import { failedSyncs } from '../sync/syncfs.ts';
import { closeFile, readOrNull, unlinkIfPresent } from '../system/durability.ts';
import type { FileSystem } from '../system/file-system.ts';
import { completeRename } from '../system/nfs-rename.ts';
import { type OwnerProcess, parseOwner } from '../system/owner-process.ts';
import { writeWholeSync } from '../system/transfer.ts';
import { adoptDisplaced, expectNoneDisplaced, restoreAllDisplaced } from './displaced.ts';
import { encodeLostWrites, LOST, type LostWrites } from './lost-writes.ts';
import { sealLogsSync } from './seal.ts';
import type { UnsettledLog } from './settling.ts';
import {
  type CopyChecksum,
  checksumOf,
  findLogs,
  readCopied,
  readFailures,
  readLog,
  readLost,
  type StoredLogContent,
  type TrustedLog,
} from './stored-logs.ts';
import { noSpaceForTakeover, takeoverBytes } from './takeover-space.ts';

interface NewLog extends StoredLogContent {
  readonly mount: string;
  /** The number of failed syncfs calls at the time when everything that the log refers to was last durable. */
  readonly knownFailures: number;
  /** The same number for the objects that the previous owner left unsynced in a handover. */
  readonly adoptedFailures: number;
  /** The lost writes of a previous owner that have not been copied yet. */
  readonly lost: LostWrites | null;
}

/** Plain data that can pass between threads. The receiver must settle it exactly once. */
export interface TakenLog extends Omit<NewLog, 'mount'>, UnsettledLog {
  /** The log's previous owner, or null if there was none. `process` is null if the log does not record it. */
  readonly predecessor: {
    readonly epoch: Epoch;
    readonly process: OwnerProcess | null;
    readonly isDead: boolean;
  } | null;
  /** False if the log was already under this epoch. */
  readonly isCopy: boolean;
  /** True if the host was rebooted or the file system remounted, so that unsynced data may be missing. */
  readonly isCacheLost: boolean;
  /**
   * The mount to pass to `recordCache` once the owner has appended its first record. Null if the log already records
   * the current mount.
   */
  readonly newMount: string | null;
}

/** The maximum number of attempts to empty a `claims` directory in which a previous owner still creates copies. */
const EMPTYING_ATTEMPTS = 64;

export function takeLogOver(parts: LogParts, volume: VolumeId, epoch: Epoch, clean: boolean): TakenLog {
  const { files } = parts;
  const directory = volumePath(parts.directory, volume);
  const copies = new Map<string, number>();
  try {
    files.mkdirSync(directory, { recursive: true, mode: 0o700 });
    const names = files.readdirSync(directory);
    refuseStale(names, volume, epoch);
    // An owner without a lease acknowledges I/O until its log is sealed, so the seal must precede the read. A drained
    // owner acknowledges nothing more, and rmdir would lengthen the pause of a handover.
    if (!clean) sealLogsSync(parts, directory, names, epoch);
    const logDirectory = `${directory}/${hex16(epoch)}`;
    const { source, damaged } = findLogs(parts, directory, names);
    const newest = damaged ?? source;
    const mount = parts.files.mountOf(directory);
    const content = newLog(parts, source, damaged, clean, mount);
    const found = newest && predecessorOf(parts, newest);
    // If the source has our own epoch, we took over before and died before we could report it.
    const isCopy = source?.path !== logDirectory;
    const claims = `${logDirectory}/${FENCE_COPIES}`;
    if (isCopy && names.includes(hex16(epoch))) expectNoneDisplaced(parts, claims);
    if (isCopy) placeLog(parts, logDirectory, content, copies);
    else setUp(parts, logDirectory, readCopied(files, logDirectory));
    const namesNow = files.readdirSync(directory);
    refuseStale(namesNow, volume, epoch);
    const between = ownerBetween(names, namesNow, newest?.epoch ?? 0, epoch);
    const predecessor = between ?? found;
    // From here on, previous owners find our log. One that is about to install its own log finds ours too, and gives
    // up. Displaced objects move only to later logs, so the ascending order misses none, even if a clean takeover
    // leaves an empty directory in place.
    for (const name of namesNow.sort()) {
      if ((epochOf(name) ?? epoch) < epoch)
        cancelFences(parts, `${directory}/${name}/${FENCE_COPIES}`, claims, clean && between === null);
    }
    restoreAllDisplaced(parts, claims);
    const leftovers = names.filter((name) => isLeftover(name, epoch)).map((name) => `${directory}/${name}`);
    const newMount = source?.isCached === false ? mount : null;
    // If logs exist but none is valid, they had not settled before the page cache was lost.
    const isCacheLost = newMount !== null || (newest === null && names.some((name) => epochOf(name) !== null));
    return { ...content, logDirectory, leftovers, copies, isCopy, predecessor, isCacheLost, newMount };
  } catch (error) {
    for (const fd of copies.values()) void closeFile(files, fd);
    // On a full store, a partial copy would keep the space that the takeovers of other volumes need.
    if (ArchipelagoError.from(error, directory).code === 'no-space') {
      files.rmSync(`${directory}/${hex16(epoch)}${TEMPORARY}`, { recursive: true, force: true });
      throw noSpaceForTakeover(takeoverBytes(parts, volume), error);
    }
    // A later owner may have removed what we were reading.
    if (isSystemError(error, 'ENOENT')) refuseStale(files.readdirSync(directory), volume, epoch);
    throw ArchipelagoError.from(error, `taking over ${volumeText(volume)} in ${directory}`);
  }
}

/** Derives the content of the new owner's log from a previous owner's. */
function newLog(
  parts: LogParts,
  source: TrustedLog | null,
  damaged: TrustedLog | null,
  clean: boolean,
  mount: string,
): NewLog {
  const failures = failedSyncs(parts);
  const lostLog = damaged && { epoch: damaged.epoch, objects: null };
  if (source === null) {
    const counts = { knownFailures: failures, adoptedFailures: failures };
    return { header: null, segments: [], unsynced: false, mount, ...counts, lost: lostLog };
  }
  const { files, isShared } = parts;
  const content = readLog(files, source.path);
  const lost = lostLog ?? readLost(files, source);
  // If another owner has taken over since the loss, its log is treated like that of any other owner.
  const isRecentLoss = lost !== null && lost.epoch >= source.epoch;
  // Data that is no longer in the page cache is either durable or lost.
  const isCached = source.isCached || damaged !== null;
  const unsynced =
    !isShared && isCached && (isRecentLoss ? lost.objects === null : content.unsynced || (lost === null && !clean));
  // A loss that has been reported once need not be reported again.
  const adoptedFailures = failures === 0 || isRecentLoss ? failures : readFailures(files, source.path);
  const counts = { knownFailures: unsynced ? adoptedFailures : failures, adoptedFailures };
  return { ...content, unsynced, mount: source.isCached ? mount : source.mount, ...counts, lost };
}

export function recordFailures(files: FileSystem, logDirectory: string, count: number): void {
  files.writeFileSync(`${logDirectory}/${FAILURES}`, String(count), { mode: 0o600 });
}

/**
 * Finds an owner that installed its log between our first listing and the installation of our log. It runs briefly, so
 * it may have operations in flight. None of them was acknowledged, because its ownership ended before ours started, so
 * its log holds nothing that we need.
 */
function ownerBetween(
  before: readonly string[],
  now: readonly string[],
  after: number,
  epoch: Epoch,
): TakenLog['predecessor'] {
  const newest = Math.max(
    after,
    ...now
      .filter((name) => !before.includes(name))
      .map((name) => epochOf(name) ?? 0)
      .filter((owner) => owner < epoch),
  );
  return newest === after ? null : { epoch: newest as Epoch, process: null, isDead: false };
}

function predecessorOf(parts: LogParts, source: TrustedLog): TakenLog['predecessor'] {
  const owner = parseOwner(readOrNull(parts.files, `${source.path}/${OWNER}`)?.toString() ?? null);
  return {
    epoch: source.epoch,
    process: owner,
    isDead: source.isOfThisBoot ? owner !== null && parts.isDead(owner) : parts.isAlone,
  };
}

/**
 * Removes the copies that a previous owner was about to rename over objects, and then their directory, so that it
 * cannot create more. Each step is atomic in the file system, so a rename by that owner either precedes it or fails. A
 * `drained` owner fences nothing more and has already stopped its predecessors, so its empty directory is left to be
 * removed with its log: rmdir takes milliseconds while a disk is syncing.
 */
function cancelFences(parts: LogParts, directory: string, ownClaims: string, drained: boolean): void {
  const { files } = parts;
  for (let attempt = 0; attempt < EMPTYING_ATTEMPTS; attempt++) {
    try {
      const names = files.readdirSync(directory);
      if (drained && names.length === 0) return;
      // The probe goes first: an owner that misses its displaced object must also find that it is superseded.
      names.sort((a, b) => Number(b === PROBE_FILE) - Number(a === PROBE_FILE));
      for (const name of names) cancelFence(parts, directory, ownClaims, name);
      files.rmdirSync(directory);
      return;
    } catch (error) {
      if (isSystemError(error, 'ENOENT')) return;
      // NFS cannot remove a file while this host has it open.
      if (!isSystemError(error, 'ENOTEMPTY', 'EBUSY')) throw error;
    }
  }
  throw new ArchipelagoError('unavailable', `cannot empty ${directory}: a previous owner is still fencing objects`, {
    hint: 'on NFS, a program of this host may instead have a file in it open; `fuser` on its .nfs files names it',
  });
}

function cancelFence(parts: LogParts, directory: string, ownClaims: string, name: string): void {
  const path = `${directory}/${name}`;
  if (displacedFrom(parts.directory, name) !== null) {
    adoptDisplaced(parts.files, path, `${ownClaims}/${name}`);
    return;
  }
  // Below feature level 5, a fence on NFS renamed its copy over the object, and may have been left half done.
  const object = parts.isShared ? fencedPathOf(parts.directory, name) : null;
  if (object !== null) completeRename(parts.files, path, object);
  unlinkIfPresent(parts.files, path);
}

/** Throws `stale-epoch` if the names in a volume's directory include the log of a later owner. */
export function refuseStale(names: readonly string[], volume: VolumeId, epoch: Epoch): void {
  const newest = names.reduce((highest, name) => Math.max(highest, epochOf(name) ?? 0), 0);
  if (newest > epoch) throw superseded(volume, epoch, newest);
}

function isLeftover(name: string, epoch: number): boolean {
  const owner = epochOf(name.endsWith(TEMPORARY) ? name.slice(0, -TEMPORARY.length) : name);
  return owner !== null && owner < epoch;
}

/** Writes a log under a temporary name and renames it to its epoch. Any log that was already there is invalid. */
function placeLog(parts: LogParts, place: string, content: NewLog, copies: Map<string, number>): void {
  const { files } = parts;
  const temporary = `${place}${TEMPORARY}`;
  for (const path of [temporary, place]) files.rmSync(path, { recursive: true, force: true });
  files.mkdirSync(temporary, { mode: 0o700 });
  files.writeFileSync(`${temporary}/${BOOT}`, parts.bootId, { mode: 0o600 });
  recordCache(parts, temporary, content.mount);
  const copy = (name: string, bytes: Uint8Array) => {
    const fd = files.openSync(`${temporary}/${name}`, constants.O_WRONLY | constants.O_CREAT, 0o600);
    copies.set(name, fd);
    if (bytes.byteLength > 0) writeWholeSync(files, fd, bytes, bytes.byteLength, 0);
  };
  if (content.header !== null) copy(HEADER, content.header);
  for (const { number, bytes } of content.segments) copy(segmentName(number), bytes);
  if (content.unsynced) files.writeFileSync(`${temporary}/${UNSYNCED}`, '', { mode: 0o600 });
  if (content.lost !== null)
    files.writeFileSync(`${temporary}/${LOST}`, encodeLostWrites(content.lost), { mode: 0o600 });
  if (content.knownFailures > 0) recordFailures(files, temporary, content.knownFailures);
  files.mkdirSync(`${temporary}/${UNSEALED}`, { mode: 0o700 });
  setUp(parts, temporary, { upTo: content.segments.at(-1)?.number ?? -1, sum: checksumOf(content) });
  files.renameSync(temporary, place);
}

/** Creates the parts of a log that are specific to this owner. */
function setUp(parts: LogParts, logDirectory: string, copied: CopyChecksum | null): void {
  recordOwner(parts, logDirectory, copied);
  parts.files.mkdirSync(`${logDirectory}/${FENCE_COPIES}`, { recursive: true, mode: 0o700 });
}

export function recordCache({ bootId, files }: LogParts, logDirectory: string, mount: string): void {
  files.writeFileSync(`${logDirectory}/${MOUNT}`, mount, { mode: 0o600 });
  files.writeFileSync(`${logDirectory}/${cacheName(bootId, mount)}`, '', { mode: 0o600 });
}

/** `copied` is null once the owner modifies the copied files. */
export function recordOwner({ files, process }: LogParts, logDirectory: string, copied: CopyChecksum | null): void {
  files.writeFileSync(`${logDirectory}/${OWNER}`, JSON.stringify({ ...process, [MOUNT]: true, copied }), {
    mode: 0o600,
  });
}
