/** The limit of the damage record. */
import { expect, it } from 'vitest';
import { type DamageCommand, DamageRecord } from '../../../src/objects/damage/record.ts';
import { MAX_DAMAGE_ENTRIES } from '../../../src/registry/health/damage.ts';
import { longOnly } from '../../support/long-only.ts';
import { generation, hashOf, RegistryHarness } from '../harness.ts';

const sha256 = hashOf('right');
const block = (index: number) => ({ generation: generation(2 ** 50), index, sha256, failedDigest: null });

longOnly(it)('gives up only healed blocks when it is full, and still announces each healing', async () => {
  const harness = new RegistryHarness();
  harness.startNode('n1');
  harness.do({ type: 'raiseLevel', level: 5 });
  const record = new DamageRecord(async (command) => harness.do<DamageCommand['type']>(command));
  record.replace([]);
  const healed: number[] = [];
  harness.registry.onChange((change) => {
    if (change.kind !== 'damage') return;
    record.update(change.entry, change.isDropped);
    if (change.entry.isHealed && !change.isDropped) healed.push(change.entry.index);
  });
  await record.add(Array.from({ length: MAX_DAMAGE_ENTRIES }, (_, index) => block(index)));
  const extra = block(MAX_DAMAGE_ENTRIES);
  await record.add([extra]);
  expect([record.isComplete, record.isDamaged(extra)]).toEqual([false, false]);
  await record.markHealed([extra, block(7), block(3)]);
  await record.keep([block(7)]);
  await record.add([extra]);
  expect(healed).toEqual([extra.index, 7, 3]);
  expect([extra, block(7), block(3)].map((each) => record.entryOf(each)?.isHealed)).toEqual([false, true, undefined]);
  expect(harness.reload().damageInUse()).toHaveLength(MAX_DAMAGE_ENTRIES - 1);
});

it('changes the stamp of the disk caches after the notices of a healing, and stores none below level 6', () => {
  const harness = new RegistryHarness();
  harness.startNode('n1');
  harness.do({ type: 'raiseLevel', level: 5 });
  harness.do({ type: 'recordHealing', blocks: [block(1)] });
  harness.refuse({ type: 'dropCaches', dropId: 77 }, 'conflict');
  harness.do({ type: 'raiseLevel', level: 6 });
  expect(harness.registry.cacheStamp).toBe('0/0');
  const changes: unknown[] = [];
  harness.registry.onChange((change) => changes.push(change.kind === 'eviction' ? change : change.kind));
  harness.do({ type: 'recordHealing', blocks: [block(1), block(2)] });
  harness.do({ type: 'dropCaches', dropId: 77 });
  expect(changes).toEqual([
    'damage',
    'damage',
    { kind: 'eviction', stamp: '0/1', isTotal: false },
    { kind: 'eviction', stamp: '0/77', isTotal: true },
  ]);
  expect(harness.reload().cacheStamp).toBe('0/77');
});
