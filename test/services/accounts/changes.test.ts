import { expect, it } from 'vitest';
import { newAccountCluster } from './account-cluster.ts';

it('logs the changes of an account', async () => {
  const { admin, addUser, registry, finish, calls } = await newAccountCluster();
  const changes: string[] = [];
  registry.onCommand(({ command }) => void (command.type === 'noteAccountChange' && changes.push(command.change)));
  const setQuota = (account: string) => admin.request('setQuota', { account, body: { bytes: 5 } });
  await addUser('demo:anna');
  await setQuota('demo');
  await finish(admin.request('purgeAccount', { account: 'demo', body: { resume: false } }));
  expect(changes).toEqual(['quotaChanged', 'purged']);
  await addUser('other:bob');
  calls.fail('noteAccountChange', 'unavailable');
  expect(await setQuota('other')).toMatchObject({ quotaBytes: 5 });
});
