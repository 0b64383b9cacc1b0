/** The backup of a site with a suspended user, restored by this version and by 0.5.0. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { earlierVersion } from '../../../chaos/process/released.ts';
import type { UserView } from '../../../src/api/admin.ts';
import { type StartOptions, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { newTarget } from '../support/site.ts';

daemonTest('no version restores a suspended user as an active one', async () => {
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

  async function restoreWith(options: StartOptions) {
    const cluster = await startCluster({ nodes: 1, ...options });
    await cluster.json('backup', 'restore', '--all', '--from', ...place);
    return cluster.json<UserView[]>('account', 'ls').finally(() => cluster.killAll());
  }
  expect(users).toMatchObject([{ account: 'active' }, { suspendedAt: expect.any(String) }]);
  expect(await restoreWith({})).toMatchObject(users);
  const launcher = join(await earlierVersion(5), 'bin/archipelago.js');
  expect(await restoreWith({ launcher })).toMatchObject([{ account: 'active' }]);
});
