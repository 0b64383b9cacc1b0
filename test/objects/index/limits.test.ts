/** Names and usage at the limits of the object index. */
import { expect, it } from 'vitest';
import { send } from '../../gateway/swift/client.ts';
import { newWorld, signedIn, users } from '../../gateway/swift/world.ts';
import { CONTAINER, OwnerCluster } from '../owner-cluster.ts';
import { TestClock } from '../support.ts';

it.each([false, true])('the usage of an account stays exact, with versioning: %s', async (isVersioning) => {
  const cluster = new OwnerCluster();
  const [node, { registry }] = [cluster.start('a'), cluster];
  const { id } = registry.create(2 ** 52, 4 << 20);
  registry.acquire(id);
  const snapshotId = registry.snapshot(id, registry.reserve(id), null);
  const copy = async (name: string) => node.owner.handle('copySnapshot', { ...(await node.upload(name)), snapshotId });
  await node.owner.handle('changeContainer', { ...CONTAINER, headers: {}, mayCreate: true, isVersioning });
  await copy('a');
  expect(await copy('b')).toEqual({ refused: 'over-quota' });
  expect('refused' in (await copy('a'))).toBe(isVersioning);
  await node.put('small');
  expect((await node.owner.handle('accountUsage', { after: '' })).accounts).toMatchObject([{ usedBytes: 2 ** 52 + 5 }]);
});

it('a superuser cannot create an account with an overlong name, but can use an existing one', async () => {
  const { swift, objects } = newWorld(new TestClock());
  const token = { 'x-auth-token': (await signedIn())['anna']! };
  users.splice(0, 1, { ...users[0]!, role: 'operator' });
  const create = async (length: number) =>
    (await send(swift, { method: 'PUT', path: `${'a'.repeat(length)}/box` }, token)).status;
  await objects.changeAccount({ account: 'a'.repeat(300), headers: {} });
  expect(await Promise.all([256, 257, 300, 5000].map(create))).toEqual([201, 400, 201, 400]);
});
