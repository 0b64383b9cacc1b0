/** `archipelago share`: how it changes the grants of a path, and what it lists. */
import { describe, expect, it } from 'vitest';
import { SortedTable } from '../../chaos/fixtures/sorted-table.ts';
import { changeGroup } from '../../src/object-client/groups.ts';
import { parseLocation } from '../../src/object-client/location.ts';
import { withSession } from '../../src/object-client/session.ts';
import { listShares } from '../../src/object-client/share-listing.ts';
import { changeShare, type ShareChange } from '../../src/object-client/shares.ts';
import { newWorld } from '../gateway/swift/world.ts';
import { startGateway } from './support.ts';

const BOX = 'object:/demo/box';

async function startSharing(table = new SortedTable()) {
  const gateway = await startGateway({ table });
  await gateway.store({ 'a/x': '1', 'a/y': '3', 'a/z': '4', ab: '2' });
  const nothing = { read: [], write: [], isPublic: false, revokes: false };
  return {
    users: gateway.users,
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

describe('share', () => {
  it('loses no grant and no revocation among concurrent commands', async () => {
    const { share, group, users } = await startSharing();
    const change = (name: string, revokes = false) => [
      share('a', { read: [name], revokes }),
      group('team', [name], revokes),
    ];
    await Promise.all(change('old'));
    const added = ['u1', 'u2', 'u3', 'u4'];
    for (const name of added) users.set(`${name}:admin`, 'owner');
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
    expect((await share('a/x')).warnings).toEqual([expect.stringContaining('covers this path')]);
    await expect(share('a/x', { revokes: true })).rejects.toMatchObject({ gatewayCode: 'access-remains' });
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
    expect(await share('ab', { revokes: true, read: ['AUTH_other'], write: ['third'] })).toMatchObject({
      ...all,
      read: ['demo:carl'],
      warnings: [`no share at or below ${BOX}/ab gave 'third' that access`],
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

  it.each([
    ['a/', 'a'],
    ['a', 'a/'],
  ])('adds to the share of %s when it is given %s', async (first, second) => {
    const { share, download } = await startSharing();
    await share(first, { read: ['demo:carl'] });
    expect(await share(second, { read: ['other'] })).toMatchObject({ read: ['demo:carl', 'other'] });
    await download('a/x');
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
    expect(await list()).toMatchObject({ shared, sharedWithMe: [], groups: [team] });
    for (const user of ['other:bob', 'demo:carl']) {
      expect(await list(user)).toMatchObject({
        shared: [],
        sharedWithMe: [{ path: `${BOX}/a`, access: 'write' }],
        groups: [],
      });
      await expect(share('a', { revokes: true }, user)).rejects.toMatchObject({ code: 'forbidden' });
    }
    await group('team', ['other:bob'], true);
    await expect(download('a')).rejects.toMatchObject({ code: 'forbidden' });
    await group('team', [], true);
    expect(await list()).toMatchObject({ shared: [], sharedWithMe: [], groups: [] });
  });

  it('rejects a container, and a name that would grant more than its option', async () => {
    const { share } = await startSharing();
    await expect(share('', { read: ['other'] })).rejects.toThrow('is a bucket');
    for (const name of ['', 'other;write=other'])
      await expect(share('a', { read: [name] })).rejects.toMatchObject({ code: 'invalid-argument' });
  });
});
