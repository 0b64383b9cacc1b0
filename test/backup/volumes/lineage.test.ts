/** The order of a restore, for any ancestry that a target may claim. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { arrangeBranches, itemsOf } from '../../../src/backup/volumes/lineage.ts';
import { isPending, type PlannedItem } from '../../../src/backup/volumes/plan.ts';

const id = fc.nat(12).map(String);
const description = fc.record({ id, kind: fc.constantFrom('volume', 'snapshot'), ancestorIds: fc.array(id) });
const item = fc
  .record({ description, isSelected: fc.boolean(), state: fc.constantFrom('planned', 'present', 'conflict') })
  .map(
    ({ state, ...rest }) => ({ ...rest, result: { state }, localId: state === 'present' ? '1' : null }) as PlannedItem,
  );

it('restores each pending item exactly once, despite cycles, repeated ids and wrong kinds', () => {
  const property = fc.property(fc.array(item), (items) => {
    const restored = arrangeBranches(items).flatMap((root) => [...itemsOf(root)]);
    const placesOf = (some: PlannedItem[]) => some.map((each) => items.indexOf(each)).sort();
    expect(placesOf(restored)).toEqual(placesOf(items.filter(isPending)));
  });
  fc.assert(property, { seed: 1, numRuns: 1000 });
});
