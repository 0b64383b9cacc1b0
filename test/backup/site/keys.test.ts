/** A site restore returns named keys, except those that a later run records as revoked. */
import { expect, test, vi } from 'vitest';
import type { SiteUser } from '../../../src/backup/site/keys.ts';
import { restoreSite } from '../../../src/backup/site/restore.ts';
import { REVOKED_HASH } from '../../../src/base/index.ts';
import { siteRestoreReport } from '../../../src/gateway/cli/backup/site-report.ts';
import { hashGeneratedKey, s3KeysOf } from '../../../src/objects/index.ts';
import { keysOf, LATEST_LEVEL } from '../../../src/registry/index.ts';
import { newAccountCluster } from '../../services/accounts/account-cluster.ts';
import { newSlowCluster } from '../../services/slow-cluster.ts';
import { at, idOf, siteTarget } from './support.ts';

const s3SecretKey = 'c'.repeat(40);
const RESTRICTION = { isReadOnly: true, bucket: 'box', expiresAtMs: 5 };
const key = (name: string, secret = name) => ({
  id: idOf(1),
  name,
  keyHash: hashGeneratedKey(secret),
  createdAtMs: 1,
  ...RESTRICTION,
  s3SecretKey,
});
const user = (name: string, fields: Partial<SiteUser> = {}): SiteUser => ({
  account: 'demo',
  name,
  role: 'owner',
  keyHash: hashGeneratedKey(name),
  changedAtMs: 0,
  s3SecretKey,
  ...fields,
});

function contextOf(site: ReturnType<typeof siteTarget>, send: (name: 'restoreUsers', input: never) => unknown) {
  const request = async (name: string, input: never) =>
    name === 'whoAmI' ? { clusterId: 'c' } : send(name as 'restoreUsers', input);
  return { ...site.context, client: { request } } as never;
}

test.each([false, true])('an earlier run revives no revoked key; --with-access: %s', async (withAccess) => {
  const { api, commit, registry } = await newSlowCluster(LATEST_LEVEL);
  const account = { name: 'demo', accountId: 'a'.repeat(16) };
  const site = siteTarget();
  vi.spyOn(site.context.target, 'isEncrypted', 'get').mockReturnValue(true);
  const run = (hour: number, ...users: SiteUser[]) =>
    site.run(hour, { accounts: [account], secrets: { users, tokens: [], tokenSecret: null } });
  await run(1, user('anna'));
  await run(2, user('anna', { keys: [key('kept'), key('leaked')] }), user('carl'));
  await run(3, user('anna', { keyHash: REVOKED_HASH, keys: [key('kept'), key('leaked', 'again')] }));
  // The account has been purged.
  await run(4);
  commit({ type: 'reserveAccount', ...account, replaces: null });
  const result = await restoreSite({ all: true, run: idOf(2), withAccess }, contextOf(site, api));
  expect(result.keys).toEqual([
    { user: 'demo:anna', unconfirmed: ['kept'], revoked: ['default', 'leaked'] },
    { user: 'demo:carl', unconfirmed: [], revoked: ['default'] },
  ]);
  const anna = registry.user('demo', 'anna')!;
  expect(keysOf(anna)).toMatchObject([{ name: 'kept', ...RESTRICTION }]);
  expect(s3KeysOf(registry.s3Secret!, anna, anna.keys![0]).secretKey).toBe(s3SecretKey);
  expect(siteRestoreReport(result, undefined)).toMatch(/demo:anna +kept +default, leaked/);
});

test('an earlier run revives neither a revoked API token nor a rotated token secret', async () => {
  const { api, commit, registry } = await newSlowCluster(LATEST_LEVEL);
  const account = { name: 'demo', accountId: 'a'.repeat(16) };
  const site = siteTarget();
  vi.spyOn(site.context.target, 'isEncrypted', 'get').mockReturnValue(true);
  const fields = { role: 'admin', secretHash: 'f'.repeat(64), createdAtMs: 0, expiresAtMs: null } as const;
  const run = (hour: number, ...names: string[]) => {
    const tokens = names.map((name) => ({ ...fields, name, tokenId: name.repeat(16) }));
    const secrets = { users: [user('anna')], tokens, tokenSecret: String(hour).repeat(64) };
    return site.run(hour, { accounts: [account], secrets });
  };
  await run(1, 'a', 'b');
  await run(2, 'b');
  commit({ type: 'reserveAccount', ...account, replaces: null });
  const request = { all: true, run: idOf(1), withAccess: true };
  await restoreSite(request, contextOf(site, api));
  // The backed-up cluster itself lacks both.
  expect(registry.tokens()).toEqual([]);
  const { settings } = await restoreSite({ ...request, withRevokedAccess: true }, contextOf(site, api));
  expect(settings.at(-1)).toMatchObject({ name: 'b', problem: expect.stringContaining('may have been revoked') });
  expect(registry.tokens().map(({ name }) => name)).toEqual(['b']);
  expect(registry.tokenSecret).not.toBe('1'.repeat(64));
});

test.each([
  ['the object index', 3, []],
  ['the object index', 1, ['default', 'spare']],
  ['a later run', 3, []],
  ['a later run', 1, ['default', 'spare']],
])('if %s records a reset at hour %d, a removed member of hour 2 returns with %j', async (record, hour, keys) => {
  const { admin, addUser, registry, objects, clock } = await newAccountCluster();
  await addUser('demo:anna');
  const accounts = [{ name: 'demo', accountId: 'a'.repeat(16) }];
  const site = siteTarget();
  vi.spyOn(site.context.target, 'isEncrypted', 'get').mockReturnValue(true);
  const users = [user('carl', { role: 'member', keys: [key('spare')] }), user('root', { role: 'operator' })];
  await site.run(2, { accounts, secrets: { users, tokens: [], tokenSecret: null } });
  vi.spyOn(clock, 'wallMs').mockReturnValue(Date.parse(at(hour)));
  const resets = [{ account: 'demo', at: at(hour) }];
  if (record === 'a later run') await site.run(4, { accounts, objects: { at: at(4), parts: [], accounts, resets } });
  else await objects.markAccessReset({ account: 'demo' });
  const context = contextOf(site, (name, input) => admin.request(name, input));
  const request = { account: 'demo', reuse: ['demo'], run: idOf(2), withAccess: true, withRevokedAccess: true };
  const result = await restoreSite(request, context);
  const stored = users.map(({ name }) => keysOf(registry.user('demo', name)!).map((each) => each.name));
  expect(stored).toEqual([keys, ['default']]);
  expect(result.keys!.map(({ unconfirmed }) => unconfirmed)).toEqual(stored);
});

test.each([[[]], [['demo']]])(
  'a member whom the live account lacks returns without keys; --reuse %j',
  async (reuse) => {
    const { admin, addUser, registry } = await newAccountCluster();
    await addUser('demo:anna');
    const anna = registry.user('demo', 'anna');
    const body = { accounts: [{ name: 'demo', accountId: 'a'.repeat(16), reuse: true }], dryRun: false };
    await admin.request('restoreAccounts', { body });
    const site = siteTarget();
    vi.spyOn(site.context.target, 'isEncrypted', 'get').mockReturnValue(true);
    const users = [user('anna'), user('carl', { role: 'member', keys: [key('spare')] })];
    // A recovery drops the id of an account.
    const account = { ...registry.account('demo')!, ...(reuse.length > 0 && { accountId: 'b'.repeat(16) }) };
    await site.run(2, { accounts: [account], secrets: { users, tokens: [], tokenSecret: null } });
    const context = contextOf(site, (name, input) => admin.request(name, input));
    const { keys } = await restoreSite({ account: 'demo', withAccess: true, reuse }, context);
    expect(keys).toEqual([{ user: 'demo:carl', unconfirmed: [], revoked: ['default', 'spare'] }]);
    expect([keysOf(registry.user('demo', 'carl')!), registry.user('demo', 'anna')]).toEqual([[], anna]);
  },
);

test('an unreadable later catalog stops the restore before any change, unless that is accepted', async () => {
  const { api, commit, registry } = await newSlowCluster(LATEST_LEVEL);
  const account = { name: 'demo', accountId: 'a'.repeat(16) };
  const site = siteTarget();
  vi.spyOn(site.context.target, 'isEncrypted', 'get').mockReturnValue(true);
  const catalogOf = (...keys: string[]) => {
    const users = [user('anna', { keys: keys.map((name) => key(name)) })];
    return { accounts: [account], secrets: { users, tokens: [], tokenSecret: null } };
  };
  await site.run(1, catalogOf('kept', 'leaked'));
  site.damage(await site.run(2, catalogOf('kept')));
  commit({ type: 'reserveAccount', ...account, replaces: null });
  const request = { all: true, run: idOf(1) };
  await expect(restoreSite(request, contextOf(site, api))).rejects.toMatchObject({
    code: 'corrupt',
    message: expect.stringContaining(`the later run ${idOf(2)}`),
    hint: expect.stringContaining('--i-accept-loss'),
  });
  expect([registry.siteRestore, registry.users()]).toEqual([null, []]);
  // The first catalog of that run is intact.
  const { keys, warnings } = await restoreSite({ ...request, acceptLoss: true }, contextOf(site, api));
  expect([keys![0]!.revoked, warnings]).toEqual([['leaked'], [expect.stringContaining(idOf(2))]]);
});
