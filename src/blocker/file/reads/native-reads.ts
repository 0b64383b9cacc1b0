/**
 * Small reads that never wait for the disk on the event loop, through the optional native helper (ADR 21). A read is
 * synchronous only if it finds all its pages in the page cache, and updates no access time.
 */
import { release } from 'node:os';
import { ERRNO, type Log, systemErrorName } from '../../../base/index.ts';
import type { Reader } from '../system/transfer.ts';
import type { ReadHelper } from './read-helper.ts';
import { ReadRing } from './read-ring.ts';
import type { ReadHistory, SmallReads } from './small-reads.ts';

/** The errors with which a file system, a kernel or a seccomp filter refuses a call. */
const UNSUPPORTED = [ERRNO.EINVAL, ERRNO.ENOSYS, ERRNO.EOPNOTSUPP, ERRNO.EPERM];

/** In other versions of Linux, a read with `RWF_NOWAIT` starts to fetch missing pages, which may wait for the disk. */
function nowaitStartsNoRead(kernel: string): boolean {
  const [major = 0, minor = 0] = kernel.split('.').map((part) => Number.parseInt(part, 10));
  return (major === 5 && minor >= 9) || (major === 6 && minor < 12);
}

export class NativeReads implements SmallReads {
  private readonly helper: ReadHelper;
  private readonly log: Log;
  private readonly reader: Reader;
  private readonly needsCacheQuery: boolean;
  private isSupported = true;

  /** A process can have only one, on its main thread. */
  constructor(helper: ReadHelper, pool: Reader, log: Log, kernel = release()) {
    this.helper = helper;
    this.log = log;
    this.needsCacheQuery = !nowaitStartsNoRead(kernel);
    const ring = new ReadRing(helper, pool);
    this.reader = ring.status === 0 ? ring : pool;
    if (ring.status === 0) log.info({}, 'the read helper is used, with io_uring');
    else log.info({ reason: systemErrorName(ring.status) }, 'the read helper is used, without io_uring');
  }

  tryRead(history: ReadHistory, fd: number, into: Uint8Array, length: number, position: number): number {
    if (!this.isSupported || history.mayTriggerReadAhead(position, length)) return 0;
    // An update of the access time waits for the file system's journal, even with `RWF_NOWAIT`.
    history.skipsAccessTimes ??= this.helper.skipAccessTimes(fd) === 0;
    if (!history.skipsAccessTimes) return 0;
    const isCached = this.needsCacheQuery ? this.helper.isCached(fd, length, position) : 1;
    if (isCached <= 0) return this.missed('cachestat', isCached);
    const result = this.helper.readCached(fd, into, 0, length, position);
    return result >= 0 ? result : this.missed('RWF_NOWAIT', result);
  }

  read(...read: Parameters<Reader['read']>): void {
    this.reader.read(...read);
  }

  /** The asynchronous read reports any other error. */
  private missed(call: string, result: number): 0 {
    if (!UNSUPPORTED.includes(-result)) return 0;
    this.isSupported = false;
    this.log.info({ reason: systemErrorName(result) }, `the read helper is slower: ${call} is unsupported`);
    return 0;
  }
}
