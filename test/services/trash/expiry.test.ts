/** Expiry from the trash, with a wall clock that jumps. */

import { expect, it, vi } from 'vitest';
import { Host } from '../../../chaos/sim/host.ts';
import { Time } from '../../../chaos/sim/model/cluster/time.ts';
import { startWorkers } from '../../../chaos/sim/workers.ts';
import { ArchipelagoError, silentLog } from '../../../src/base/index.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { PURGED_AT_ONCE, TrashExpiry } from '../../../src/services/trash/expiry.ts';
import { NOON, RegistryHarness } from '../../registry/harness.ts';

const YEAR_MS = 365 * 86_400_000;

function setUp() {
  const harness = new RegistryHarness();
  const { registry } = harness;
  harness.startNode('a');
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const time = new Time();
  const host = new Host('a', time.scheduler, 1, () => undefined).clock;
  const offsets = { wallMs: Date.parse(NOON), nowMs: 0 };
  const clock = { ...host, wallMs: () => host.nowMs() + offsets.wallMs, nowMs: () => host.nowMs() + offsets.nowMs };
  const worker = new TrashExpiry({ registry, clock, log: silentLog, propose: async (command) => harness.do(command) });
  const workers = startWorkers({ registry, clock }, worker);
  workers.leaderChanged(true);
  const remove = (name: string, seconds: number) => {
    const { id, epoch } = harness.create(name);
    const removedAt = new Date(clock.wallMs()).toISOString();
    harness.do({ type: 'trash', id, epoch, isDrained: false, removedAt, retentionMs: seconds * 1000, blocks: 0 });
  };
  const namesAfter = async (seconds: number) => {
    await time.pass(seconds * 1000);
    return registry.trashed.records().map(({ trashed }) => trashed.name);
  };
  return { harness, workers, offsets, remove, namesAfter };
}

it('purges each entry after its own retention, whatever the retention has become', async () => {
  const { harness, remove, namesAfter } = setUp();
  remove('long', 300);
  await namesAfter(50);
  remove('short', 5);
  harness.do({ type: 'setTrashRetention', retentionMs: 1000 });
  expect(await namesAfter(4)).toEqual(['long', 'short']);
  expect(await namesAfter(2)).toEqual(['long']);
  expect(await namesAfter(243)).toEqual(['long']);
  expect(await namesAfter(2)).toEqual([]);
});

it.each([YEAR_MS, -YEAR_MS])('a clock jump of %i ms moves the expiry by at most a minute', async (jumpMs) => {
  const { offsets, remove, namesAfter } = setUp();
  remove('disk', 300);
  offsets.wallMs += jumpMs;
  expect(await namesAfter(299)).toEqual(['disk']);
  expect(await namesAfter(62)).toEqual([]);
});

it('a pause of the leader does not count for an entry from after the pause', async () => {
  const { offsets, remove, namesAfter } = setUp();
  remove('before', 600);
  offsets.nowMs += YEAR_MS;
  offsets.wallMs += YEAR_MS;
  remove('after', 300);
  expect(await namesAfter(299)).toContain('after');
});

it('the time under earlier leaders counts, and the time without a leader does not', async () => {
  const { workers, remove, namesAfter } = setUp();
  remove('disk', 300);
  await namesAfter(241);
  workers.leaderChanged(false);
  await namesAfter(1000);
  workers.leaderChanged(true);
  expect(await namesAfter(55)).toEqual(['disk']);
  expect(await namesAfter(6)).toEqual([]);
});

it('entries from before a recovery never expire, and later ones do', async () => {
  const { harness, remove, namesAfter } = setUp();
  remove('disk', 300);
  await namesAfter(250);
  harness.do({ type: 'recover', incarnation: 1 });
  await namesAfter(1000);
  harness.do({ type: 'endAdoption' });
  const { clockMs } = harness.registry.trash();
  expect(await namesAfter(1000)).toEqual(['disk']);
  expect(harness.registry.trash().clockMs).toBe(clockMs);
  remove('later', 300);
  expect(await namesAfter(1000)).toEqual(['disk']);
});

it('an entry from the end of a step gets its whole retention', async () => {
  const { remove, namesAfter } = setUp();
  remove('first', 600);
  await namesAfter(59);
  remove('disk', 100);
  expect(await namesAfter(99)).toContain('disk');
  expect(await namesAfter(2)).not.toContain('disk');
});

it('a deposed leader purges nothing, not even with its pending check', async () => {
  const { workers, remove, namesAfter } = setUp();
  remove('disk', 1);
  workers.leaderChanged(false);
  expect(await namesAfter(5)).toEqual(['disk']);
});

it('purges in batches, and repeats one that has failed', async () => {
  const { harness, remove, namesAfter } = setUp();
  for (let number = 0; number <= PURGED_AT_ONCE; number++) remove(`disk${number}`, 1);
  vi.spyOn(harness, 'do').mockImplementationOnce(() => {
    throw new ArchipelagoError('unavailable', 'no quorum');
  });
  expect(await namesAfter(2.5)).toHaveLength(1);
  expect(await namesAfter(1)).toEqual([]);
});
