/** What a restore of objects returns, and what it leaves alone. */
import { randomBytes } from 'node:crypto';
import { expect, it } from 'vitest';
import { adaptPolicy } from '../../../src/objects/backup/policies.ts';
import { encodeLifecycle, parseGrants, resumeDeletion } from '../../../src/objects/index.ts';
import { keyOf, MIB, type Site, twoSites } from './site.ts';

const BOX = { account: 'anna', container: 'box' };
const bucket = { name: 'box' };
const statement = (Effect: string, AWS: string | string[], path: string | string[]) => ({
  Effect,
  Principal: { AWS },
  Action: 's3:GetObject',
  Resource: typeof path === 'string' ? `arn:aws:s3:::${path}` : path.map((each) => `arn:aws:s3:::${each}`),
});
const DENY = statement('Deny', 'arn:aws:iam::anna:user/gone', 'box/secret*');
const policyOf = (...Statement: object[]) => JSON.stringify({ Statement }, null, 1);
const setPolicy = (site: Site, ...statements: object[]) =>
  site.call('changeConfiguration', { ...BOX, kind: 'policy', text: policyOf(...statements) });
const statementsIn = async (site: Site, container = 'box') =>
  JSON.parse((await site.call('configuration', { ...BOX, container, kind: 'policy' }))!.text).Statement;
const share = (site: Site, path: string, grants: string, link?: string) =>
  site.call('changeSharing', {
    ...keyOf(path),
    conditions: {},
    grants: parseGrants(grants),
    allowsExposure: true,
    ...(link && { link }),
  });

async function sharedSites(isEncrypted = true) {
  const headers = { 'x-container-read': 'bert,anna:kid', 'x-container-meta-temp-url-key': 'hush1' };
  const sites = await twoSites({ headers }, isEncrypted);
  const { site } = sites;
  const account = { 'x-account-group-team': 'AUTH_bert,anna:kid', 'x-account-meta-temp-url-key-2': 'hush2' };
  await site.call('changeAccount', { account: 'anna', headers: account });
  await setPolicy(site, DENY, statement('Allow', ['bert', 'anna'], 'box/*'));
  await site.put('anna/box/secret');
  await site.put('anna/box/dir/file', undefined, { attributes: { isPublic: true }, writer: 'bert:admin' });
  await share(site, 'anna/box/dir', 'read=*;write=AUTH_anna:team');
  await share(site, 'anna/box/dir/file', 'read=bert', 'hush3');
  return sites;
}

it('restores all records in spite of quotas and locks, and a repetition changes nothing', async () => {
  const { site, fresh } = await sharedSites();
  await site.createBucket('bert/locked', { isBucket: true });
  await site.put('bert/locked/a');
  await site.createBucket('bert/locked', {
    isVersioning: true,
    lock: { defaultRetention: { mode: 'COMPLIANCE', unit: 'days', count: 9 } },
  });
  const attributes = { tags: [{ key: 'k', value: 'ü' }], hasLegalHold: true } as const;
  await site.put('bert/locked/a', undefined, {
    attributes,
    checksum: { algorithm: 'CRC32', value: 'AAAA' },
    etag: 'ab-2',
  });
  await site.delete('bert/locked/a');
  await site.put('bert/locked/a', Buffer.alloc(0), { headers: { 'x-object-meta-a': '\xff' }, deleteAt: 4e9 });
  await site.put('bert/locked/b', Buffer.concat([randomBytes(9), Buffer.alloc(36 * MIB), randomBytes(9)]));
  await site.delete('bert/locked/b');
  await site.call('changeAccount', { account: 'bert', headers: {}, quota: { bytes: 0, objects: 1 } });
  const backup = await site.backUp();
  const counts = { buckets: 2, objects: 3, versions: 5, bytes: backup.bytes };
  expect(backup).toMatchObject({ ...counts, accounts: ['anna', 'bert'] });
  const planned = await fresh.restore(backup, { dryRun: true });
  expect(await fresh.dump()).toEqual({});
  expect(await fresh.restore(backup)).toEqual({ ...planned, restored: counts, pausedBuckets: 1 });
  await resumeDeletion(fresh.call, { dryRun: false });
  expect(await fresh.restore(backup)).toMatchObject({
    present: counts,
    conflicts: { count: 0 },
    changed: { count: 0 },
  });
  expect(await fresh.dump()).toEqual(await site.dump());
  expect(await fresh.countBlocks()).toBe(await site.countBlocks());
});

it.each([false, true])('shares the blocks of copies again; interrupted: %s', async (isInterrupted) => {
  const { site, fresh } = await twoSites();
  await site.createBucket('bert/box');
  await site.put('anna/box/small');
  await site.put('anna/box/hashed', randomBytes(100_000));
  await site.put('anna/box/unhashed', randomBytes(100_000), {}, false);
  for (const name of ['small', 'hashed', 'unhashed']) await site.copy(`anna/box/${name}`, `bert/box/${name}`);
  const backup = await site.backUp();
  let steps = 0;
  fresh.before = (name) =>
    isInterrupted && name === 'restoreVersions' && ++steps === 2 && Promise.reject(new Error('killed'));
  if (isInterrupted) await expect(fresh.restore(backup)).rejects.toThrow('killed');
  await fresh.restore(backup);
  expect(await fresh.dump()).toEqual(await site.dump());
  expect(await fresh.countBlocks()).toBe(3);
});

it('restores an object of version 0.3.0, and a copy of a snapshot with its ETag', async () => {
  const { site, fresh } = await twoSites();
  const upload = await site.node.put('old', BOX);
  await site.cluster.store.writeBlock(upload.generation, 0, Buffer.from('hello'));
  site.cluster.snapshot();
  await site.call('copySnapshot', { ...upload, name: 'disk', snapshotId: site.cluster.snapshot() });
  const backup = await site.backUp();
  expect((await fresh.restore(backup)).lost.first).toMatchObject([{ path: '/anna/box/disk' }]);
  await fresh.restore(backup, { restoreDisks: ([disk]) => disk!.attach(String(fresh.cluster.snapshot())) });
  expect(String(await fresh.get('anna/box/old'))).toBe('hello');
  expect((await fresh.look('anna/box/disk')).object!.etag).toBe((await site.look('anna/box/disk')).object!.etag);
  expect([fresh.cluster.keptSnapshots().length, (await fresh.check()).problems]).toEqual([1, []]);
});

it('overwrites nothing, and gives a link to no other object', async () => {
  const { site } = await sharedSites();
  const backup = await site.backUp();
  for (const name of ['secret', 'dir/file']) await site.delete(`anna/box/${name}`);
  const newer = await site.put('anna/box/dir/file');
  expect(await site.restore(backup)).toMatchObject({
    restored: { objects: 1 },
    conflicts: { first: [{ path: '/anna/box/dir/file' }] },
  });
  expect(await site.get('anna/box/dir/file')).toEqual(newer);
  expect(JSON.stringify(await site.dump())).not.toContain('hush3');
});

it('returns a version to its place while its successor is being deleted', async () => {
  const { site } = await twoSites({ isVersioning: true });
  const versions: number[] = [];
  for (const text of 'abc') {
    await site.put('anna/box/a', Buffer.from(text));
    versions.push((await site.look('anna/box/a')).object!.version!);
  }
  const remove = (version: number) => site.call('removeVersion', { ...BOX, name: 'a', version, conditions: {} });
  const backup = await site.backUp();
  await remove(versions[1]!);
  const { table } = site.node.owner['present']!;
  const { scan } = table;
  table.scan = async (query) => {
    table.scan = scan;
    return table.scan(query).finally(() => site.restore(backup));
  };
  await remove(versions[2]!);
  expect(String(await site.get('anna/box/a'))).toBe('b');
  await site.dump();
});

it('lets neither lifecycle rules nor expiry delete before the confirmation', async () => {
  const { site, fresh } = await twoSites();
  const rules = encodeLifecycle([{ id: 'old', isEnabled: true, filter: { prefix: 'old' }, expiration: { days: 1 } }]);
  await site.call('changeConfiguration', { ...BOX, kind: 'lifecycle', text: rules });
  await site.put('anna/box/old');
  await site.put('anna/box/expiring', undefined, { deleteAt: Math.ceil(site.cluster.clock.wallMs() / 1000) + 60 });
  fresh.cluster.clock.wallOffsetMs += 9 * 86_400_000;
  await fresh.restore(await site.backUp());
  await fresh.cluster.run(120_000);
  expect(await resumeDeletion(fresh.call, { dryRun: true })).toEqual(['/anna/box']);
  expect(await fresh.look('anna/box/expiring')).toMatchObject({ container: { objects: 2 }, object: { size: 100 } });
  await resumeDeletion(fresh.call, { account: 'anna', dryRun: false });
  await fresh.cluster.run(120_000);
  expect((await fresh.look('anna/box')).container!.objects).toBe(0);
});

it('returns the trash with its retention, which deletes nothing before the confirmation', async () => {
  const { site, fresh } = await twoSites();
  await site.call('changeRetention', { ...BOX, retentionMs: 86_400_000, isConfirmed: false });
  for (const name of ['deleted', 'moved']) await site.put(`anna/box/${name}`);
  const metadata = { upload: '', headers: {}, contentType: 'text/html', deleteAt: null, conditions: {} };
  await site.call('changeObject', { ...keyOf('anna/box/deleted'), ...metadata });
  await share(site, 'anna/box/deleted', 'read=bert');
  await site.delete('anna/box/deleted');
  const { upload, modifiedAtMs } = (await site.look('anna/box/moved')).object!;
  await site.put('anna/box/new', undefined, { moved: { ...keyOf('anna/box/moved'), upload, modifiedAtMs } });
  fresh.cluster.clock.wallOffsetMs += 9 * 86_400_000;
  await fresh.restore(await site.backUp());
  await fresh.cluster.run(120_000);
  const list = async () => (await fresh.call('restorableVersions', { ...BOX, prefix: '', cursor: '' })).rows;
  expect(await list()).toMatchObject([{ name: 'deleted' }]);
  for (const field of ['sharedPath', 'writtenAtMs']) expect(JSON.stringify(await fresh.dump())).toContain(field);
  expect(await resumeDeletion(fresh.call, { dryRun: false })).toEqual(['/anna/box']);
  await fresh.cluster.run(120_000);
  expect(await list()).toEqual([]);
});

it('links the moves again, so that the usage and the histories stay', async () => {
  const { site, fresh } = await twoSites();
  await site.call('changeRetention', { ...BOX, retentionMs: 86_400_000, isConfirmed: false });
  await site.put('anna/box/b');
  for (const [from, to] of ['bc', 'ca', 'ab']) {
    const source = keyOf(`anna/box/${from}`);
    const { upload, modifiedAtMs, etag } = (await site.look(`anna/box/${from}`)).object!;
    await site.put(`anna/box/${to}`, undefined, { etag, moved: { ...source, upload, modifiedAtMs } });
  }
  const backup = await site.backUp();
  for (const _ of ['first', 'repeated']) {
    await fresh.restore(backup);
    const { container, object } = await fresh.look('anna/box/b');
    expect(container).toMatchObject({ versions: 6, unchargedVersions: 6, versionBytes: 0 });
    expect(object).toMatchObject({ movedFrom: { name: 'a' }, freeMoves: 3 });
  }
});

it('puts no version of a live file into the trash by returning a marker that its user has removed', async () => {
  const { site } = await twoSites();
  await site.call('changeRetention', { ...BOX, retentionMs: 86_400_000, isConfirmed: false });
  await site.put('anna/box/a');
  const { version } = (await site.delete('anna/box/a')) as { version: number };
  const backup = await site.backUp();
  await site.call('removeVersion', { ...keyOf('anna/box/a'), version, conditions: {} });
  await site.put('anna/box/a');
  await site.restore(backup);
  const scope = {
    ...BOX,
    prefix: '',
    cursor: '',
    horizon: Number.MAX_SAFE_INTEGER,
    hasAllVersions: false,
    isByRun: true,
  };
  expect((await site.call('purgeableVersions', scope)).rows).toEqual([]);
});

it('sends no secret to a plain target', async () => {
  const { site, fresh } = await sharedSites(false);
  const backup = await site.backUp();
  expect(backup.omitted).toMatchObject({ temporaryUrlKeys: 2, publicLinks: 1 });
  await fresh.restore(backup);
  expect(JSON.stringify(await fresh.dump())).not.toContain('hush');
});

it('returns no key, link or grant unless requested, but every Deny', async () => {
  const { site, fresh } = await sharedSites();
  const { omitted } = await fresh.restore(await site.backUp(), { withAccess: false });
  expect(omitted).toEqual({ temporaryUrlKeys: 2, publicLinks: 1, grants: 10 });
  expect(JSON.stringify(await fresh.dump())).not.toMatch(/hush|isPublic|grants|group|container-read/);
  expect(await statementsIn(fresh)).toEqual([DENY]);
});

it('grants nothing to a name that has changed hands, and does not uncover the share above', async () => {
  const { site, fresh } = await sharedSites();
  await fresh.createBucket('carl/box', { isBucket: true });
  const { changed } = await fresh.restore(await site.backUp(), {
    trusted: new Set(['anna']),
    replacedUsers: new Set(['anna:kid']),
  });
  const records = await fresh.dump();
  expect(JSON.stringify(records)).not.toMatch(/[^.]bert|kid/);
  expect(records).toMatchObject({ bbox: 'carl', 'panna\0box\0dir/file': { grants: [{ audience: '.none' }] } });
  expect(changed.first).toMatchObject([{ problem: expect.stringContaining('claimed') }]);
});

it('stops when the account changes hands', async () => {
  const { site, fresh } = await sharedSites();
  fresh.before = (name) => name === 'restoreVersions' && fresh.call('endTenancy', BOX);
  await expect(fresh.restore(await site.backUp())).rejects.toMatchObject({ code: 'conflict' });
  expect(await fresh.get('anna/box/secret')).toBeNull();
});

it('keeps a Deny in force under new names, and in a bucket that was created again', async () => {
  const { site, fresh } = await sharedSites();
  const backup = await site.backUp();
  const refused = { restored: { objects: 0 }, conflicts: { count: 1 } };
  expect(await site.restore(backup, { bucket, object: { name: 'secret', newName: 'open' } })).toMatchObject(refused);
  await site.restore(backup, { bucket: { ...bucket, newName: 'copy' }, withAccess: false });
  expect(await statementsIn(site, 'copy')).toEqual([{ ...DENY, Resource: ['arn:aws:s3:::copy/secret*'] }]);
  await fresh.createBucket('anna/box');
  await setPolicy(fresh, statement('Allow', '*', 'box/*'));
  expect(await fresh.restore(backup, { bucket })).toMatchObject(refused);
  await fresh.call('changeConfiguration', { ...BOX, kind: 'policy', text: null });
  expect((await fresh.restore(backup, { bucket })).restored.objects).toBe(2);
  expect(await statementsIn(fresh)).toEqual([DENY]);
  expect(JSON.stringify(await fresh.dump())).not.toContain('grants');
});

it('returns no object to its own bucket after the owner has removed its Deny', async () => {
  const { site } = await twoSites();
  await setPolicy(site, DENY);
  for (const name of ['open', 'secret']) await site.put(`anna/box/${name}`);
  const backup = await site.backUp();
  await setPolicy(site, statement('Allow', '*', 'box/*'));
  expect((await site.restore(backup)).conflicts.count).toBe(0);
  for (const name of ['open', 'secret']) await site.delete(`anna/box/${name}`);
  const refused = { conflicts: { first: [{ path: '/anna/box/secret', problem: expect.stringContaining('Deny') }] } };
  const one = { bucket, object: { name: 'secret' } };
  for (const request of [{ dryRun: true }, one, { bucket }, {}])
    expect(await site.restore(backup, request)).toMatchObject(refused);
  await site.call('changeConfiguration', { ...BOX, kind: 'policy', text: null });
  expect(await site.restore(backup, one)).toMatchObject(refused);
  expect([await site.get('anna/box/secret'), await site.get('anna/box/open')]).toEqual([null, expect.any(Buffer)]);
});

const INSECURE = { Condition: { Bool: { 'aws:SecureTransport': 'false' } } };

it.each([
  ['has another form', {}, { Sid: 'new', Action: ['s3:getobject'] }, 1],
  ['is wider', INSECURE, { Principal: '*', Action: 's3:*' }, 1],
  ['has the same condition', INSECURE, INSECURE, 1],
  ['has a new condition', {}, INSECURE, 0],
  ['names another user', {}, { Principal: { AWS: 'bert' } }, 0],
  ['has another action', {}, { Action: 's3:PutObject' }, 0],
  ['has another path', {}, { Resource: 'arn:aws:s3:::box/other' }, 0],
  ['no longer covers listings', { Action: 's3:ListBucket', Resource: 'arn:aws:s3:::box' }, {}, 0],
])('compares a Deny that %s with that of the backup', async (_, before, after, objects) => {
  const { site } = await twoSites();
  await setPolicy(site, { ...DENY, ...before });
  await site.put('anna/box/secret');
  const backup = await site.backUp();
  await site.delete('anna/box/secret');
  await setPolicy(site, { ...DENY, ...after });
  expect((await site.restore(backup)).restored.objects).toBe(objects);
});

it('returns no grant without the Deny that limited it', async () => {
  const { site, fresh } = await sharedSites();
  const backup = await site.backUp();
  await fresh.restore(backup, { withAccess: false });
  await setPolicy(fresh, statement('Allow', 'anna', 'box/*'));
  const closed = await fresh.dump();
  expect((await fresh.restore(backup, { bucket })).conflicts.first).toMatchObject([{ path: '/anna/box' }]);
  expect(await fresh.dump()).toEqual(closed);
});

it('does not put the objects of an earlier run under the policy of one that was cut short', async () => {
  const { site, fresh } = await twoSites();
  await site.fill(20, 10);
  await setPolicy(site, DENY);
  await site.put('anna/box/secret');
  const first = await site.backUp();
  await site.delete('anna/box/secret');
  await setPolicy(site, statement('Allow', '*', 'box/*'));
  const { parts } = await site.backUp({ partWeight: 2048 });
  const { lost } = await fresh.restore({ parts: [...parts.slice(0, -1), ...first.parts] });
  expect([await fresh.get('anna/box/secret'), lost.count]).toEqual([null, 1]);
});

it('widens a Deny, and drops an Allow, whose pattern cannot be renamed', () => {
  const adapt = (text: string) => adaptPolicy(text, 'box', 'new', () => true);
  const adapted = adapt(policyOf(statement('Deny', 'anna', 'b*x/a'), statement('Allow', '*', 'b*x/a')));
  expect(JSON.parse(adapted!).Statement).toEqual([statement('Deny', 'anna', ['new*'])]);
  expect(adapt('{')).toBeNull();
});

it('restores one version under a new name, and refuses unknown and taken names', async () => {
  const { site } = await twoSites({ isVersioning: true });
  const content = await site.put('anna/box/a');
  const versionId = String((await site.look('anna/box/a')).object!.version);
  for (const name of 'ab') await site.put(`anna/box/${name}`);
  const backup = await site.backUp();
  const restore = (name: string, newName: string) =>
    site.restore(backup, { bucket, object: { name, newName, versionId } });
  expect((await restore('a', 'c')).restored).toMatchObject({ objects: 1, versions: 0 });
  expect(await site.get('anna/box/c')).toEqual(content);
  expect(await restore('a', 'b')).toMatchObject({ restored: { bytes: 0 }, conflicts: { count: 1 } });
  await expect(restore('b', 'd')).rejects.toMatchObject({ code: 'not-found' });
  await expect(restore('a', 'x'.repeat(5000))).rejects.toMatchObject({ code: 'invalid-argument' });
  await site.dump();
});

it('restores the segments of a large object with it', async () => {
  const { site, fresh } = await twoSites();
  await site.createBucket('anna/parts');
  for (const name of ['inner', 'other']) await site.put(`anna/parts/${name}`);
  await site.put('anna/parts/ä/1', Buffer.from('[{"name":"/parts/inner"}]'), { slo: { size: 100, etag: 'tag' } });
  await site.put('anna/box/large', Buffer.alloc(0), { headers: { 'x-object-manifest': 'parts/%C3%A4/' } });
  expect((await fresh.restore(await site.backUp(), { bucket, object: { name: 'large' } })).restored.objects).toBe(3);
  expect(await fresh.get('anna/parts/other')).toBeNull();
});

it.each([true, false])('undeletes an object once, and keeps its history; versioning: %s', async (isVersioning) => {
  const { site } = await twoSites({ isVersioning: true });
  await site.put('anna/box/a');
  await site.createBucket('anna/box', { isVersioning });
  const content = await site.put('anna/box/a');
  const backup = await site.backUp();
  await site.put('anna/box/a');
  await site.delete('anna/box/a');
  const { versions } = (await site.look('anna/box')).container!;
  await site.restore(backup);
  expect(await site.get('anna/box/a')).toBeNull();
  for (const objects of [1, 0]) {
    const result = await site.restore(backup, { bucket, undelete: true });
    expect(result).toMatchObject({ restored: { objects }, conflicts: { count: 0 }, changed: { count: 0 } });
  }
  expect(await site.get('anna/box/a')).toEqual(content);
  expect(await site.dump()).toMatchObject({ 'canna\0box': { versions } });
});

it('reports that an object was deleted before its backup', async () => {
  const { site } = await twoSites({ isVersioning: true });
  await site.put('anna/box/a');
  await site.delete('anna/box/a');
  const { changed } = await site.restore(await site.backUp(), { bucket, object: { name: 'a' }, undelete: true });
  expect(changed.first).toMatchObject([{ problem: expect.stringContaining('deleted before') }]);
});

it('does not take another dynamic large object for that of the backup', async () => {
  const { site } = await twoSites();
  const put = (path: string) => site.put('anna/box/a', Buffer.alloc(0), { headers: { 'x-object-manifest': path } });
  await put('parts/monday');
  const backup = await site.backUp();
  await put('parts/tuesday');
  expect(await site.restore(backup)).toMatchObject({ present: { objects: 0 }, conflicts: { count: 1 } });
});

it('returns all access when a restore without it is repeated with it', async () => {
  const { site, fresh } = await sharedSites();
  const backup = await site.backUp();
  await fresh.restore(backup, { withAccess: false });
  const count = async (dryRun: boolean) => (await fresh.restore(backup, { dryRun })).addedSettings;
  expect([await count(true), await count(false), await count(false)]).toEqual([8, 8, 0]);
  expect(await fresh.dump()).toEqual(await site.dump());
});

it('returns no revoked access to an account that is in use', async () => {
  const { site, fresh } = await sharedSites();
  const backup = await site.backUp();
  const accounts = new Map([['anna', { accountId: 'anna', keepsRevocations: true }]]);
  await fresh.restore(backup, { withAccess: false });
  const revoked = await fresh.dump();
  const { changed } = await fresh.restore(backup, { accounts });
  expect(await fresh.dump()).toEqual(revoked);
  expect(changed.first).toMatchObject([{ path: '/anna' }, { path: '/anna/box' }]);
  expect((await site.restore(backup, { accounts })).changed.count).toBe(0);
});

it('does not open an object to the share of its folder, which its own share had excluded', async () => {
  const { site } = await sharedSites();
  const backup = await site.backUp();
  const restoreAs = async (newName: string) =>
    (await site.restore(backup, { bucket, object: { name: 'dir/file', newName }, withAccess: false })).restored.objects;
  expect([await restoreAs('dir/old'), await restoreAs('old')]).toEqual([0, 1]);
  await site.delete('anna/box/dir/file');
  await share(site, 'anna/box/dir/file', '');
  expect(await restoreAs('dir/file')).toBe(0);
  await share(site, 'anna/box/dir/file', 'read=.none');
  expect(await restoreAs('dir/file')).toBe(1);
});
