/** The responses of the control process to its object gateway. */
import { expect, it } from 'vitest';
import { ACCOUNT_LABEL, silentLog } from '../../../src/base/index.ts';
import type { NodeConfig } from '../../../src/daemon/config.ts';
import { doubtLabel } from '../../../src/registry/index.ts';
import { ObjectChild } from '../../../src/services/object-gateway/child.ts';
import { MIB } from '../../registry/harness.ts';
import { newAccountCluster } from '../accounts/account-cluster.ts';

it('serves no doubtful snapshot as an object until it is accepted, and hides it from other accounts', async () => {
  const { admin, registry, clock, snapshot } = await newAccountCluster();
  const child = new ObjectChild({
    config: {} as NodeConfig,
    registry,
    barrier: async () => undefined,
    clock,
    log: silentLog,
  });
  const lookUp = (account: string | null) => child['handlers'].snapshot({ account, name: 'monday' });
  await admin.request('createVolume', { body: { name: 'disk', size: 8 * MIB } });
  await snapshot('disk', 'monday');
  await admin.request('labelVolume', {
    name: 'monday',
    body: { [ACCOUNT_LABEL]: 'demo', ...doubtLabel('a page is missing') },
  });
  for (const account of ['demo', null])
    await expect(lookUp(account)).rejects.toMatchObject({
      code: 'conflict',
      message: expect.stringContaining('a page is missing'),
    });
  expect(await lookUp('other')).toBeNull();
  await admin.request('acceptVolume', { name: 'monday', body: { acceptLoss: false } });
  expect(await lookUp('demo')).toMatchObject({ name: 'monday' });
});

it('returns the token signing secret only when it has caught up with a rotation', async () => {
  const [leader, follower] = [await newAccountCluster(), await newAccountCluster()];
  await leader.addUser('demo:anna');
  const { registry, clock } = follower;
  const catchUp = async () => registry.load(leader.registry.entries());
  await catchUp();
  await leader.finish(leader.admin.request('rotateSecret'));
  expect(registry.tokenSecret).not.toBe(leader.registry.tokenSecret);
  const child = new ObjectChild({ config: {} as NodeConfig, registry, barrier: catchUp, clock, log: silentLog });
  expect(await child['handlers'].tokenSecret({})).toBe(leader.registry.tokenSecret);
});
