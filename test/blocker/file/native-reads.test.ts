/** The policy and the fallbacks around the native read helper, with a fake helper. */
import { constants } from 'node:os';
import { describe, expect, it } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { NativeReads } from '../../../src/blocker/file/reads/native-reads.ts';
import type { ReadHelper } from '../../../src/blocker/file/reads/read-helper.ts';
import { RING_SLOTS } from '../../../src/blocker/file/reads/read-ring.ts';

const { EAGAIN, EINVAL, EIO, ENOSYS, EOPNOTSUPP, EPERM } = constants.errno;
const PAGE = new Uint8Array(4096);
const nextTurn = () => new Promise((resolve) => setImmediate(resolve));

function setUp(ringStatus = 0, kernel = '6.12.3-amd64') {
  const calls = { readCached: 0, submitReads: 0, pool: 0 };
  const file = { isCached: 1, accessTimeStatus: 0, isReadAhead: false };
  const queued: number[] = [];
  const counts: number[] = [];
  let results: Int32Array;
  let completed: (count: number) => void;
  let cachedResult = 0;
  const helper: ReadHelper = {
    peerPid: () => 0,
    openWriter: () => -ENOSYS,
    queueWrite: () => -EINVAL,
    submitWrites: () => 0,
    openSyncer: () => -ENOSYS,
    startSync: () => -EINVAL,
    skipAccessTimes: () => file.accessTimeStatus,
    isCached: () => file.isCached,
    readCached() {
      calls.readCached++;
      return cachedResult;
    },
    openRing(array, callback) {
      [results, completed] = [array, callback];
      return ringStatus;
    },
    queueRead(_fd, _into, _offset, _length, _position, slot) {
      queued.push(slot);
      return 0;
    },
    submitReads() {
      calls.submitReads++;
      return 0;
    },
  };
  const reads = new NativeReads(helper, { read: () => void calls.pool++ }, silentLog, kernel);
  const history = { cachedReads: 0, skipsAccessTimes: null, mayTriggerReadAhead: () => file.isReadAhead };
  return {
    file,
    calls,
    queued,
    counts,
    /** Reads as an object does. `result` is what the page cache yields. */
    read(times: number, result: number): void {
      cachedResult = result;
      for (let at = 0; at < times; at++) {
        if (reads.tryRead(history, 3, PAGE, PAGE.length, 0) === PAGE.length) counts.push(PAGE.length);
        else reads.read(3, PAGE, 0, PAGE.length, 0, (_, count) => counts.push(count));
      }
    },
    complete(result: number): void {
      const slots = queued.splice(0);
      results.set(slots.flatMap((slot) => [slot, result]));
      completed(slots.length);
    },
  };
}

describe('native reads', () => {
  it('take one call for a cached page', () => {
    const { read, calls, counts } = setUp();
    read(10, PAGE.length);
    expect(counts).toHaveLength(10);
    expect(calls).toEqual({ readCached: 10, submitReads: 0, pool: 0 });
  });

  it('submit the misses of one event together, without the thread pool', async () => {
    const { read, complete, calls, counts } = setUp();
    read(32, -EAGAIN);
    await nextTurn();
    complete(PAGE.length);
    expect(counts).toEqual(new Array(32).fill(PAGE.length));
    expect(calls).toMatchObject({ submitReads: 1, pool: 0 });
  });

  it('use the thread pool while the ring is full', () => {
    const { read, complete, calls, queued } = setUp();
    read(RING_SLOTS + 5, -EAGAIN);
    expect([new Set(queued).size, calls.pool]).toEqual([RING_SLOTS, 5]);
    complete(PAGE.length);
    read(RING_SLOTS, -EAGAIN);
    expect([new Set(queued).size, calls.pool]).toEqual([RING_SLOTS, 5]);
  });

  it('repeat a failed read in the thread pool, and stay in use', () => {
    const { read, complete, calls, counts } = setUp();
    read(1, -EIO);
    complete(-EIO);
    expect([counts, calls.pool]).toEqual([[], 1]);
    read(1, PAGE.length);
    expect(counts).toEqual([PAGE.length]);
  });

  it('use the thread pool for misses if io_uring is refused', () => {
    const { read, calls, queued } = setUp(-EPERM);
    read(3, -EAGAIN);
    read(3, PAGE.length);
    expect([calls, queued]).toEqual([{ readCached: 6, submitReads: 0, pool: 3 }, []]);
  });

  it.each([EINVAL, ENOSYS, EOPNOTSUPP, EPERM])('use only the ring if RWF_NOWAIT fails with errno %d', (errno) => {
    const { read, calls, queued } = setUp();
    read(3, -errno);
    expect([calls.readCached, queued.length]).toEqual([1, 3]);
  });

  it.each([
    ['a page is missing', { isCached: 0 }],
    ['the page cache cannot be queried', { isCached: -EPERM }],
    ['the access time would be updated', { accessTimeStatus: -EPERM }],
    ['the kernel may read ahead', { isReadAhead: true }],
  ])('do not try the event loop if %s', (_, state) => {
    const { read, file, calls, queued } = setUp();
    Object.assign(file, state);
    read(3, PAGE.length);
    expect([calls.readCached, queued.length]).toEqual([0, 3]);
  });

  it.each([
    ['5.4.0', 0],
    ['5.10.0-28-amd64', 1],
    ['6.11.9', 1],
    ['7.0', 0],
  ])('need no query only where RWF_NOWAIT starts no read: Linux %s', (kernel, synchronous) => {
    const { read, file, calls } = setUp(0, kernel);
    file.isCached = -ENOSYS;
    read(1, PAGE.length);
    expect(calls.readCached).toBe(synchronous);
  });
});
