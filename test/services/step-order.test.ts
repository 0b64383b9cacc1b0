/** An interrupted command must leave the state from which its repetition is safe. */
import { expect, it, vi } from 'vitest';
import { USERS_LOST_LABEL } from '../../src/base/index.ts';
import { encodeCommand } from '../../src/registry/codec.ts';
import type { Command } from '../../src/registry/index.ts';
import { definition, NOON } from '../registry/harness.ts';
import { newAccountCluster } from './accounts/account-cluster.ts';

async function start() {
  const cluster = await newAccountCluster();
  return { ...cluster, commit: (command: Command) => cluster.raft.propose(encodeCommand(command)) };
}

it('a site restore stays unconfirmed until its schedules are resumed', async () => {
  const { admin, calls, commit, registry } = await start();
  const schedule = definition('nightly', { paused: true });
  await commit({
    type: 'beginSiteRestore',
    startedAt: NOON,
    clusterId: 'c'.repeat(32),
    scheduleIds: [schedule.scheduleId],
  });
  await commit({ type: 'createSchedule', schedule });
  // Without an object index, there are no buckets to resume.
  vi.spyOn(registry, 'table').mockReturnValue(null);
  const before = registry.siteRestore;
  calls.fail('resumeSchedule');
  await expect(admin.request('confirmSiteRestore', { body: { acceptLoss: true } } as never)).rejects.toMatchObject({
    code: 'io-error',
  });
  expect(registry.siteRestore).toEqual(before);
});

it('a user stays until the mark of lost users is cleared, which would give the account to any new user', async () => {
  const { addUser, admin, calls, commit, registry } = await start();
  await addUser('demo:anna');
  await commit({ type: 'label', id: registry.table()!.id, labels: { [USERS_LOST_LABEL]: NOON } });
  calls.fail('label');
  await expect(admin.request('removeUser', { account: 'demo', user: 'anna' })).rejects.toMatchObject({
    code: 'io-error',
  });
  expect(registry.user('demo', 'anna')).not.toBeNull();
});
