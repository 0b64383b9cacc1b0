/** The choice between synchronous and asynchronous reads without the native helper, on a disk with simulated time. */
import { describe, expect, it } from 'vitest';
import { type ReadHistory, TimedReads } from '../../../src/blocker/file/reads/small-reads.ts';
import { systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { realClock } from '../support.ts';

const PAGE = new Uint8Array(4096);
const CACHED_MS = 0.002;
const REQUEST_INTERVAL_MS = 0.02;

class Disk {
  nowMs = 0;
  private latencyMs = 0;
  private failure: Error | null = null;
  private readonly reads = new TimedReads(
    {
      ...systemFiles,
      readSync: (_fd, _into, _offset, length) => {
        this.nowMs += this.latencyMs;
        if (this.failure !== null) throw this.failure;
        return length;
      },
    },
    { ...realClock, nowMs: () => this.nowMs },
  );

  /** Returns true if the read was synchronous. */
  read(object: ReadHistory, latencyMs: number, failure: Error | null = null): boolean {
    this.nowMs += REQUEST_INTERVAL_MS;
    this.latencyMs = latencyMs;
    this.failure = failure;
    return this.reads.tryRead(object, 3, PAGE, PAGE.length, 0) === PAGE.length;
  }

  /** Reads the objects in turn. Returns the number of synchronous reads. */
  readAll(objects: readonly ReadHistory[], count: number, latencyMs: number): number {
    let synchronous = 0;
    for (let at = 0; at < count; at++) if (this.read(objects[at % objects.length]!, latencyMs)) synchronous++;
    return synchronous;
  }
}

const newObjects = (count: number): ReadHistory[] =>
  Array.from({ length: count }, () => ({ cachedReads: 0, skipsAccessTimes: null, mayTriggerReadAhead: () => false }));

describe('timed reads', () => {
  it('are synchronous from the first read of a cached object', () => {
    expect(new Disk().readAll(newObjects(1000), 1000, CACHED_MS)).toBe(1000);
  });

  it.each([0.08, 0.5, 8])('wait for a disk of %d ms during 2% of the time, however many objects there are', (ms) => {
    const disk = new Disk();
    const blockedMs = ms * disk.readAll(newObjects(4096), 100_000, ms);
    expect(blockedMs).toBeLessThan(0.02 * disk.nowMs + ms + 0.5);
  });

  it('stop after 10 ms when the kernel has evicted objects that were cached', () => {
    const [disk, objects] = [new Disk(), newObjects(1000)];
    disk.readAll(objects, 20_000, CACHED_MS);
    expect(disk.readAll(objects, 1000, 0.2)).toBeLessThanOrEqual(55);
  });

  it('stay synchronous for cached objects while others are cold', () => {
    const [disk, cached, cold] = [new Disk(), newObjects(10), newObjects(10)];
    disk.readAll(cached, 100, CACHED_MS);
    for (let round = 0; round < 1000; round++) {
      disk.readAll(cold, 10, 0.2);
      expect(disk.readAll(cached, 10, CACHED_MS)).toBe(10);
    }
  });

  it('pause after a slow failure, and resume within a minute however long it took', () => {
    const [disk, objects] = [new Disk(), newObjects(1)];
    expect(() => disk.read(objects[0]!, 30_000, new Error('EIO'))).toThrow('EIO');
    expect(disk.readAll(objects, 10, CACHED_MS)).toBe(0);
    disk.nowMs += 60_000;
    expect(disk.readAll(objects, 10, CACHED_MS)).toBe(10);
  });
});
