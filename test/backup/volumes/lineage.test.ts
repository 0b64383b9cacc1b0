/** The order of a restore, for any ancestry that a target may claim. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { arrangeBranches, type Branch, itemsOf } from '../../../src/backup/volumes/lineage.ts';
import { isPending, type PlannedItem } from '../../../src/backup/volumes/plan.ts';

const id = fc.nat(12).map(String);
const description = fc.record({
  id,
  kind: fc.constantFrom('volume', 'snapshot'),
  ancestorIds: fc.array(id),
  lineage: fc.option(
    fc.array(
      fc.oneof(
        id,
        id.map((each) => `there-${each}`),
      ),
    ),
    { nil: undefined },
  ),
});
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

const planned = (id: number, kind: string, ancestorIds: number[], lineage?: string) =>
  ({
    description: { id: String(id), kind, ancestorIds: ancestorIds.map(String), lineage: lineage?.split(' ') },
    ...{ isSelected: true, result: { state: 'planned' }, localId: null },
  }) as PlannedItem;

/** Each branch is its steps in brackets, and then its volume. */
const draw = ({ steps, volume }: Branch): string =>
  steps
    .map(({ snapshot, clones }) => `[${[snapshot?.description.id ?? '-', ...clones.map(draw)].join(' ')}]`)
    .join('') + (volume?.description.id ?? '-');

it('puts promoted clones below their former origin, even if that was promoted last', () => {
  const clones = [103, 106].map((id) => planned(id, 'volume', [id - 1, id - 2], `there-${id - 99} there-3 there-2`));
  expect(arrangeBranches(clones, 'here').map(draw)).toEqual(['[- 103 106]-']);
  const origin = planned(109, 'volume', [108, 107], 'there-2');
  expect(arrangeBranches([...clones, origin], 'here').map(draw)).toEqual(['[- 103 106]109']);
});

it('leaves each snapshot with its own volume after a failback', () => {
  const items = [
    planned(5, 'volume', []),
    planned(6, 'snapshot', [5]),
    planned(204, 'snapshot', [203, 202, 201], '204 here-5'),
  ];
  expect(arrangeBranches(items, 'here').map(draw)).toEqual(['[6]5', '[204]-']);
});
