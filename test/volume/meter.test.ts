/** Statistics of client I/O: latency, bytes, failures and requests in flight. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../chaos/sim/manual-clock.ts';
import {
  ArchipelagoError,
  ERROR_CODES,
  type ErrorCode,
  TIMING_BOUNDS_MS,
  type VolumeId,
} from '../../src/base/index.ts';
import type { VolumeRecord } from '../../src/registry/index.ts';
import { goneError } from '../../src/volume/admission.ts';
import { IO_READ, IO_WRITE, IO_ZERO, type IoKind, VolumeIo } from '../../src/volume/device.ts';
import { FAILED, VolumeCounters } from '../../src/volume/load/counters.ts';
import { LoadSum } from '../../src/volume/load/rates.ts';
import { FAILURES, IoMeter } from '../../src/volume/meter.ts';

class TestIo extends VolumeIo {
  isGone = false;

  constructor(kind: IoKind, length: number) {
    super();
    this.kind = kind;
    this.length = length;
  }

  override done(_error: ArchipelagoError | null): void {}

  override isAbandoned(): boolean {
    return this.isGone;
  }
}

const failure = (code: ErrorCode) => new ArchipelagoError(code, '');
const newCounters = () => new VolumeCounters(1 as VolumeId);

function begin(meter: IoMeter, kind: IoKind = IO_READ, length = 4096, counters = newCounters()): TestIo {
  const io = new TestIo(kind, length);
  meter.began(io, counters);
  return io;
}

it('sums latency and bytes by the requested kind of I/O', () => {
  const clock = new ManualClock();
  const meter = new IoMeter(clock);
  const read = begin(meter);
  const write = begin(meter, IO_WRITE, 8192);
  // A device does this with a write of zeros.
  write.kind = IO_ZERO;
  clock.advance(3);
  meter.ended(read, null);
  clock.advance(60_000);
  meter.ended(write, null);
  const { io, bytes } = meter.statistics();
  expect(bytes).toEqual([4096, 8192, 0, 0]);
  expect(io.map(({ sumMs }) => sumMs)).toEqual([3, 60_003, 0, 0]);
  expect(io[IO_READ]!.counts.indexOf(1)).toBe(TIMING_BOUNDS_MS.indexOf(5));
  expect(io[IO_WRITE]!.counts.indexOf(1)).toBe(TIMING_BOUNDS_MS.length);
});

it('counts failures, but not rejected or abandoned requests', () => {
  const meter = new IoMeter(new ManualClock());
  meter.ended(begin(meter), failure('io-error'));
  meter.ended(begin(meter), failure('read-only'));
  const io = begin(meter);
  io.isGone = true;
  meter.ended(io, failure('unavailable'));
  const { failures, bytes } = meter.statistics();
  expect(failures[IO_READ]).toEqual(FAILURES.map((code) => (code === 'io-error' ? 1 : 0)));
  expect(bytes[IO_READ]).toBe(0);
});

it.each(ERROR_CODES.filter((code) => code !== 'invalid-argument' && code !== 'read-only'))(
  'counts a request that has failed with %s',
  (code) => {
    const meter = new IoMeter(new ManualClock());
    meter.ended(begin(meter), failure(code));
    expect(meter.statistics().failures[IO_READ]!.filter((count) => count > 0)).toEqual([1]);
    expect(meter.failedVolumes('io', 1000)).toMatchObject([{ id: 1, code }]);
  },
);

it('lists no volume that was removed, or whose request waits for space', () => {
  const meter = new IoMeter(new ManualClock());
  meter.ended(begin(meter), goneError({ name: 'gone' } as VolumeRecord));
  meter.ended(Object.assign(begin(meter), { isRetriedAfter: () => true }), failure('no-space'));
  expect(meter.failedVolumes('io', 1000)).toEqual([]);
});

it('counts a request for its volume once, even if it is resubmitted after a failure', () => {
  const clock = new ManualClock();
  const meter = new IoMeter(clock);
  const counters = newCounters();
  const write = begin(meter, IO_WRITE, 8192, counters);
  meter.ended(begin(meter, IO_WRITE), null);
  meter.ended(write, failure('no-space'));
  meter.began(write, counters);
  write.kind = IO_ZERO;
  clock.advance(2.5);
  meter.ended(write, null);
  const rates = new LoadSum().add({ totals: [...counters.totals], latencies: [] }).rates();
  expect(rates).toMatchObject({ writeIops: 1, otherIops: 0, writeBytesPerSecond: 8192, writeLatencyMs: 2.5 });
  expect(counters.totals[FAILED]).toBe(1);
});

it('reports the oldest of any number of requests in flight', () => {
  const clock = new ManualClock();
  const meter = new IoMeter(clock);
  expect(meter.statistics()).toMatchObject({ waiting: 0, oldestMs: 0 });
  const ios = Array.from({ length: 1000 }, () => {
    clock.advance(1);
    return begin(meter);
  });
  expect(meter.statistics()).toMatchObject({ waiting: 1000, oldestMs: 999 });
  for (const io of ios.slice(0, 990)) meter.ended(io, null);
  expect(meter.statistics()).toMatchObject({ waiting: 10, oldestMs: 9 });
  for (const io of ios.slice(990)) meter.ended(io, null);
  clock.advance(5);
  begin(meter);
  expect(meter.statistics()).toMatchObject({ waiting: 1, oldestMs: 0 });
});

it('records no attach that the lock of another node has refused', () => {
  const meter = new IoMeter(new ManualClock());
  for (const [id, code] of (['no-space', 'in-use', 'timeout'] as const).entries())
    meter.refused(id as VolumeId, new ArchipelagoError('unavailable', '', { cause: new ArchipelagoError(code, '') }));
  expect(meter.failedVolumes('attach', 1000)).toMatchObject([{ id: 0 }, { id: 2 }]);
});
