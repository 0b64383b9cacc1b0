import { expect, it } from 'vitest';
import { newAccountCluster } from './account-cluster.ts';

it.each([
  [5, []],
  [6, ['quotaChanged', 'purged']],
])('logs the changes of an account at level %i as %j', async (level, expected) => {
  const { admin, addUser, registry, finish, calls } = await newAccountCluster(level);
  const changes: string[] = [];
  registry.onCommand(({ command }) => void (command.type === 'noteAccountChange' && changes.push(command.change)));
  const setQuota = (account: string) => admin.request('setQuota', { account, body: { bytes: 5 } });
  await addUser('demo:anna');
  await setQuota('demo');
  await finish(admin.request('purgeAccount', { account: 'demo', body: { resume: false } }));
  expect(changes).toEqual(expected);
  await addUser('other:bob');
  calls.fail('noteAccountChange', 'unavailable');
  expect(await setQuota('other')).toMatchObject({ quotaBytes: 5 });
});
