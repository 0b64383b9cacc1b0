/** A restore with access keeps each revocation that the live index or a later backup records. */
import { describe, expect, it } from 'vitest';
import { parseGrants } from '../../../src/objects/index.ts';
import { parsePolicy } from '../../../src/objects/policy/parse.ts';
import { formatGrants } from '../../../src/objects/sharing/grants.ts';
import { keyOf, type Site, twoSites } from './site.ts';

const BOX = { account: 'anna', container: 'box' };
const share = (site: Site, name: string, grants: string) =>
  site.call('changeSharing', { ...BOX, name, conditions: {}, grants: parseGrants(grants) });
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

  it('returns from an earlier run only if the newest one has it again', async () => {
    const { site, fresh, backup } = await revoked();
    const { parts } = await site.backUp();
    const { omitted } = await fresh.restore(backup, { laterParts: [parts] });
    expect(await textOf(fresh)).not.toContain(value);
    expect(Object.values(omitted).sort()).toEqual([0, 0, 1]);
    await set(site, value);
    await fresh.restore(backup, { laterParts: [(await site.backUp()).parts, parts] });
    expect(await textOf(fresh)).toContain(value);
  });
});

it('returns the link and the share of a deleted file, despite revocations before the backup', async () => {
  const { site, fresh } = await sitesWithFile();
  for (const link of ['old', '', 'hush']) await publish(site, 'dir/file', link);
  for (const grants of ['write=bert', 'read=bert']) await share(site, 'dir/file', grants);
  const backup = await site.backUp();
  await site.delete('anna/box/dir/file');
  await fresh.restore(backup, { laterParts: [(await site.backUp()).parts] });
  expect((await site.restore(backup)).unconfirmedLinks?.count).toBe(1);
  for (const each of [site, fresh]) expect(await grantsAt(each, 'dir/file')).toBe('read=bert');
});

it('keeps the revocation of a share whose file was deleted afterwards', async () => {
  const { site, fresh } = await sitesWithFile();
  await share(site, 'dir/file', 'read=bert');
  const backup = await site.backUp();
  await share(site, 'dir/file', '');
  const { parts } = await site.backUp();
  await site.delete('anna/box/dir/file');
  await fresh.restore(backup, { laterParts: [(await site.backUp()).parts, parts] });
  expect(await grantsAt(fresh, 'dir/file')).toBe('');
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
  await fresh.restore(backup, { laterParts: [(await site.backUp()).parts] });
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
    expect((await fresh.restore(backup, { laterParts: [(await site.backUp()).parts] })).unconfirmedLinks?.count).toBe(
      1,
    );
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
  await fresh.restore(backup, { laterParts: [(await site.backUp()).parts] });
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
