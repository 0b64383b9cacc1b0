/** The purge of an account with locked versions. */
import { expect, it } from 'vitest';
import type { AttributeChange } from '../../../src/objects/index.ts';
import { settle } from '../../objects/support.ts';
import { newAccountCluster } from './account-cluster.ts';

const VAULT = { account: 'demo', container: 'vault' };

async function newVault() {
  const cluster = await newAccountCluster();
  const { objects, admin, clock } = cluster;
  const anna = await cluster.addUser('demo:anna');
  await objects.changeContainer({ ...VAULT, headers: {}, mayCreate: true, isVersioning: true, lock: {} });
  const put = (path: string) => cluster.store(anna, { method: 'PUT', path: `demo/${path}`, body: '' });
  for (const path of ['box', 'box/a', 'vault/z']) await put(path);
  const step = (resume: boolean) => admin.request('purgeAccount', { account: 'demo', body: { resume } });
  return {
    ...cluster,
    put,
    step,
    change: (change: AttributeChange) => objects.changeAttributes({ ...VAULT, name: 'z', change }),
    retention: { mode: 'GOVERNANCE', untilMs: clock.wallMs() + 3_600_000 } as const,
    count: async () => (await objects.look({ account: 'demo', container: null, name: null })).account?.objects,
  };
}

it('removes nothing while a version is locked, and says until when', async () => {
  const { put, step, change, retention, count, finish, clock, registry } = await newVault();
  await change({ retention });
  // The locked version is an old one, and the legal hold is beyond the first page.
  await put('vault/z');
  await change({ hasLegalHold: true });
  for (let name = 0; name < 500; name++) await put(`vault/${name}`);
  await expect(finish(step(false))).rejects.toMatchObject({
    code: 'conflict',
    message:
      "account 'demo' cannot be purged, because object lock protects 2 versions in container 'vault': " +
      'the last retention ends at 2026-01-31T01:00:00.000Z, and a legal hold is on 1 version',
  });
  expect([registry.users().length, await count()]).toEqual([1, 502]);
  await change({ hasLegalHold: null });
  await expect(finish(step(false))).rejects.toThrow(/protects 1 version .*00Z$/);
  clock.advance(3_600_000);
  for (let resume = false; !(await finish(step(resume))).done; ) resume = true;
  expect(await count()).toBe(0);
});

it('deletes no object if a version is locked while the users are revoked', async () => {
  const { step, change, retention, count, finish } = await newVault();
  const purge = step(false);
  await settle();
  await change({ retention });
  await expect(finish(purge)).rejects.toThrow('object lock protects 1 version');
  expect(await count()).toBe(2);
  // A client that resumes regardless gets the same error, and not a timeout.
  await expect(finish(step(true))).rejects.toThrow('object lock protects 1 version');
  expect(await count()).toBe(1);
});
