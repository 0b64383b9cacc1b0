/** A schedule must neither fill nor prune whatever else a node finds at the location of its target. */
import { expect, it } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import type { TargetCall } from '../../../src/services/backups/methods.ts';
import { checkTarget, explainFailure } from '../../../src/services/backups/target-checks.ts';

it('accepts only the target with which the schedule was created', async () => {
  const [own, other] = [new MemoryFiles().connect(), new MemoryFiles().connect()];
  const reference = { location: 's3://bucket', id: await own.identity.initialize() };
  await checkTarget(own, reference);
  await expect(checkTarget(other, reference)).rejects.toMatchObject({ code: 'not-found' });
  await other.identity.initialize();
  await expect(checkTarget(other, reference)).rejects.toMatchObject({ code: 'conflict' });
});

it("advises a recursive chown for another user's directory, but not for a read-only one", () => {
  const call = { node: { name: 'n1' }, target: { location: '/mnt/my backups' } } as TargetCall;
  const denied = new ArchipelagoError('forbidden', 'permission denied');
  expect(explainFailure(denied, call).hint).toContain(`chown -R ${process.getuid!()} '/mnt/my backups'`);
  const readOnly = Object.assign(new Error('read-only file system'), { code: 'EROFS', errno: -30, syscall: 'mkdir' });
  expect(explainFailure(readOnly, call).hint).toMatch(/^mount the directory read-write/);
});
