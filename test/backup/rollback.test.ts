/** A cluster passes the ids that its backups have used, or makes no backup that would count as older than them. */
import { expect, it, vi } from 'vitest';
import { ArchivedError } from '../../src/backup/target/errors.ts';
import { ArchipelagoError } from '../../src/base/index.ts';
import type { ClusterAccess } from '../../src/cluster/cluster-access.ts';
import { type Command, INCARNATION_RANGE, LATEST_LEVEL } from '../../src/registry/index.ts';
import { skipKnownIds } from '../../src/services/backups/snapshots.ts';
import { RegistryHarness } from '../registry/harness.ts';
import { startNode } from './fake-node.ts';
import { imageOf } from './support.ts';

it.each(['read', 'stat'])('fails if the %s of a recent manifest does, unless the file is unusable', async (call) => {
  const { backUp, context } = await startNode();
  const { id } = await backUp(imageOf(1));
  const { read, list } = context.target;
  const errors: Error[] = [];
  const fail = (failing: string, key: string) =>
    failing === call && key === `manifests/${id}` && errors.length > 0 ? Promise.reject(errors.pop()) : null;
  vi.spyOn(context.target, 'read').mockImplementation((key, ...rest) => fail('read', key) ?? read(key, ...rest));
  vi.spyOn(context.target, 'list').mockImplementation(async function* (...args) {
    for await (const { key, stat } of list(...args)) yield { key, stat: () => fail('stat', key) ?? stat() };
  });
  errors.push(new ArchipelagoError('unavailable', 'no response'));
  await expect(backUp(imageOf(2))).rejects.toThrow('no response');
  const damage = (['corrupt', 'io-error'] as const).map((code) => new ArchipelagoError(code, 'bad sector'));
  for (const error of [...damage, new ArchivedError('reading')]) {
    errors.push(error);
    await backUp(imageOf(2));
    expect(errors).toEqual([]);
  }
});

it.each([INCARNATION_RANGE - 1, INCARNATION_RANGE + 7])('refuses to pass id %d, and uses up no ids', async (id) => {
  const harness = new RegistryHarness();
  const { registry } = harness;
  const propose = async (command: Command) => harness.do(command);
  await propose({ type: 'raiseLevel', level: LATEST_LEVEL });
  const cluster = { registry, propose, barrier: async () => undefined } as unknown as ClusterAccess;
  await expect(skipKnownIds(cluster, id)).rejects.toMatchObject({ code: 'conflict' });
  await skipKnownIds(cluster, 7);
  expect(registry.nextVolumeId).toBe(200_000);
});

it('backs up an unconfirmed recovery only to a target that the original has not used', async () => {
  const { backUp, routes } = await startNode();
  const unconfirmed = (clusterId: string, firstUnconfirmedId: number) => {
    routes.identity = () => ({ clusterId, firstUnconfirmedId });
  };
  unconfirmed('c', INCARNATION_RANGE);
  await backUp(imageOf(1));
  await expect(backUp(imageOf(2))).rejects.toMatchObject({ hint: expect.stringContaining('backup confirm') });
  unconfirmed('other', INCARNATION_RANGE);
  await backUp(imageOf(2));
  // The target now has a backup of this incarnation.
  unconfirmed('c', 100);
  await backUp(imageOf(3));
});
