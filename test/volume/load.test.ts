/** The counters per volume, their load windows and their metric series. */
import { describe, expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import { Prng, type VolumeId } from '../../src/base/index.ts';
import { IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO } from '../../src/volume/device.ts';
import {
  bucketStartMs,
  latencyBucket,
  MAX_MICROSECONDS,
  requestsIn,
  type VolumeCounters,
} from '../../src/volume/load/counters.ts';
import { LoadSum } from '../../src/volume/load/rates.ts';
import { MAX_DETACHED, VolumeLoads } from '../../src/volume/load/volume-loads.ts';
import type { LoadQuery, LoadReport } from '../../src/volume/load/windows.ts';

const ALL = { limit: 10, order: 'iops' } as const;

function setUp() {
  const clock = new ManualClock();
  const loads = new VolumeLoads(clock);
  return {
    clock,
    loads,
    attach: (id: number) => loads.attach(id as VolumeId),
    report: (query: LoadQuery = ALL) => loads.windows.report(query) as LoadReport,
  };
}

function complete(counters: VolumeCounters, count: number, kind = IO_READ, bytes = 4096, elapsedMs = 1): void {
  for (let done = 0; done < count; done++) counters.succeeded(kind, bytes, elapsedMs * 1000);
}

const ratesOf = ({ total, intervalMs }: LoadReport) => new LoadSum().add(total, intervalMs).rates();

it('puts each latency into a bucket that contains it and is at most a quarter wide', () => {
  for (let microseconds = 4; microseconds < MAX_MICROSECONDS; microseconds = Math.ceil(microseconds * 1.07)) {
    const [bucket, elapsedMs] = [latencyBucket(microseconds), microseconds / 1000];
    expect(bucketStartMs(bucket)).toBeLessThanOrEqual(elapsedMs);
    expect(bucketStartMs(bucket + 1)).toBeGreaterThan(elapsedMs);
    expect(bucketStartMs(bucket + 1) / bucketStartMs(bucket)).toBeLessThan(1.2501);
  }
  expect([latencyBucket(0), latencyBucket(MAX_MICROSECONDS)]).toEqual([0, setUp().attach(1).latencies.length - 1]);
});

describe('load windows', () => {
  it('give rates per second of the window alone, and keep flushes and trims out of throughput and latency', () => {
    const { clock, attach, report } = setUp();
    const disk = attach(1);
    complete(disk, 5000, IO_READ, 4096, 700);
    expect(report()).toEqual({ readyInMs: 1000 });
    complete(disk, 980, IO_READ, 4096, 0.2);
    complete(disk, 20, IO_WRITE, 65_536, 30);
    complete(disk, 45, IO_FLUSH, 0, 500);
    complete(disk, 5, IO_ZERO, 2 ** 30, 500);
    clock.advance(1250);
    expect(ratesOf(report())).toEqual({
      readIops: 784,
      writeIops: 16,
      otherIops: 40,
      readBytesPerSecond: 784 * 4096,
      writeBytesPerSecond: 16 * 65_536,
      readLatencyMs: 0.2,
      writeLatencyMs: 30,
      p50Ms: expect.closeTo(0.2, 1),
      p99Ms: expect.closeTo(30, -1),
    });
    clock.advance(1000);
    expect(ratesOf(report())).toMatchObject({ readIops: 0, readLatencyMs: null, p50Ms: null, p99Ms: null });
  });

  it('are the same for any number of observers, and start again after a pause', () => {
    const { clock, attach, report } = setUp();
    const disk = attach(1);
    const seen = new Set<unknown>();
    for (let elapsedMs = 0; elapsedMs < 5000; elapsedMs += 50) {
      const result = report();
      seen.add('readyInMs' in result ? 'pending' : ratesOf(result).readIops);
      // A burst every quarter of a second, which a short window would magnify or miss.
      if (elapsedMs % 250 === 0) complete(disk, 25);
      clock.advance(50);
    }
    expect([...seen]).toEqual(['pending', 100]);
    clock.advance(2000);
    expect(report()).toEqual({ readyInMs: 1000 });
  });

  it('select the busiest volumes by each order, and total all of them', () => {
    const { clock, attach, report } = setUp();
    report();
    attach(1);
    complete(attach(2), 9, IO_FLUSH, 0);
    complete(attach(3), 2, IO_WRITE, 1 << 20);
    complete(attach(4), 1, IO_READ, 512, 80);
    clock.advance(1000);
    const ids = (query: LoadQuery) => report(query).volumes.map(({ id }) => id);
    expect((['iops', 'throughput', 'latency'] as const).map((order) => ids({ limit: 1, order }))).toEqual([
      [2],
      [3],
      [4],
    ]);
    expect(ids({ id: 1 as VolumeId })).toEqual([1]);
    expect(requestsIn(report({ limit: 1, order: 'iops' }).total.totals)).toBe(12);
  });

  it('include the last I/O of a client that has left, once', () => {
    const { clock, loads, attach, report } = setUp();
    report();
    const disk = attach(1);
    complete(disk, 7);
    loads.detach(disk);
    clock.advance(1000);
    expect(report().volumes).toMatchObject([{ id: 1, clients: 0 }]);
    expect(ratesOf(report()).readIops).toBe(7);
    clock.advance(1000);
    expect(report().volumes).toEqual([]);
  });
});

describe('metric series', () => {
  it('never decrease, never exceed the limit, and count each request once', () => {
    const { clock, loads, attach } = setUp();
    const random = new Prng(34);
    const attached = new Map<number, VolumeCounters>();
    const latest = new Map<number | 'other', number>();
    let [requests, nextId] = [0, 1];
    for (let step = 0; step < 500; step++) {
      while (attached.size < 8) attached.set(nextId, attach(nextId++));
      const [id, counters] = [...attached][random.below(attached.size)]!;
      const count = [0, 1, 10, 300][random.below(4)]!;
      complete(counters, count);
      requests += count;
      if (step % 23 === 0) {
        attached.delete(id);
        loads.remove(counters.id);
      }
      clock.advance(30_000);
      const { volumes, other } = loads.series.scrape(3);
      expect(volumes.filter((volume) => attached.has(volume.id))).toHaveLength(3);
      expect(volumes).toHaveLength(3);
      for (const { id, totals } of [...volumes, { id: 'other' as const, totals: other }]) {
        expect(requestsIn(totals)).toBeGreaterThanOrEqual(latest.get(id) ?? 0);
        latest.set(id, requestsIn(totals));
      }
      expect([...latest.values()].reduce((sum, value) => sum + value)).toBe(requests);
    }
    expect(latest.size, 'the choice has changed').toBeGreaterThan(20);
  });

  it('go to a volume that becomes clearly busier, but do not alternate between similar ones', () => {
    const { clock, loads, attach } = setUp();
    const [first, second] = [attach(1), attach(2)];
    const scrapeAfter = (firstCount: number, secondCount: number) => {
      complete(first, firstCount);
      complete(second, secondCount);
      clock.advance(600_000);
      return loads.series.scrape(1).volumes[0]?.id;
    };
    expect([scrapeAfter(5000, 90), scrapeAfter(90, 120), scrapeAfter(10, 100), scrapeAfter(0, 0)]).toEqual([
      1, 1, 2, 2,
    ]);
  });

  it('are kept for a limited number of volumes without clients', () => {
    const { loads, attach } = setUp();
    loads.detach(attach(0));
    attach(0);
    for (let id = 1; id <= MAX_DETACHED + 2; id++) {
      const counters = attach(id);
      complete(counters, 1);
      loads.detach(counters);
    }
    const { volumes, other } = loads.series.scrape(2 * MAX_DETACHED);
    expect(volumes.slice(0, 2).map(({ id }) => id)).toEqual([0, 3]);
    expect([volumes.length, requestsIn(other)]).toEqual([MAX_DETACHED + 1, 2]);
  });
});
