/** I/O limits in an adoption after a recovery. */
import { expect, it } from 'vitest';
import { adoptedRecord } from '../../../src/recovery/fates/adopted-record.ts';
import { SETTING_MERGES } from '../../../src/recovery/fates/merge-rules.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { RegistryHarness } from '../../registry/harness.ts';

/** Returns a registry whose only volume has this IOPS limit. */
function limitedTo(iops: number) {
  const harness = new RegistryHarness();
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  harness.do({ type: 'limit', id: harness.create('v').id, iops, bandwidth: null, burstSeconds: null });
  return harness.registry;
}

it.each([
  ['sets a newer limit', 0, 5, 0, [5]],
  ['removes a limit', 5, 0, 5, [0]],
  ['keeps a limit that was set since the recovery', 0, 5, 7, []],
  ['leaves an equal limit alone', 5, 5, 5, []],
])('%s', (_, base, newer, current, expected) => {
  const { commands } = SETTING_MERGES['volume.record.limits'];
  const changes = commands({ base: limitedTo(base), newer: limitedTo(newer), current: limitedTo(current) });
  expect(changes.map(({ iops }) => iops)).toEqual(expected);
});

it('an adopted volume keeps its limits', () => {
  expect(adoptedRecord(limitedTo(5).byName('v')!).limits?.iops).toBe(5);
});
