/**
 * A directory that a process keeps using, whatever happens to its path (ADR 48). It is *displaced* while the path leads
 * elsewhere, as after a lazy unmount or a swap. The next process would not find what is written then, so its user must
 * acknowledge no write until it is in place again.
 */
import { type BigIntStats, constants, statSync } from 'node:fs';
import { type FileHandle, mkdtemp, open, rmdir, stat } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Clock } from './clock.ts';
import { CoalescedRuns } from './concurrency.ts';
import { ArchipelagoError } from './errors.ts';
import { type Log, silentLog } from './log.ts';
import { type Pin, pinOf, withUnpinnedPaths } from './pinned-path.ts';
import { isSystemError, systemErrorName } from './system-errors.ts';
import { pause } from './waiting.ts';

/** How long a successful check is valid. A check of a file server takes several round trips. */
const LOCAL_VALID_MS = 10;
const REMOTE_VALID_MS = 20;
const POLL_MS = 100;
const DIRECTORY = constants.O_RDONLY | constants.O_DIRECTORY;
const EXACT = { bigint: true } as const;

/** A new mount of the same file system may have another device, but it has the same inode numbers. A copy does not. */
export interface DirectoryIdentity {
  readonly device: string;
  readonly inode: string;
  readonly landmarkInode: string;
}

export interface PinOptions {
  /** A subdirectory that is never replaced. It shows that the directory still has its content. */
  readonly landmark: string;
  /** True if a lookup may wait for a server, and must therefore not be synchronous. */
  readonly isRemote: boolean;
  readonly clock: Clock;
  readonly log?: Log | undefined;
  /** Called if the directory has a new mount. It must end the process, whose descriptors belong to the old one. */
  readonly onRemounted?: (() => void) | undefined;
}

export class PinnedDirectory implements Pin {
  readonly name: string;
  path: string;
  readonly identity: DirectoryIdentity;
  /** Why the directory was displaced at the last check, or null. */
  problem: string | null = null;
  private readonly options: PinOptions;
  /** They also keep the inode numbers from changing, and from being reused. */
  private readonly handles: readonly FileHandle[];
  private readonly paths: readonly string[];
  /** The start of the last check, if it has succeeded. The directory may have moved before its result arrived. */
  private checkedMs = Number.NEGATIVE_INFINITY;
  private readonly checks = new CoalescedRuns(() => this.examine());
  private readonly polls = new CoalescedRuns(() => this.poll());
  private isReleased = false;

  private constructor(pin: Pin, handles: FileHandle[], identity: DirectoryIdentity, options: PinOptions) {
    this.name = pin.name;
    this.path = pin.path;
    this.handles = handles;
    this.identity = identity;
    this.options = options;
    this.paths = [pin.name, join(pin.name, options.landmark)];
  }

  /** `prepare` may examine the directory, and create the landmark. Rejects with its error or a system error. */
  static async open(name: string, options: PinOptions, prepare?: (pin: Pin) => Promise<unknown>) {
    const handles = [await open(name, DIRECTORY)];
    const pin = pinOf(name, handles[0]!.fd);
    try {
      await prepare?.(pin);
      handles.push(await open(join(pin.path, options.landmark), DIRECTORY));
      const identity = identityOf(await Promise.all(handles.map((handle) => handle.stat(EXACT))));
      return new PinnedDirectory(pin, handles, identity, options);
    } catch (error) {
      await Promise.all(handles.map((handle) => handle.close()));
      throw withUnpinnedPaths(pin, error);
    }
  }

  /** Returns true if a write may be acknowledged now. Otherwise the caller must use `whenInPlace`. */
  isInPlace(nowMs = this.options.clock.nowMs()): boolean {
    if (nowMs - this.checkedMs < LOCAL_VALID_MS || this.isReleased) return true;
    if (this.problem !== null) return false;
    if (!this.options.isRemote) return this.checkNow(nowMs);
    // An early check keeps a steady load from ever waiting for one.
    if (this.checks.inFlight === null) void this.check();
    return this.isValidAt(nowMs);
  }

  /** Never rejects. */
  whenInPlace(): Promise<void> {
    return this.isInPlace() ? Promise.resolve() : this.polls.run();
  }

  /** Rejects with `unavailable` if the directory is displaced. */
  async expectInPlace(): Promise<void> {
    await this.check();
    if (this.problem !== null) throw displacedError(this.problem);
  }

  /** Updates `problem`, by a check that starts after this call. Never rejects. A hung mount blocks one thread. */
  check(): Promise<void> {
    return this.checks.run();
  }

  /** Lets all writes complete. The caller must have ensured that no client receives their acknowledgements. */
  release(): void {
    this.isReleased = true;
  }

  async close(): Promise<void> {
    this.release();
    // The descriptor's number will be reused.
    this.path = this.name;
    await Promise.all(this.handles.map((handle) => handle.close()));
  }

  private async poll(): Promise<void> {
    // A check in flight suffices only if it is still valid when it ends.
    await this.checks.inFlight;
    if (this.isValidAt(this.options.clock.nowMs())) return;
    await this.check();
    while (this.problem !== null && !this.isReleased) {
      await pause(this.options.clock, POLL_MS);
      await this.check();
    }
  }

  private isValidAt(nowMs: number): boolean {
    return nowMs - this.checkedMs < (this.options.isRemote ? REMOTE_VALID_MS : LOCAL_VALID_MS);
  }

  private checkNow(nowMs: number): boolean {
    try {
      if (!isIdentical(identityOf(this.paths.map((path) => statSync(path, EXACT))), this.identity)) return false;
    } catch {
      // `whenInPlace` finds and reports the cause.
      return false;
    }
    this.checkedMs = nowMs;
    return true;
  }

  private async examine(): Promise<void> {
    const startedMs = this.options.clock.nowMs();
    const found: BigIntStats[] = [];
    try {
      for (const path of this.paths) found.push(await stat(path, EXACT));
    } catch (error) {
      const isMissing = isSystemError(error, 'ENOENT', 'ENOTDIR');
      return this.record(isMissing ? missingText(this.name) : `${this.name} is unusable (${systemErrorName(error)})`);
    }
    const identity = identityOf(found);
    if (isIdentical(identity, this.identity)) return this.record(null, startedMs);
    this.record(replacedText(this.name));
    if (!this.isReleased && hasSameInodes(identity, this.identity) && !(await this.mayBeClone()))
      this.options.onRemounted?.();
  }

  /** A snapshot of the file system has the same inode numbers too. Unlike a second mount, it shows no new entry. */
  private async mayBeClone(): Promise<boolean> {
    let probe: string;
    try {
      probe = await mkdtemp(`${this.path}/probe-`);
    } catch (error) {
      // With these errors the old mount is dead, which is why it was replaced.
      return !isSystemError(error, 'ENOTCONN', 'ESTALE', 'EIO', 'EROFS');
    }
    const [lookup] = await Promise.allSettled([stat(join(this.name, basename(probe)))]);
    await rmdir(probe).catch(() => {
      // An empty directory that stays behind has no effect.
    });
    return lookup.status === 'rejected';
  }

  private record(problem: string | null, checkedMs = Number.NEGATIVE_INFINITY): void {
    const { log = silentLog } = this.options;
    this.checkedMs = checkedMs;
    if (problem === this.problem) return;
    this.problem = problem;
    if (problem === null) log.info({ directory: this.name }, 'the directory is back: writes continue');
    else log.error({ error: problem }, 'writes wait until the directory is back');
  }
}

function identityOf([directory, landmark]: readonly BigIntStats[]): DirectoryIdentity {
  return { device: String(directory!.dev), inode: String(directory!.ino), landmarkInode: String(landmark!.ino) };
}

export function hasSameInodes(one: DirectoryIdentity, other: DirectoryIdentity): boolean {
  return one.inode === other.inode && one.landmarkInode === other.landmarkInode;
}

const isIdentical = (one: DirectoryIdentity, other: DirectoryIdentity) =>
  one.device === other.device && hasSameInodes(one, other);

export const missingText = (name: string) => `${name} was unmounted, moved or emptied`;
export const replacedText = (name: string) => `${name} was replaced by another directory or mount`;

export function displacedError(problem: string): ArchipelagoError {
  return new ArchipelagoError('unavailable', problem, { hint: 'mount it again, or put the original directory back' });
}
