/** A pool that is gone may return under its name, so a scrub must not record its blocks as damaged. */
import { expect, it } from 'vitest';
import { ArchipelagoError, type Generation } from '../../../src/base/index.ts';
import { storeCall } from '../../../src/blocker/index.ts';
import { MemoryContent, openMemoryStore } from '../../../src/blocker/memory.ts';
import { isDamageError } from '../../../src/objects/damage/healer.ts';

it('a read in a lost pool is no damage, but a missing block is', async () => {
  const content = new MemoryContent();
  const store = openMemoryStore({ hasClasses: true, content });
  const errorOf = (index: number) =>
    storeCall((waiter) => store.immutableObject(1 as Generation, index).read(0, new Uint8Array(1), waiter)).catch(
      (error: unknown) => error,
    );
  await store.classes!.add({ name: 'cold', pool: 'slow' });
  await store.writeBlock(1 as Generation, 0, Uint8Array.of(1), 'cold');
  expect(isDamageError(await errorOf(1))).toBe(true);

  content.pool('slow').isLost = true;
  const cause = await errorOf(0);
  expect(cause).toMatchObject({ code: 'io-error' });
  expect([cause, new ArchipelagoError('io-error', 'reading an object', { cause })].filter(isDamageError)).toEqual([]);
});
