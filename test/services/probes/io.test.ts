import { expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import {
  ArchipelagoError,
  type ErrorCode,
  type LivenessEpoch,
  nextTurn,
  type VolumeId,
} from '../../../src/base/index.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { FlapWatch } from '../../../src/services/probes/flapping.ts';
import { recentErrors } from '../../../src/services/probes/io-errors.ts';
import { LinkWatch } from '../../../src/services/probes/links.ts';
import { LogDiskWatch } from '../../../src/services/probes/log-disk.ts';
import { StoreAccessWatch } from '../../../src/services/probes/store-access.ts';
import { WaitingDevices } from '../../../src/services/probes/waiting-devices.ts';
import type { VolumeIo } from '../../../src/volume/device.ts';
import { IoMeter, VolumeCatalog } from '../../../src/volume/index.ts';
import { VolumeCounters } from '../../../src/volume/load/counters.ts';

it('reports a link only after it has stayed down within one liveness epoch of its peer', () => {
  const peer = { alive: true, livenessEpoch: 1 as LivenessEpoch };
  const watch = new LinkWatch({ node: (name) => (name === 'n2' ? peer : null) });
  const after = (samples: number, disconnected = ['n2', 'removed']) => {
    for (let count = 0; count < samples; count++) watch.sample(disconnected);
    return watch.unreachablePeers.join();
  };
  expect([after(7), after(1, []), after(7), after(1)]).toEqual(['', '', '', 'n2']);
  peer.livenessEpoch++;
  expect([after(7), after(1)]).toEqual(['', 'n2']);
  peer.alive = false;
  expect(after(20)).toBe('');
});

it('reports a link that keeps losing its connection, but neither one burst nor the restarts of its peer', () => {
  const peer = { alive: true, livenessEpoch: 1 as LivenessEpoch };
  const watch = new FlapWatch({ node: (name) => (name === 'n2' ? peer : null) });
  let total = 0;
  const after = (samples: number, losses: number) => {
    for (let count = 0; count < samples; count++) {
      total += losses;
      watch.sample(Object.entries({ n2: total, removed: total }));
    }
    return watch.flappingPeers.join();
  };
  expect([after(1, 9), after(2, 1), after(1, 1), after(56, 0), after(1, 0)]).toEqual(['', '', 'n2', 'n2', '']);
  peer.livenessEpoch++;
  expect([after(3, 1), after(1, 1)]).toEqual(['', 'n2']);
  peer.livenessEpoch++;
  expect(after(1, 1)).toBe('');
});

it('reports a log disk that fails twice, is full or hangs, with one test in flight', async () => {
  const test = vi.fn<() => Promise<number>>();
  const watch = new LogDiskWatch(test);
  const after = async (samples: number) => {
    for (let count = 0; count < samples; count++) {
      watch.sample();
      await nextTurn();
    }
    return Object.values(watch.probe).join();
  };
  test.mockRejectedValue({ code: 'EIO' });
  expect([await after(1), await after(1)]).toEqual(['ok', 'failing,EIO']);
  test.mockRejectedValueOnce({ code: 'EDQUOT' }).mockResolvedValueOnce(4096).mockResolvedValueOnce(1e9);
  expect([await after(1), await after(1), await after(1)]).toEqual(['full', 'full', 'ok']);
  test.mockClear().mockReturnValue(new Promise(() => undefined));
  expect([await after(19), await after(1)]).toEqual(['ok', 'unresponsive']);
  expect(test).toHaveBeenCalledOnce();
});

it("reports the fault of the store's last check, and runs one check at a time", async () => {
  const checkAccess = vi.fn<() => Promise<void>>();
  const watch = new StoreAccessWatch({ checkAccess });
  const afterCheck = async () => {
    watch.sample();
    await nextTurn();
    watch.sample();
    return watch.sample();
  };
  checkAccess.mockRejectedValueOnce(new ArchipelagoError('forbidden', 'refused', { hint: 'allow it' }));
  expect([await afterCheck(), await afterCheck()]).toEqual([{ error: 'refused', hint: 'allow it' }, undefined]);
  checkAccess.mockRejectedValueOnce(new ArchipelagoError('no-space', 'full'));
  expect(await afterCheck()).toBeUndefined();
  checkAccess.mockClear().mockReturnValue(new Promise(() => undefined));
  await afterCheck();
  await afterCheck();
  expect(checkAccess).toHaveBeenCalledOnce();
});

it('lists I/O errors for five minutes, without invalid requests and removed volumes', () => {
  const clock = new ManualClock();
  const meter = new IoMeter(clock);
  const records = new Map<VolumeId, VolumeRecord>();
  const codes: ErrorCode[] = ['io-error', 'corrupt', 'invalid-argument', 'read-only'];
  for (const [place, code] of codes.entries()) {
    const id = (place + 1) as VolumeId;
    if (place > 0) records.set(id, { id, name: `v${id}`, kind: 'volume' } as VolumeRecord);
    const io = { kind: 0, isAbandoned: () => false, isRetriedAfter: () => false } as unknown as VolumeIo;
    meter.began(io, new VolumeCounters(id));
    meter.ended(io, new ArchipelagoError(code, ''));
  }
  const catalog = new VolumeCatalog(records, new Map());
  clock.advance(299_000);
  expect(recentErrors(meter, catalog).ioErrors).toEqual([{ kind: 'volume', name: 'v2', code: 'corrupt' }]);
  clock.advance(1000);
  expect(recentErrors(meter, catalog).ioErrors).toEqual([]);
});

it('lists a device that has had one wait for ten seconds, also across the gap between two attaches', () => {
  const clock = new ManualClock();
  const records = new Map([1, 2].map((id) => [id as VolumeId, { id, name: `v${id}`, kind: 'volume' } as VolumeRecord]));
  const catalog = new VolumeCatalog(records, new Map());
  const devices = new WaitingDevices(clock);
  const sample = (isAttaching: boolean) => {
    clock.advance(2000);
    const busy = { id: 1 as VolumeId, key: `request ${clock.nowMs()}` };
    const waits = isAttaching ? [busy, { id: 2 as VolumeId, key: 'attach' }] : [busy];
    return devices.sample(waits, catalog).waitingDevices?.map(({ name }) => name);
  };
  expect([true, true, false, true, true].map(sample)).toEqual(Array(5).fill(undefined));
  expect([true, false, true].map(sample)).toEqual([['v2'], ['v2'], ['v2']]);
  expect([false, false, false].map(sample).at(-1)).toBeUndefined();
});
