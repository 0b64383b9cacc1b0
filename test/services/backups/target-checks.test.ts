/** A schedule must neither fill nor prune whatever else a node finds at the location of its target. */
import { expect, it } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import { checkTarget } from '../../../src/services/backups/target-checks.ts';

it('accepts only the target with which the schedule was created', async () => {
  const [own, other] = [new MemoryFiles().connect(), new MemoryFiles().connect()];
  const reference = { location: 's3://bucket', id: await own.identity.initialize() };
  await checkTarget(own, reference);
  await expect(checkTarget(other, reference)).rejects.toMatchObject({ code: 'not-found' });
  await other.identity.initialize();
  await expect(checkTarget(other, reference)).rejects.toMatchObject({ code: 'conflict' });
});
