/** Small reads through the optional native helper (ADR 21). Whatever the host does not support falls back to Node. */
import { type Clock, ERRNO, type Log, systemErrorName } from '../../../base/index.ts';
import { systemFiles } from '../system/file-system.ts';
import type { Reader } from '../system/transfer.ts';
import { findReadHelper, type ReadHelper } from './read-helper.ts';
import { ReadRing } from './read-ring.ts';
import { type ReadHistory, type SmallReads, TimedReads } from './small-reads.ts';

/** The errors with which a file system, a kernel or a seccomp filter refuses `RWF_NOWAIT`. */
const UNSUPPORTED = [ERRNO.EINVAL, ERRNO.ENOSYS, ERRNO.EOPNOTSUPP, ERRNO.EPERM];

/** Returns the fastest implementation that the installation in `directory` has. Call it once, on the main thread. */
export function openSmallReads(directory: string, clock: Clock, log: Log): SmallReads {
  const fallback = new TimedReads(systemFiles, clock);
  const helper = findReadHelper(directory, log);
  return helper === null ? fallback : new NativeReads(helper, fallback, log);
}

/** @public Tests wrap the helper. */
export class NativeReads implements SmallReads {
  private readonly helper: ReadHelper;
  private readonly fallback: SmallReads;
  private readonly log: Log;
  private reader: Reader;
  private isSupported = true;

  constructor(helper: ReadHelper, fallback: SmallReads, log: Log) {
    this.helper = helper;
    this.fallback = fallback;
    this.log = log;
    const ring = new ReadRing(helper, fallback);
    this.reader = ring.status === 0 ? ring : fallback;
    if (ring.status === 0) log.info({}, 'the read helper is used, with io_uring');
    else log.info({ reason: systemErrorName(ring.status) }, 'the read helper is used, without io_uring');
  }

  tryRead(history: ReadHistory, fd: number, into: Uint8Array, length: number, position: number): number {
    if (!this.isSupported) return this.fallback.tryRead(history, fd, into, length, position);
    const result = this.helper.readCached(fd, into, 0, length, position);
    if (result >= 0) return result;
    if (UNSUPPORTED.includes(-result)) {
      this.isSupported = false;
      // On such a file system, io_uring would only pass each read to a kernel thread.
      this.reader = this.fallback;
      this.log.info({ reason: systemErrorName(result) }, 'the read helper is not used: RWF_NOWAIT is unsupported');
    }
    // The asynchronous read reports any other error.
    return 0;
  }

  read(...read: Parameters<Reader['read']>): void {
    this.reader.read(...read);
  }
}
