/** `archipelago share`: how it changes the grants of a path, and what it lists. */
import { describe, expect, it } from 'vitest';
import { SortedTable } from '../../chaos/fixtures/sorted-table.ts';
import { changeGroup } from '../../src/object-client/groups.ts';
import { parseLocation } from '../../src/object-client/location.ts';
import { withSession } from '../../src/object-client/session.ts';
import { changeShare, listShares, type ShareChange } from '../../src/object-client/shares.ts';
import type { CredentialService } from '../../src/objects/auth/credential-service.ts';
import { newWorld } from '../gateway/swift/world.ts';
import { startGateway } from './support.ts';

const BOX = 'object:/demo/box';

async function startSharing(table = new SortedTable()) {
  const members: CredentialService['members'] = async () => [{ name: 'carl', keys: [] }];
  const gateway = await startGateway({ table, credentialService: { members } as CredentialService });
  await gateway.store({ 'a/x': '1', 'a/y': '3', 'a/z': '4', ab: '2' });
  const nothing = { read: [], write: [], isPublic: false, revokes: false };
  return {
    share: (name: string, change: Partial<ShareChange> = {}, user?: string) =>
      withSession(gateway.sessionOf(user), (session) =>
        changeShare(session, parseLocation(`${BOX}/${name}`), { ...nothing, ...change }),
      ),
    group: (name: string, members: string[], revokes = false) =>
      withSession(gateway.sessionOf(), (session) => changeGroup(session, name, members, revokes)),
    list: (user?: string) => withSession(gateway.sessionOf(user), listShares),
    download: (name: string) => gateway.sync(`${BOX}/${name}`, 'out/', { user: 'other:bob' }),
  };
}

describe('a revocation on a folder', () => {
  const REFUSED = { code: 'forbidden' };

  it('names the inner shares that still admit the user, and ends those of that user alone', async () => {
    const { share, group, download } = await startSharing();
    await group('team', ['other', 'third']);
    await share('a/', { read: ['other:bob', 'third'] });
    await share('a/x', { read: ['demo:carl'], write: ['AUTH_other:bob'], isPublic: true });
    await share('a/y', { read: ['team'] });
    await share('a/z', { read: ['other:eve', 'otherwise'] });
    await share('ab', { read: ['other:bob'] });
    const inGroup = { path: `${BOX}/a/y`, read: ['AUTH_demo:team'], write: [], publicUrl: null };
    expect(await share('a', { revokes: true, read: ['other:bob'] })).toMatchObject({
      inner: [{ path: `${BOX}/a/x`, read: [], write: ['AUTH_other:bob'], publicUrl: null }, inGroup],
      warnings: ['a/x (AUTH_other:bob)', 'a/y (AUTH_demo:team)', '--recursive'].map((text) =>
        expect.stringContaining(text),
      ),
    });
    await download('a/x');
    expect((await share('a', { revokes: true, read: ['other:bob'], isRecursive: true })).inner).toEqual([inGroup]);
    await expect(download('a/x')).rejects.toMatchObject(REFUSED);
    expect(await share('a/x')).toMatchObject({ read: ['demo:carl'], publicUrl: expect.any(String) });
    expect((await share('a/z')).read).toEqual(['other:eve', 'otherwise']);
    await download('ab');
  });

  it('keeps a path hidden that loses its last entry, and leaves readers when it revokes writing', async () => {
    const { share, download } = await startSharing();
    await share('a', { read: ['other'], write: ['third'] });
    await share('a/x', { write: ['third:eve'] });
    await share('a/y', { read: ['third'] });
    expect((await share('a', { revokes: true, write: ['third'], isRecursive: true })).inner).toEqual([]);
    expect([(await share('a/x')).read, (await share('a/y')).read]).toEqual([['.none'], ['third']]);
    await expect(download('a/x')).rejects.toMatchObject(REFUSED);
  });

  it('names and ends all inner shares and links, if it names nothing', async () => {
    const { share, download } = await startSharing();
    await share('a', { read: ['other'] });
    await share('a/x', { read: ['*'] });
    const { publicUrl } = await share('a/y', { isPublic: true });
    await share('a/z', { read: ['.none'] });
    expect((await share('a', { revokes: true })).inner).toMatchObject([{ read: ['*'] }, { publicUrl }]);
    expect(await share('a', { revokes: true, isRecursive: true })).toMatchObject({ inner: [], warnings: [] });
    await expect(download('a/x')).rejects.toMatchObject(REFUSED);
    expect((await fetch(publicUrl!)).status).toBe(404);
  });

  it("does not open a path to a folder's link by removing its last user", async () => {
    const { share } = await startSharing();
    const { publicUrl } = await share('a', { isPublic: true });
    await share('a/x', { read: ['demo:carl'] });
    expect((await share('a/x', { revokes: true, read: ['demo:carl'] })).read).toEqual(['.none']);
    expect((await fetch(`${publicUrl}/x`)).status).toBe(404);
    await share('a/x', { revokes: true, read: ['.none'] });
    expect((await fetch(`${publicUrl}/x`)).status).toBe(200);
  });

  it('warns if the folder above, or another entry, now admits users', async () => {
    const { share } = await startSharing();
    const revoke = async (name: string, entry: string) =>
      (await share(name, { revokes: true, read: [entry] })).warnings;
    await share('a', { read: ['other', 'other:bob', 'third'] });
    await share('a/x', { read: ['demo:carl'] });
    expect(await revoke('a/x', 'demo:carl')).toEqual([expect.stringContaining(`open to the users of ${BOX}/a;`)]);
    expect(await revoke('a/', 'other:bob')).toEqual([`the access continues through ${BOX}/a (other)`]);
    expect(await revoke('a/', 'third')).toEqual([]);
  });
});

describe('share', () => {
  it('loses no grant and no revocation among concurrent commands', async () => {
    const { share, group } = await startSharing();
    const change = (name: string, revokes = false) => [
      share('a', { read: [name], revokes }),
      group('team', [name], revokes),
    ];
    await Promise.all(change('old'));
    const added = ['u1', 'u2', 'u3', 'u4'];
    await Promise.all([...change('old', true), ...added.flatMap((name) => change(name))]);
    expect([(await share('a')).read.toSorted(), (await group('team', [])).members.toSorted()]).toEqual([added, added]);
  });

  it("shows and revokes S3's ACL public-read", async () => {
    const { table, objects } = newWorld();
    const { share } = await startSharing(table);
    await objects.changeAttributes({ account: 'demo', container: 'box', name: 'ab', change: { isPublic: true } });
    const { publicUrl } = await share('ab');
    expect(await (await fetch(publicUrl!)).text()).toBe('2');
    expect(await share('ab', { revokes: true })).toMatchObject({ publicUrl: null });
    expect((await fetch(publicUrl!)).status).toBe(401);
  });

  it('publishes a folder with an expiry under either spelling, but no missing path', async () => {
    const { share, list } = await startSharing();
    const { publicUrl } = await share('a', { isPublic: true });
    expect(await (await fetch(`${publicUrl}/x`)).text()).toBe('1');
    const link = { publicUrl, isFolderLink: true, publicExpiresAt: expect.any(String) };
    expect(await share('a/', { isPublic: true, expiresAfter: 3600 })).toMatchObject(link);
    expect((await list()).shared).toMatchObject([link]);
    expect((await share('a/x', { revokes: true })).warnings).toEqual([expect.stringContaining('covers this path')]);
    await share('a/', { revokes: true });
    expect((await fetch(`${publicUrl}/x`)).status).toBe(404);
    await expect(share('typo', { isPublic: true })).rejects.toMatchObject({ code: 'not-found' });
  });

  it('adds to earlier grants, and revokes only what is named', async () => {
    const { share, download } = await startSharing();
    const { publicUrl } = await share('ab', { read: ['other'], isPublic: true });
    expect(await (await fetch(publicUrl!)).text()).toBe('2');
    const all = { read: ['other', 'demo:carl'], write: ['demo:carl'], publicUrl, warnings: [] };
    expect(await share('ab', { read: ['demo:carl', 'other'], write: ['demo:carl'] })).toMatchObject(all);
    expect(await share('a')).toMatchObject({ read: [], write: [], publicUrl: null });
    await download('ab');
    expect(await share('ab', { revokes: true, read: ['AUTH_other'], write: ['other'] })).toMatchObject({
      ...all,
      read: ['demo:carl'],
      warnings: [`'other' was not in the write list of ${BOX}/ab`],
    });
    await expect(download('ab')).rejects.toMatchObject({ code: 'forbidden' });
    expect(await share('ab', { revokes: true, isPublic: true })).toMatchObject({
      read: ['demo:carl'],
      publicUrl: null,
    });
    expect((await fetch(publicUrl!)).ok).toBe(false);
    await share('ab', { isPublic: true });
    expect(await share('ab', { revokes: true })).toMatchObject({ read: [], write: [], publicUrl: null });
  });

  it('names the folder above, and revokes a folder with or without its slash', async () => {
    const { share, download } = await startSharing();
    await share('a/', { read: ['other'] });
    expect(await share('a/x')).toMatchObject({ read: [], parent: { path: `${BOX}/a/`, read: ['other'] } });
    expect((await share('a/typo', { read: ['other'] })).warnings).toEqual([expect.stringContaining('no object')]);
    await download('a/x');
    await share('a', { revokes: true });
    await expect(download('a/x')).rejects.toMatchObject({ code: 'forbidden' });
  });

  it('resolves the name of a group, and lists both sides of a share', async () => {
    const { share, group, list, download } = await startSharing();
    await group('Team', ['other:bob']);
    const team = await group('team', ['demo:carl']);
    expect(team).toEqual({ name: 'team', members: ['other:bob', 'demo:carl'] });
    await share('a', { write: ['team'] });
    await download('a');
    const shared = [{ path: `${BOX}/a`, read: [], write: ['AUTH_demo:team'], publicUrl: null }];
    expect(await list()).toEqual({ shared, sharedWithMe: [], groups: [team] });
    for (const user of ['other:bob', 'demo:carl']) {
      expect(await list(user)).toEqual({
        shared: [],
        sharedWithMe: [{ path: `${BOX}/a`, access: 'write' }],
        groups: [],
      });
      await expect(share('a', { revokes: true }, user)).rejects.toMatchObject({ code: 'forbidden' });
    }
    await group('team', ['other:bob'], true);
    await expect(download('a')).rejects.toMatchObject({ code: 'forbidden' });
    await group('team', [], true);
    expect(await share('a', { revokes: true, write: ['team'] })).toMatchObject({ write: [], warnings: [] });
    expect(await list()).toEqual({ shared: [], sharedWithMe: [], groups: [] });
  });

  it("warns that a member's name alone means an account", async () => {
    const { share } = await startSharing();
    const { warnings } = await share('a', { read: ['carl', 'other', 'demo:carl'] });
    expect(warnings).toEqual([expect.stringMatching(/^'carl' is an account.* demo:carl$/)]);
  });

  it('rejects a container, and a name that would grant more than its option', async () => {
    const { share } = await startSharing();
    await expect(share('', { read: ['other'] })).rejects.toThrow('is a bucket');
    for (const name of ['', 'other;write=other'])
      await expect(share('a', { read: [name] })).rejects.toMatchObject({ code: 'invalid-argument' });
  });
});
