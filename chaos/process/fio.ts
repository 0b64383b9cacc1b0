/** fio with its nbd engine: random writes with crc32c, read back and verified. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AtEnd } from './ending.ts';
import { type Ended, runBeside } from './programs.ts';

export interface FioJob {
  readonly uri: string;
  readonly seconds: number;
  /** Ends the job before `seconds` have passed, without an error. */
  readonly stop?: AbortSignal;
  /** The size of the range that fio uses. */
  readonly size?: string;
  readonly queueDepth?: number;
  /** fio's `bssplit`. */
  readonly blockSizes?: string;
  /** The maximum number of writes per second. */
  readonly rate?: number;
  readonly extra?: readonly string[];
}

export interface FioResult extends Ended {
  readonly writes: number;
  readonly reads: number;
  /** The maximum write latency. */
  readonly maxWriteMs: number;
}

/**
 * Starts fio. For `seconds` it writes blocks of mixed sizes at random offsets, reads them back and verifies their
 * crc32c.
 */
export async function runFio(atEnd: AtEnd, job: FioJob): Promise<FioResult> {
  const directory = mkdtempSync(join(tmpdir(), 'fio-'));
  atEnd(() => rmSync(directory, { recursive: true, force: true }));
  const trigger = join(directory, 'stop');
  job.stop?.addEventListener('abort', () => writeFileSync(trigger, ''));
  const ended = await runBeside(atEnd, 'fio', [
    '--name=verify',
    '--ioengine=nbd',
    `--uri=${job.uri}`,
    '--rw=randwrite',
    `--bssplit=${job.blockSizes ?? '4k/60:16k/20:64k/10:256k/10'}`,
    `--size=${job.size ?? '64m'}`,
    `--iodepth=${job.queueDepth ?? 8}`,
    '--time_based',
    `--runtime=${job.seconds}`,
    ...(job.rate === undefined ? [] : [`--rate_iops=${job.rate}`]),
    // A tenth of the blocks is read back right away, all the others at the end of a round.
    '--verify=crc32c',
    '--do_verify=1',
    '--verify_backlog=64',
    '--verify_fatal=1',
    '--verify_dump=0',
    '--serialize_overlap=1',
    '--randrepeat=0',
    `--aux-path=${directory}`,
    ...(job.stop === undefined ? [] : [`--trigger-file=${trigger}`]),
    '--output-format=json',
    ...(job.extra ?? []),
  ]);
  const start = ended.stdout.indexOf('{');
  const report = start < 0 ? null : (JSON.parse(ended.stdout.slice(start)) as FioReport);
  const result = report?.jobs[0];
  return {
    ...ended,
    writes: result?.write.total_ios ?? 0,
    reads: result?.read.total_ios ?? 0,
    maxWriteMs: (result?.write.clat_ns?.max ?? 0) / 1e6,
  };
}

interface FioReport {
  readonly jobs: readonly { readonly write: Direction; readonly read: Direction }[];
}

interface Direction {
  readonly total_ios: number;
  readonly clat_ns?: { readonly max: number };
}
