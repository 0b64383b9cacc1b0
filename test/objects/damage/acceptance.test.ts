import { expect, it } from 'vitest';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { hashRestoredBlock } from '../../../src/objects/damage/acceptance.ts';
import { StoreFixture } from '../scrub/store.ts';

it('records no hash for a large block, which a healer would truncate', async () => {
  const fixture = await StoreFixture.create();
  const { block } = await fixture.snapshot('large', 4 * BLOCK_BYTES, 2 * BLOCK_BYTES, {
    0: 'x'.repeat(BLOCK_BYTES),
    1: 'x'.repeat(BLOCK_BYTES + 1),
  });
  const hashOf = (index: number) => hashRestoredBlock(fixture.store, { block: block(index), volumes: [] });
  expect([await hashOf(0), await hashOf(1)]).toEqual([expect.any(String), null]);
});
