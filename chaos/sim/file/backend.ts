/** The file driver over simulated file system calls, for the processes of a run. */
import { type Prng, silentLog, type VolumeId } from '../../../src/base/index.ts';
import { type FileStoreOptions, storeIn } from '../../../src/blocker/file/store.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import type { OwnerProcess } from '../../../src/blocker/file/system/owner-process.ts';
import { onServer } from '../../../src/blocker/file/system/shared-files.ts';
import { ManualClock } from '../manual-clock.ts';
import type { SteppedStore, StorageBackend } from '../volume/setting.ts';
import { FileCalls } from './calls.ts';
import { Directory, FileDisk } from './disk.ts';

const DIRECTORY = '/store';
/** Time that passes in a step. */
const STEP_MS = 0.5;
const CALLS_A_STEP = 24;
/** The probability that a write-back fails. */
const LOSSES = 0.5;
/** The probability that a process closes unsynced objects when it runs out of descriptors. */
const CLOSES_UNSYNCED = 0.6;
/** A call duration that the driver treats as blocking on the disk. */
const SLOW_MS = 5;
/** A stalled rename waits for at most this many empty calls, one after the other. */
const MOST_STALLED_CALLS = 40;

export interface FileBackendOptions {
  readonly losesWrites?: boolean;
  /** The disk is on a file server, and each process runs on its own host. */
  readonly isShared?: boolean;
  /** The file server is NFS, where fences use links. */
  readonly isNfs?: boolean;
  /**
   * Delays the rename that completes a fence, so that it can still be in flight when the next owner has fenced the same
   * object.
   */
  readonly stallsClaims?: boolean;
  /** Runs the store as a data process does. */
  readonly neverBlocks?: boolean;
  /** Replaces the random limits of each process. */
  readonly bounds?: Pick<FileStoreOptions, 'maxDescriptors' | 'maxUnsynced' | 'closesUnsynced'>;
  /** Plants a bug in the calls of each process. */
  readonly plant?: ((calls: FileCalls) => void) | undefined;
}

export class FileBackend implements StorageBackend {
  readonly disk = new FileDisk();
  readonly counts = this.disk.counts;
  private readonly options: FileBackendOptions;
  private readonly living = new Set<number>();
  private lastPid = 0;

  constructor(options: FileBackendOptions = {}) {
    this.options = options;
    const calls = new FileCalls(this.disk, 0);
    for (const name of ['blocks', 'pages', 'volumes', 'syncs'])
      calls.mkdirSync(`${DIRECTORY}/${name}`, { recursive: true });
    this.disk.capture(null)();
  }

  get losesWrites(): boolean {
    return this.options.losesWrites === true;
  }

  /** Writes acknowledged by a file server are valid across reboots. */
  get boot(): number {
    return this.options.isShared ? 0 : this.disk.boot;
  }

  get operations(): number {
    return this.disk.operations;
  }

  get hasFailedSync(): boolean {
    return [...(this.below('syncs')?.entries.keys() ?? [])].some((name) => name.startsWith('failed.'));
  }

  open(seed: number): SteppedStore {
    const { isShared = false, isNfs = false, neverBlocks = false, plant } = this.options;
    const pid = ++this.lastPid;
    this.living.add(pid);
    const calls = new FileCalls(this.disk, seed, isShared ? `host ${pid}` : undefined);
    if (this.options.stallsClaims) stallClaims(calls);
    plant?.(calls);
    const time = new ManualClock();
    const { prng } = calls;
    let waitedMs = 0;
    const clock = {
      ...time,
      nowMs: () => {
        if (!prng.chance(store.atOnce)) waitedMs += SLOW_MS;
        return time.nowMs() + waitedMs;
      },
      wallMs: () => time.nowMs(),
      setTimer: (delayMs: number, callback: () => void) => time.setTimer(delayMs, callback),
    };
    const { bootId } = calls;
    const process = { bootId, pidNamespace: 'pid:[1]', pid, startTime: `${pid}`, store: `${pid}` };
    const isDead = (owner: OwnerProcess) => owner.bootId !== bootId || !this.living.has(owner.pid);
    const options = { directory: DIRECTORY, clusterId: 'simulated', clock, log: silentLog, sharedDirectory: isShared };
    const files = isShared ? onServer(bound(calls)) : calls;
    const bounds = {
      neverBlocks,
      maxDescriptors: 1 + prng.below(12),
      syncParallelism: 1 + prng.below(4),
      syncSlots: 1 + prng.below(6),
      ...(prng.chance(CLOSES_UNSYNCED) && { closesUnsynced: true, maxUnsynced: 4 + prng.below(24) }),
      ...this.options.bounds,
    };
    const host = { bootId, files, isNfs, process, isDead };
    const store: SteppedStore = Object.assign(storeIn({ ...options, ...bounds }, host), {
      faults: calls.faults,
      atOnce: 0.3,
      // One store operation takes several calls.
      step: () => {
        time.advance(STEP_MS);
        let went = false;
        for (let count = 1 + prng.below(CALLS_A_STEP); count > 0; count--) went = calls.step() || went;
        return went;
      },
      die: () => {
        this.living.delete(pid);
        if (isShared) calls.dieWithHost();
        else calls.die();
      },
      promise: <Result>(operation: () => Result) => calls.promise(operation),
    });
    return store;
  }

  hasHeader(volume: VolumeId): boolean {
    const logs = this.below('volumes', volume.toString(16).padStart(16, '0'));
    return (
      logs !== null && [...logs.entries.values()].some((log) => log instanceof Directory && log.entries.has('header'))
    );
  }

  private below(...names: readonly string[]): Directory | null {
    let directory = this.disk.root.entries.get(DIRECTORY.slice(1));
    for (const name of names) directory = directory instanceof Directory ? directory.entries.get(name) : undefined;
    return directory instanceof Directory ? directory : null;
  }

  writeBack(prng: Prng): boolean {
    if (this.losesWrites && prng.chance(LOSSES)) {
      // Sometimes only block objects fail, because the owner always detects a failure that also hits its log.
      const hit = prng.chance(0.5) ? this.disk.files(this.below('blocks') ?? undefined) : this.disk.files();
      for (const file of hit) if (prng.chance(0.3)) this.disk.failWriteBack(file);
    }
    this.disk.writeBack(prng);
    return this.losesWrites && prng.chance(0.5) && this.disk.forget(prng);
  }

  losePower(prng: Prng): void {
    this.disk.losePower(prng);
  }
}

function stallClaims(calls: FileCalls): void {
  const { rename } = calls.promises;
  calls.promises.rename = async (from, to) => {
    if (from.includes('/claims/'))
      for (let left = calls.prng.below(MOST_STALLED_CALLS); left > 0; left--) await calls.promise(() => undefined);
    return rename(from, to);
  };
}

/** Returns the calls as a plain object with bound methods. */
function bound(calls: FileCalls): FileSystem {
  const names = Object.keys(systemFiles) as (keyof FileSystem)[];
  return Object.fromEntries(
    names.map((name) => [name, name === 'promises' ? calls.promises : calls[name].bind(calls)]),
  ) as unknown as FileSystem;
}
