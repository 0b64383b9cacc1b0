/**
 * Verifies that the counts of the object index agree with a recount, and that no block stays once all objects are
 * deleted. Does not verify the content of objects.
 */
import type { BlockStore } from '../../src/blocker/index.ts';
import type { IndexReport } from '../../src/objects/index.ts';
import { Violation } from './checker.ts';

const NAME = 'index-is-consistent';

export function checkConsistent({ ok, problems }: IndexReport): void {
  if (!ok) throw new Violation(NAME, problems.join('; '));
}

export async function checkNoBlocks(store: Pick<BlockStore, 'list'>): Promise<void> {
  for await (const [name] of store.list('object', () => true))
    if (name) throw new Violation(NAME, `block ${name.generation}/${name.index} stays, although no object exists`);
}
