/**
 * Taking a volume's log over. Nothing in a file system can be guarded against an owner that is paused and wakes up, so
 * the log of each epoch lies under names of its own: the new owner copies what it finds and never reads the old names
 * again. What the old owner still writes there is read by nobody. Nor can it put copies of objects in their place any
 * more once this has returned (`claim.ts`).
 *
 * A guest waits for this, so nothing is synced in it. The copy is made durable in the background ('settled'), and
 * whatever promises durability waits for that. Until then the copy counts only under the boot in which it was made:
 * after a power failure the next owner goes back to the newest log that did settle, which is why the former ones are
 * removed only then. No flush was answered in between.
 *
 * The page cache may also go without the host, with the mount of the file system. So there are two words in a log:
 * `boot` tells whether its owner may be alive, both together whether what was not synced may still be there. A copy
 * keeps the word `mount` of its source until its owner has appended a record of its own, which says how much of the
 * copied journal counts: an owner that comes before that has to find out again.
 *
 * While a copy has not settled, the kernel may fail to write it back and forget it, and tell only who has it open. So
 * its files stay open until then, and `owner` has a sum of them: a copy that is not what was copied counts as little as
 * after a power failure, and what was written since is lost.
 *
 * The calls are synchronous: about twenty short ones, which would each wait behind the flushes in libuv's pool. A node
 * makes them in a thread of their own (`log-thread.ts`). A log is small, because its owner bounds what has to be
 * replayed.
 */
import { constants } from 'node:fs';
import { ArchipelagoError, type Epoch, hex16, type VolumeId } from '../../base/index.ts';
import { superseded, volumeText } from '../answers.ts';
import { closeFile } from './durability.ts';
import type { FileSystem } from './file-system.ts';
import { BOOT, CLAIMS, epochOf, HEADER, MOUNT, OWNER, segmentName, TEMPORARY, UNSYNCED, volumePath } from './layout.ts';
import { encodeLostWrites, LOST, type LostWrites } from './lost-writes.ts';
import { type OwnerProcess, parseOwner } from './owner-process.ts';
import type { LogParts } from './parts.ts';
import type { UnsettledLog } from './settling.ts';
import {
  type Copied,
  cacheName,
  findLogs,
  type LogContent,
  readCopied,
  readLog,
  readLost,
  readOrNull,
  sumOf,
  type TrustedLog,
} from './stored-logs.ts';
import { noSpaceForTakeover, takeoverBytes } from './takeover-space.ts';
import { writeWholeSync } from './transfer.ts';
import { failedSyncs } from './whole-syncs.ts';

interface NewLog extends LogContent {
  readonly mount: string;
  /** How many syncs of the whole file system had failed when all that the log speaks of was durable. */
  readonly knownFailures: number;
  /** What the disk did not take of an owner before, and nobody has copied since. */
  readonly lost: LostWrites | null;
}

/** Plain data, which passes from one thread to another. It is to be settled, once. */
export interface TakenLog extends Omit<NewLog, 'mount'>, UnsettledLog {
  /** Whose log it was; null when there is none. The process is null when the log does not say. */
  readonly predecessor: {
    readonly epoch: Epoch;
    readonly process: OwnerProcess | null;
    readonly isDead: boolean;
  } | null;
  /** False if the log was already under this epoch. */
  readonly isCopy: boolean;
  /** The host was restarted or the file system mounted anew since: what was not synced may be missing. */
  readonly isCacheLost: boolean;
  /**
   * For `noteCache`, when the owner has appended its first record; null when the log has the word of this mount
   * already.
   */
  readonly newMount: string | null;
}

/** In a log: `knownFailures`, unless it is 0. */
const FAILURES = 'failures';
/** How often a directory of copies is emptied again because a former owner still makes some. */
const EMPTYING_ATTEMPTS = 64;

export function takeLogOver(parts: LogParts, volume: VolumeId, epoch: Epoch, clean: boolean): TakenLog {
  const { files } = parts;
  const directory = volumePath(parts.directory, volume);
  const copies = new Map<string, number>();
  try {
    files.mkdirSync(directory, { recursive: true, mode: 0o700 });
    const names = files.readdirSync(directory);
    refuseStale(names, volume, epoch);
    const logDirectory = `${directory}/${hex16(epoch)}`;
    const { source, damaged } = findLogs(parts, directory, names);
    const newest = damaged ?? source;
    const mount = parts.files.mountOf(directory);
    const content = newLog(parts, source, damaged, clean, mount);
    const found = newest && predecessorOf(parts, newest);
    // Under our own epoch we took it over before, and died before we could say so.
    const isCopy = source?.path !== logDirectory;
    if (isCopy) placeLog(parts, logDirectory, content, copies);
    else setUp(parts, logDirectory, readCopied(files, logDirectory));
    const namesNow = files.readdirSync(directory);
    refuseStale(namesNow, volume, epoch);
    const between = ownerBetween(names, namesNow, newest?.epoch ?? 0, epoch);
    const predecessor = between ?? found;
    // From here on the owners before find our log. One that is about to place its own finds it as well, and gives up.
    for (const name of namesNow) {
      if ((epochOf(name) ?? epoch) < epoch)
        endClaims(files, `${directory}/${name}/${CLAIMS}`, clean && between === null);
    }
    const leftovers = names.filter((name) => isLeftover(name, epoch)).map((name) => `${directory}/${name}`);
    const newMount = source?.isCached === false ? mount : null;
    // Logs that exist and do not count had not settled before the page cache was lost.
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
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') refuseStale(files.readdirSync(directory), volume, epoch);
    throw ArchipelagoError.from(error, `taking over ${volumeText(volume)} in ${directory}`);
  }
}

/** What the log of a new owner holds, from that of an owner before. */
function newLog(
  parts: LogParts,
  source: TrustedLog | null,
  damaged: TrustedLog | null,
  clean: boolean,
  mount: string,
): NewLog {
  const failures = failedSyncs(parts);
  const lostLog = damaged && { epoch: damaged.epoch, objects: null };
  if (source === null)
    return { header: null, segments: [], unsynced: false, mount, knownFailures: failures, lost: lostLog };
  const { files, isShared } = parts;
  const content = readLog(files, source.path);
  const lost = lostLog ?? readLost(files, source);
  // Who came after the loss has left what any owner leaves.
  const isNews = lost !== null && lost.epoch >= source.epoch;
  // What is not in the page cache any more is durable or gone.
  const isCached = source.isCached || damaged !== null;
  const unsynced =
    !isShared && isCached && (isNews ? lost.objects === null : content.unsynced || (lost === null && !clean));
  // Who was told of a loss need not be told of it again.
  const knownFailures =
    unsynced && !isNews ? Number(readOrNull(files, `${source.path}/${FAILURES}`)?.toString()) || 0 : failures;
  return { ...content, unsynced, mount: source.isCached ? mount : source.mount, knownFailures, lost };
}

export function noteFailures(files: FileSystem, logDirectory: string, count: number): void {
  files.writeFileSync(`${logDirectory}/${FAILURES}`, String(count), { mode: 0o600 });
}

/**
 * An owner whose log came into its place after we had looked and before ours was there. It goes on for a moment, so
 * something of it may be under way; but nothing of it was ever answered, since its ownership had ended before ours
 * began, and so there is nothing in its log for us.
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
 * Removes the copies that a former owner was about to put in the place of objects, and their directory, so that there
 * can be no more. Each step is one of the file system's own, so a rename by that owner comes before or fails. One that
 * is `drained` claims nothing any more, and has ended the claims of those before it: its directory goes with its log.
 * Removing one takes milliseconds while a disk is syncing.
 */
function endClaims(files: FileSystem, directory: string, drained: boolean): void {
  for (let attempt = 0; attempt < EMPTYING_ATTEMPTS; attempt++) {
    try {
      const names = files.readdirSync(directory);
      if (drained && names.length === 0) return;
      for (const name of names) files.rmSync(`${directory}/${name}`, { force: true });
      files.rmdirSync(directory);
      return;
    } catch (error) {
      const code = (error as NodeJS.ErrnoException).code;
      if (code === 'ENOENT') return;
      if (code !== 'ENOTEMPTY') throw error;
    }
  }
  throw new ArchipelagoError('unavailable', `${directory} does not become empty: a former owner still claims objects`);
}

function refuseStale(names: readonly string[], volume: VolumeId, epoch: Epoch): void {
  const refusal = successor(names, volume, epoch);
  if (refusal !== null) throw refusal;
}

function isLeftover(name: string, epoch: number): boolean {
  const owner = epochOf(name.endsWith(TEMPORARY) ? name.slice(0, -TEMPORARY.length) : name);
  return owner !== null && owner < epoch;
}

/** Writes a log under a temporary name and gives it the name of its epoch; what lay there was not trusted. */
function placeLog(parts: LogParts, place: string, content: NewLog, copies: Map<string, number>): void {
  const { files } = parts;
  const temporary = `${place}${TEMPORARY}`;
  for (const path of [temporary, place]) files.rmSync(path, { recursive: true, force: true });
  files.mkdirSync(temporary, { mode: 0o700 });
  files.writeFileSync(`${temporary}/${BOOT}`, parts.bootId, { mode: 0o600 });
  noteCache(parts, temporary, content.mount);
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
  if (content.knownFailures > 0) noteFailures(files, temporary, content.knownFailures);
  setUp(parts, temporary, { upTo: content.segments.at(-1)?.number ?? -1, sum: sumOf(content) });
  files.renameSync(temporary, place);
}

/** What belongs to this owner alone. */
function setUp(parts: LogParts, logDirectory: string, copied: Copied | null): void {
  noteOwner(parts, logDirectory, copied);
  parts.files.mkdirSync(`${logDirectory}/${CLAIMS}`, { recursive: true, mode: 0o700 });
}

export function noteCache({ bootId, files }: LogParts, logDirectory: string, mount: string): void {
  files.writeFileSync(`${logDirectory}/${MOUNT}`, mount, { mode: 0o600 });
  files.writeFileSync(`${logDirectory}/${cacheName(bootId, mount)}`, '', { mode: 0o600 });
}

/** `copied` is null once the owner changes that. */
export function noteOwner({ files, process }: LogParts, logDirectory: string, copied: Copied | null): void {
  files.writeFileSync(`${logDirectory}/${OWNER}`, JSON.stringify({ ...process, [MOUNT]: true, copied }), {
    mode: 0o600,
  });
}

/**
 * Says whether an owner with a later epoch than ours has taken over; null when none has. A volume that was removed has
 * no owner at all.
 */
export function successor(names: readonly string[], volume: VolumeId, epoch: Epoch): ArchipelagoError | null {
  const newest = names.reduce((highest, name) => Math.max(highest, epochOf(name) ?? 0), 0);
  return newest > epoch ? superseded(volume, epoch, newest) : null;
}
