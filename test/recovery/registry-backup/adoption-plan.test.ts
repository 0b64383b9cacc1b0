/** The classification of volumes that are missing from a registry, or were removed after it was saved. */
import { expect, it } from 'vitest';
import type { VolumeId } from '../../../src/base/index.ts';
import { planAdoption } from '../../../src/recovery/registry-backup/adoption-plan.ts';
import type { Registry } from '../../../src/registry/index.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { INCARNATION_RANGE } from '../../../src/registry/recovery/recovery.ts';
import { epoch, id, RegistryHarness } from '../../registry/harness.ts';

/** Returns a registry with volumes 1 to `count`. */
function cluster(count: number, incarnation = 0): RegistryHarness {
  const harness = new RegistryHarness();
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  for (let number = 1; number <= count; number++) harness.create(`v${number}`);
  if (incarnation > 0) harness.do({ type: 'recover', incarnation });
  return harness;
}

function planned(here: RegistryHarness, backups: readonly RegistryHarness[], logs: readonly number[]) {
  const registries: Registry[] = backups.map(({ registry }) => registry);
  const { backedUp, doubtful, unknown } = planAdoption(here.registry, registries, logs as VolumeId[]);
  return { backedUp: backedUp.map((record) => record.id), doubtful: doubtful.map((record) => record.id), unknown };
}

it('adopts the backup’s volumes, doubts removed ones, and finds newer ones by their logs', () => {
  const lost = cluster(5);
  lost.do({ type: 'remove', id: id(2), epoch: epoch(0) });
  lost.do({ type: 'remove', id: id(4), epoch: epoch(0) });
  const here = cluster(3, 1);
  const { id: fresh } = here.create('new');
  // Volume 4 was removed, and volume 6 was created after the backup.
  expect(planned(here, [lost], [1, 2, 4, 5, 6, fresh])).toEqual({ backedUp: [1, 3, 5], doubtful: [2], unknown: [6] });
});

it('keeps volumes that only this registry has if it is newer than the backup', () => {
  expect(planned(cluster(4, 1), [cluster(3)], [1, 4])).toEqual({ backedUp: [1, 2, 3], doubtful: [], unknown: [] });
});

it('uses the backup of each incarnation that was lost before its adoption, and no older one', () => {
  const [first, second] = [cluster(9), cluster(2, 1)];
  second.create('of-1');
  expect(planned(cluster(1, 2), [second, first], [1, 9, 10, INCARNATION_RANGE, INCARNATION_RANGE + 1])).toEqual({
    backedUp: [1, 2, 3, 4, 5, 6, 7, 8, 9, INCARNATION_RANGE],
    doubtful: [],
    unknown: [10, INCARNATION_RANGE + 1],
  });
  second.do({ type: 'endAdoption' });
  expect(planned(cluster(1, 2), [second, first], [1, 9, 10, INCARNATION_RANGE, INCARNATION_RANGE + 1])).toEqual({
    backedUp: [1, 2, INCARNATION_RANGE],
    doubtful: [],
    unknown: [INCARNATION_RANGE + 1],
  });
});

it('finds all volumes by their logs if there is no backup', () => {
  expect(planned(cluster(1, 1), [], [1, 2, 3])).toEqual({ backedUp: [], doubtful: [], unknown: [2, 3] });
});

it('does not mistake the old or new log of a reverted volume for another volume', () => {
  const harness = cluster(1);
  harness.startNode('a');
  harness.acquire(id(1), 'a');
  const { id: snapshotId } = harness.snapshot(id(1), 's');
  harness.release(id(1));
  const { reverted } = harness.do({ type: 'revert', id: id(1), epoch: epoch(1), snapshotId });
  harness.do({ type: 'recover', incarnation: 1 });
  expect(planned(harness, [], [1, reverted!.logId, 9])).toEqual({ backedUp: [], doubtful: [], unknown: [9] });
});
