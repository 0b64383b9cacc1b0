import { expect } from 'vitest';
import type { UserView } from '../../../src/api/admin.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { newTarget } from '../support/site.ts';

daemonTest('a suspended user is restored as suspended', async () => {
  const { target, keyFile } = newTarget('encrypted');
  const place = [target, '--key-file', keyFile!];
  const lost = await startCluster({ nodes: 1 });
  for (const account of ['active', 'suspended']) {
    await lost.json('account', 'create', account);
    await lost.json('account', 'sso', 'link', account, account, '--issuer', 'https://login.example.org');
  }
  await lost.json('account', 'suspend', 'suspended');
  const users = await lost.json<UserView[]>('account', 'sso', 'ls');
  await lost.json('backup', 'init', ...place);
  await lost.json('backup', 'create', '--all', '--to', ...place);
  await lost.killAll();

  const cluster = await startCluster({ nodes: 1 });
  await cluster.json('backup', 'restore', '--all', '--from', ...place);
  expect(users).toMatchObject([{ account: 'active' }, { suspendedAt: expect.any(String) }]);
  expect(await cluster.json('account', 'ls')).toMatchObject(users);
});
