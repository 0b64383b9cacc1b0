/** I/O limits in an adoption after a recovery. */
import { expect, it } from 'vitest';
import { Cluster } from '../../../chaos/sim/ownership/cluster.ts';
import { adoptedRecord } from '../../../src/recovery/fates/adopted-record.ts';
import { SETTING_MERGES } from '../../../src/recovery/fates/merge-rules.ts';

/** Returns a registry whose only volume has this IOPS limit. */
function limitedTo(iops: number) {
  const cluster = new Cluster(['a']);
  const { id } = cluster.create('v', 1);
  cluster.apply({ type: 'limit', id, iops, bandwidth: null, burstSeconds: null });
  return cluster.registry;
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

it('an adopted volume keeps its limits, unless an older version must be able to read the record', () => {
  const record = limitedTo(5).byName('v')!;
  expect([3, 4].map((level) => adoptedRecord(record, level).limits?.iops)).toEqual([undefined, 5]);
});
