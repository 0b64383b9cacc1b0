/** A restore with access keeps each revocation that the live index or a later backup records. */
import { describe, expect, it } from 'vitest';
import { parseGrants } from '../../../src/objects/index.ts';
import { parsePolicy } from '../../../src/objects/policy/parse.ts';
import { formatGrants } from '../../../src/objects/sharing/grants.ts';
import { keyOf, type Site, twoSites } from './site.ts';

const BOX = { account: 'anna', container: 'box' };
const share = (site: Site, name: string, grants: string) =>
  site.call('changeSharing', { ...BOX, name, conditions: {}, grants: parseGrants(grants), allowsExposure: true });
const publish = (site: Site, name: string, link: string) =>
  site.call('changeSharing', { ...BOX, name, conditions: {}, link });
const statement = (Effect: string, ...AWS: string[]) => ({
  Effect,
  Principal: { AWS },
  Action: ['s3:GetObject'],
  Resource: ['arn:aws:s3:::box/*'],
});
const setPolicy = (site: Site, ...Statement: object[]) =>
  site.call('changeConfiguration', {
    ...BOX,
    kind: 'policy',
    text: Statement[0] ? JSON.stringify({ Statement }) : null,
  });
const textOf = async (site: Site) => JSON.stringify(await site.dump());

async function grantsAt(site: Site, name: string): Promise<string> {
  const { sharing } = await site.call('lookShared', { ...keyOf(`anna/box/${name}`), reader: null });
  return formatGrants(sharing?.share?.grants ?? []);
}

async function sitesWithFile() {
  const sites = await twoSites();
  await sites.site.put('anna/box/dir/file');
  return sites;
}

it('a write share whose folder has lost its marker returns, and still ends with its last file', async () => {
  const { site, fresh } = await sitesWithFile();
  await site.put('anna/box/dir/');
  await share(site, 'dir', 'write=bert');
  await site.delete('anna/box/dir/');
  await fresh.restore(await site.backUp());
  expect(await grantsAt(fresh, 'dir/file')).toBe('write=bert');
  await fresh.delete('anna/box/dir/file');
  expect(await grantsAt(fresh, 'dir/file')).toBe('');
});

async function deleteBox(site: Site): Promise<void> {
  await site.delete('anna/box/dir/file');
  expect(await site.call('removeContainer', BOX)).toBeNull();
}

/** Gives access, or revokes it with the empty value. */
type Setter = (site: Site, value: string) => Promise<unknown>;
const onBucket =
  (name: string): Setter =>
  (site, value) =>
    site.createBucket('anna/box', { headers: { [name]: value } });
const onAccount =
  (name: string): Setter =>
  (site, value) =>
    site.call('changeAccount', { account: 'anna', headers: { [name]: value }, revokes: true });

describe.each<[string, string, Setter]>([
  ['link', 'hush', (site, value) => publish(site, 'dir/file', value)],
  ['folder link', 'hush.folder', (site, value) => publish(site, 'dir', value)],
  ['share', 'bert', (site, value) => share(site, 'dir/file', value && `read=${value}`)],
  ['folder share', 'bert', (site, value) => share(site, 'dir', value && `read=${value}`)],
  ['group', 'bert', onAccount('x-account-group-team')],
  ['account URL key', 'hush', onAccount('x-account-meta-temp-url-key')],
  ['bucket URL key', 'hush', onBucket('x-container-meta-temp-url-key-2')],
  ['ACL', 'bert', onBucket('x-container-write')],
  ['canned ACL', 'public-read', onBucket('x-container-canned-acl')],
  ['policy', 'bert', (site, value) => (value ? setPolicy(site, statement('Allow', value)) : setPolicy(site))],
  [
    'object ACL',
    'isPublic',
    (site, value) =>
      site.call('changeAttributes', { ...BOX, name: 'dir/file', change: { isPublic: value ? true : null } }),
  ],
])('a revoked %s', (_, value, set) => {
  async function revoked() {
    const { site, fresh } = await sitesWithFile();
    await set(site, value);
    const backup = await site.backUp();
    await set(site, '');
    return { site, fresh, backup };
  }

  it('returns neither to the live bucket nor to a copy', async () => {
    const { site, backup } = await revoked();
    const { changed } = await site.restore(backup);
    await site.restore(backup, { bucket: { name: 'box', newName: 'copy' } });
    expect(await textOf(site)).not.toContain(value);
    expect(changed.first).toMatchObject([{ problem: expect.stringContaining('revoked after the backup') }]);
  });

  it('returns on request, and is listed', async () => {
    const { site, backup } = await revoked();
    const { unconfirmedLinks, unconfirmedGrants } = await site.restore(backup, { withRevokedAccess: true });
    expect(await textOf(site)).toContain(value);
    expect(unconfirmedLinks!.count + unconfirmedGrants!.count).toBe(1);
  });

  it('does not return with its deleted bucket, also in a repeated restore', async () => {
    const { site, fresh, backup } = await revoked();
    await deleteBox(site);
    await fresh.restore(backup, { laterBackups: [{ ...(await site.backUp()), accounts: ['anna'] }] });
    for (const _ of [1, 2]) await site.restore(backup);
    for (const each of [site, fresh]) expect(await textOf(each)).not.toContain(value);
  });

  it('does not return if the cluster has no times of revocations', async () => {
    const { site, backup } = await revoked();
    const accounts = new Map([['anna', { accountId: 'anna', keepsRevocations: true }]]);
    const request = { accounts, isUnrecorded: true, backupAtMs: Number.MAX_SAFE_INTEGER };
    const { changed } = await site.restore(backup, request);
    await site.restore(backup, { ...request, bucket: { name: 'box', newName: 'copy' } });
    expect(await textOf(site)).not.toContain(value);
    expect(changed.first).toMatchObject([{ problem: expect.stringContaining('--with-revoked-access') }]);
  });

  it('returns from an earlier run only if the newest one has it again', async () => {
    const { site, fresh, backup } = await revoked();
    const later = await site.backUp();
    const { omitted, changed } = await fresh.restore(backup, { laterBackups: [later] });
    expect(changed.first).toMatchObject([{ problem: expect.stringContaining('--with-revoked-access') }]);
    expect(await textOf(fresh)).not.toContain(value);
    expect(Object.values(omitted).sort()).toEqual([0, 0, 1]);
    await set(site, value);
    await fresh.restore(backup, { laterBackups: [await site.backUp(), later] });
    expect(await textOf(fresh)).toContain(value);
  });
});

it('returns the link and the share of a deleted file, despite revocations before the backup', async () => {
  const { site } = await sitesWithFile();
  for (const link of ['old', '', 'hush']) await publish(site, 'dir/file', link);
  for (const grants of ['write=bert', 'read=bert']) await share(site, 'dir/file', grants);
  const backup = await site.backUp();
  await site.delete('anna/box/dir/file');
  expect((await site.restore(backup)).unconfirmedLinks?.count).toBe(1);
  expect(await grantsAt(site, 'dir/file')).toBe('read=bert');
});

it('keeps the revocation of a share whose file was deleted afterwards', async () => {
  const { site, fresh } = await sitesWithFile();
  await share(site, 'dir/file', 'read=bert');
  const backup = await site.backUp();
  await share(site, 'dir/file', '');
  await site.delete('anna/box/dir/file');
  await fresh.restore(backup, { laterBackups: [await site.backUp()] });
  expect(await grantsAt(fresh, 'dir/file')).toBe('');
});

it('returns the links of a deleted bucket in which nothing was revoked', async () => {
  const { site } = await sitesWithFile();
  await publish(site, 'dir', 'hush.folder');
  const backup = await site.backUp();
  await deleteBox(site);
  expect((await site.restore(backup)).unconfirmedLinks?.count).toBe(1);
});

it('returns no grant to a deleted bucket that had got a Deny, because its policy would lack it', async () => {
  const { site } = await sitesWithFile();
  await share(site, 'dir', 'read=bert');
  const backup = await site.backUp();
  await setPolicy(site, statement('Deny', 'bert'));
  await deleteBox(site);
  await site.restore(backup);
  expect(await grantsAt(site, 'dir/file')).toBe('');
});

describe.each(['box', 'other'])("after a move to the bucket '%s'", (container) => {
  it.each(['dir/file', 'dir'])("the revoked share and link of '%s' do not return", async (name) => {
    const { site, fresh } = await sitesWithFile();
    await site.createBucket('anna/other');
    await share(site, name, 'read=bert');
    await publish(site, name, name === 'dir' ? 'hush.folder' : 'hush');
    const backup = await site.backUp();
    const rights = { named: true, everyUser: true, links: true };
    const move = { account: 'anna', from: { container: 'box', name: 'dir' }, to: { container, name: 'new' }, rights };
    const moveShares = (phase: 'begin' | 'finish') =>
      site.call('moveShares', { ...move, phase, allowsExposure: false });
    await moveShares('begin');
    const { upload, modifiedAtMs } = (await site.look('anna/box/dir/file')).object!;
    const access = { rights, allowsExposure: false, addsAllow: false, losesDeny: false };
    await site.put(`anna/${container}/new/file`, undefined, {
      moved: { ...BOX, name: 'dir/file', upload, modifiedAtMs, access },
    });
    await moveShares('finish');
    expect(await textOf(site)).toMatch(/bert.*hush/);
    const moved = { account: 'anna', container, name: name.replace('dir', 'new'), conditions: {} };
    await site.call('changeSharing', { ...moved, grants: [], link: '' });
    await fresh.restore(backup, { laterBackups: [await site.backUp()] });
    await site.restore(backup);
    for (const each of [site, fresh]) expect(await textOf(each)).not.toMatch(/bert|hush/);
  });
});

it.each(['its manifest', 'its rows'])('stops if a later backup has lost %s, unless that is accepted', async (lost) => {
  const { site, fresh, files, chunks } = await sitesWithFile();
  await share(site, 'dir', 'read=bert');
  const backup = await site.backUp();
  await share(site, 'dir', '');
  const earlier = chunks();
  const laterBackups = [await site.backUp()];
  const keys = lost === 'its rows' ? chunks() : [`manifests/${laterBackups[0]!.parts[0]}`];
  for (const key of keys) if (!earlier.includes(key)) files.delete(key);
  await expect(fresh.restore(backup, { laterBackups })).rejects.toMatchObject({
    code: 'corrupt',
    hint: expect.stringContaining('--i-accept-loss'),
  });
  expect(await textOf(fresh)).not.toContain('bert');
  expect((await fresh.restore(backup, { laterBackups, acceptLoss: true })).unconfirmedGrants?.count).toBe(1);
});

it('takes no grant for revoked that an interrupted later backup has not reached', async () => {
  const { site, fresh } = await sitesWithFile();
  await site.fill(20, 10);
  await site.createBucket('anna/last', { headers: { 'x-container-read': 'bert' } });
  await share(site, 'dir', 'read=bert');
  const backup = await site.backUp();
  await share(site, 'dir', '');
  const { parts, accounts } = await site.backUp({ partWeight: 10 });
  expect(parts.length).toBeGreaterThan(8);
  const { unconfirmedGrants } = await fresh.restore(backup, { laterBackups: [{ parts: parts.slice(0, 4), accounts }] });
  expect(unconfirmedGrants?.first).toEqual([{ path: '/anna/last', problem: 'ACLs' }]);
});

it.each([
  ['', 'read=.none', 'read=.none'],
  ['read=.none', '', 'read=.none'],
  ['read=anna:kid', '', 'read=.none'],
  ['read=bert:bob', '', 'read=bert:bob'],
  ['', 'read=bert,anna:kid', 'read=bert'],
  ['read=*', 'read=bert', 'read=bert'],
  ['read=bert', 'write=*', 'read=bert'],
])('in a shared folder, a share of "%s" that became "%s" returns as "%s"', async (before, later, expected) => {
  const { site, fresh } = await sitesWithFile();
  await share(site, 'dir', 'write=bert');
  await share(site, 'dir/file', before);
  const backup = await site.backUp();
  await share(site, 'dir/file', later);
  await fresh.restore(backup, { laterBackups: [await site.backUp()] });
  expect([await grantsAt(fresh, 'dir/file'), await grantsAt(fresh, 'dir/other')]).toEqual([expected, 'write=bert']);
});

it.each(['dir', 'moved'])(
  "hides from a folder's link what either run hides, if the folder is now '%s'",
  async (name) => {
    const { site, fresh } = await sitesWithFile();
    await publish(site, 'dir', 'hush.folder');
    await share(site, 'dir/old', 'read=bert');
    const backup = await site.backUp();
    await publish(site, 'dir', '');
    await publish(site, name, 'hush.folder');
    await share(site, 'dir/old', '');
    await share(site, `${name}/file`, 'read=bert');
    expect((await fresh.restore(backup, { laterBackups: [await site.backUp()] })).unconfirmedLinks?.count).toBe(1);
    for (const path of ['dir/old/x', 'dir/file']) expect(await grantsAt(fresh, path)).toBe('read=.none');
  },
);

it('keeps the remaining entries of ACLs and policies, and applies later exclusions', async () => {
  const { site, fresh } = await sitesWithFile();
  await onBucket('x-container-read')(site, 'bert,anna:kid,.r:*');
  await setPolicy(site, statement('Allow', 'anna', 'bert'), statement('Deny', 'carl'));
  const backup = await site.backUp();
  await onBucket('x-container-read')(site, 'bert,anna:new,.r:*,.r:-example.org');
  await setPolicy(site, statement('Allow', 'bert'), { ...statement('Deny'), Principal: '*' });
  await fresh.restore(backup, { laterBackups: [await site.backUp()] });
  expect((await fresh.look('anna/box/x')).container!.headers).toEqual({ 'x-container-read': 'bert' });
  const { text } = (await fresh.call('configuration', { ...BOX, kind: 'policy' }))!;
  expect(JSON.parse(text).Statement).toEqual([
    statement('Allow', 'bert'),
    statement('Deny', 'carl'),
    statement('Deny', '*'),
  ]);
  expect(parsePolicy(text).statements).toHaveLength(3);
});

it('keeps a revocation that arrives while the objects are being restored', async () => {
  const { site } = await sitesWithFile();
  await share(site, 'dir', 'read=bert');
  const backup = await site.backUp();
  site.before = (name) => name === 'restoreVersions' && share(site, 'dir', '');
  await site.restore(backup, { bucket: { name: 'box', newName: 'copy' } });
  expect(await textOf(site)).not.toContain('bert');
});
