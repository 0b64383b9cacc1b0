/**
 * Tests the disk of the Raft log with writes of its own. An idle cluster appends nothing to the log, and the first
 * append that fails stops the node.
 */
import { constants, stat, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { LogDiskProbe } from '../../api/probes.ts';
import { ArchipelagoError, isOutOfSpace, systemErrorName } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';

/** The interval between the tests of a sound disk. A faulty one is tested at every sample. */
const TEST_SAMPLES = 5;
/** Guests that saturate the disk can delay a sync for seconds. */
const UNRESPONSIVE_SAMPLES = 15;
const FAILED_TESTS = 2;
/** A LevelDB compaction can need about this much. */
const MIN_FREE_BYTES = 32 << 20;
const PROBE_BYTES = 4096;

type DiskState = Omit<LogDiskProbe, 'holdsStore'>;

/** Returns the free bytes. The write is in place, so that it forces no journal commit of the file system. */
export async function testLogDisk(raftDirectory: string): Promise<number> {
  const flag = constants.O_WRONLY | constants.O_CREAT | constants.O_DSYNC;
  await writeFile(join(raftDirectory, 'probe'), new Uint8Array(PROBE_BYTES), { flag });
  const { blocks, bavail, bsize } = await statfs(raftDirectory);
  // Some file systems report no size.
  return blocks === 0 ? Number.POSITIVE_INFINITY : bavail * bsize;
}

/** Accesses the store, so the control process must not call it. */
export async function isLogOnStoreDisk({ store, raftDirectory }: NodeConfig): Promise<boolean> {
  if (store.kind !== 'file') return false;
  return Promise.all([stat(store.directory), stat(raftDirectory)]).then(
    ([one, other]) => one.dev === other.dev,
    // At worst, one fault then has two findings.
    () => false,
  );
}

export class LogDiskWatch {
  private readonly test: () => Promise<number>;
  private result: DiskState = { state: 'ok' };
  private failedTests = 0;
  private isTesting = false;
  /** The samples since the last test began. */
  private samples = TEST_SAMPLES;

  constructor(test: () => Promise<number>) {
    this.test = test;
  }

  /** Must be called every `SAMPLE_MS`. A hung disk blocks only one test, and so one thread. */
  sample(): void {
    this.samples++;
    if (!this.isTesting && (this.samples >= TEST_SAMPLES || this.failedTests > 0)) void this.runTest();
  }

  get probe(): DiskState {
    if (this.isTesting && this.samples >= UNRESPONSIVE_SAMPLES) return { state: 'unresponsive' };
    return this.failedTests >= FAILED_TESTS ? this.result : { state: 'ok' };
  }

  private async runTest(): Promise<void> {
    this.samples = 0;
    this.isTesting = true;
    try {
      this.result = { state: (await this.test()) < MIN_FREE_BYTES ? 'full' : 'ok' };
    } catch (cause) {
      const error = systemErrorName(cause) ?? (cause instanceof ArchipelagoError ? cause.message : String(cause));
      this.result = isOutOfSpace(cause) ? { state: 'full' } : { state: 'failing', error };
    }
    this.failedTests = this.result.state === 'ok' ? 0 : this.failedTests + 1;
    this.isTesting = false;
  }
}
