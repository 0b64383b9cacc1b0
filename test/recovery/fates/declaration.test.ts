/** Registry state without a fate must not compile. `npm run check` evaluates these assertions. */
import { expectTypeOf, it } from 'vitest';
import type { FateTable } from '../../../src/recovery/fates/declaration.ts';
import type { FATES } from '../../../src/recovery/fates/table.ts';
import type { Entries } from '../../../src/registry/index.ts';

type Covers<Added> = typeof FATES extends FateTable<Entries & Added> ? true : false;
type WithTotals<Totals> = { collection: { totals: Totals } };

it('the table covers the registry, but no further kind or field', () => {
  expectTypeOf<Covers<unknown>>().toEqualTypeOf<true>();
  expectTypeOf<Covers<WithTotals<{ cycles: number }>>>().toEqualTypeOf<true>();
  expectTypeOf<Covers<WithTotals<{ added?: number }>>>().toEqualTypeOf<false>();
  expectTypeOf<Covers<{ added: { id: string } }>>().toEqualTypeOf<false>();
  expectTypeOf<Covers<{ user: { added?: string } }>>().toEqualTypeOf<false>();
  expectTypeOf<Covers<{ volume: { record: { added?: true } } }>>().toEqualTypeOf<false>();
});

it('the records in an optional list need their fields too, in each of their forms', () => {
  type Table = FateTable<{ kind: { list?: readonly ({ a: number } | { b?: number })[] | null } }>;
  type Accepts<List> = { kind: ['keep', 'ignore', 'omit', { list: List }] } extends Table ? true : false;
  expectTypeOf<Accepts<{ a: 'same'; b: 'same' }>>().toEqualTypeOf<true>();
  expectTypeOf<Accepts<{ a: 'same' }>>().toEqualTypeOf<false>();
  expectTypeOf<Accepts<'same'>>().toEqualTypeOf<false>();
  expectTypeOf<Accepts<['keep', 'ignore', 'omit']>>().toEqualTypeOf<false>();
});
