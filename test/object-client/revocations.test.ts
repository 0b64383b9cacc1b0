/** Revocations, hidings and deletions, judged by the reads of other users. */
import { describe, expect, it, vi } from 'vitest';
import { deleteItem, keepParents } from '../../src/gateway/files/web/changes.ts';
import type { Entry } from '../../src/gateway/files/web/places.ts';
import { readAccess, ShareEditor } from '../../src/gateway/files/web/sharing/access.ts';
import { parseLocation } from '../../src/object-client/location.ts';
import { removeObjects } from '../../src/object-client/objects/change.ts';
import { Trash } from '../../src/object-client/objects/trash.ts';
import type { Session } from '../../src/object-client/protocol.ts';
import { withSession } from '../../src/object-client/session.ts';
import { changeShare, type ShareChange } from '../../src/object-client/shares.ts';
import { NO_GRANT } from '../../src/objects/sharing/grants.ts';
import { type RequestHeaders, send } from '../gateway/swift/client.ts';
import { NOTES, startMovers } from './movers.ts';
import { startGateway } from './support.ts';

const FILES = ['docs/plan', 'docs/hr/pay', 'docs/hr/list', 'docs2/x'];
const OPENING = { 'x-allow-exposure': 'true' };
const UNKNOWN_REQUEST = { status: 400, headers: { 'x-error-code': 'invalid-argument' }, body: '' };
const at = (name: string) => parseLocation(`object:/demo/box/${name}`);
const entryOf = (name: string) => ({ account: 'demo', bucket: 'box', name, isFolder: name.endsWith('/') }) as Entry;
const remains = (text: RegExp) => ({ gatewayCode: 'access-remains', message: expect.stringMatching(text) });

type Cluster = 'level 8' | 'level 7' | 'a gateway of 0.7.0';
const CLUSTERS: Cluster[] = ['level 8', 'level 7', 'a gateway of 0.7.0'];

async function start(shares: Record<string, string>, cluster: Cluster = 'level 8') {
  const gateway = await startGateway({ level: () => (cluster === 'level 8' ? 8 : 7) });
  const { request, swift, users, index } = gateway;
  const tokens = { bob: await users.add('other:bob', 'owner'), eve: await users.add('third:eve', 'owner'), anyone: {} };
  await gateway.store(Object.fromEntries(FILES.map((name) => [name, name])));
  const post = (name: string, headers: RequestHeaders) => request('POST', `box/${name}?update`, undefined, headers);
  const set = (name: string, value: string, more = {}) => post(name, { 'x-object-sharing': value, ...more });
  for (const [name, value] of Object.entries(shares)) expect((await set(name, value)).status).toBe(202);
  if (cluster === 'a gateway of 0.7.0') {
    // That version lacks two requests, and passes each header to the index as it is.
    const change = index.changeSharing.bind(index);
    let sent: string | undefined;
    vi.spyOn(index, 'changeSharing').mockImplementation((call) =>
      change(sent === 'read=' ? { ...call, grants: [] } : call),
    );
    gateway.intercept(async ({ url, headers }, handle) => {
      sent = headers['x-object-sharing'] as string | undefined;
      if (/[?&]readers=/.test(url)) return { status: 200, headers: { 'content-type': 'application/json' }, body: '[]' };
      if (sent !== 'read=.none') return url.endsWith('shares=revoke') ? UNKNOWN_REQUEST : handle();
      const name = decodeURIComponent(/box\/([^?]*)/.exec(url)![1]!);
      await change({ account: 'demo', container: 'box', name, grants: [NO_GRANT], conditions: {} });
      return { status: 202, headers: {}, body: '' };
    });
  }
  const as = <Result>(act: (session: Session) => Promise<Result>, user?: string) =>
    withSession(gateway.sessionOf(user), act);
  const share = (name: string, change: Partial<ShareChange>) =>
    as((session) =>
      changeShare(session, at(name), { read: [], write: [], isPublic: false, revokes: false, ...change }),
    );
  const status = async (user: keyof typeof tokens, method: string, name: string) =>
    (await send(swift, { method, path: `demo/box/${name}`, ...(method === 'PUT' && { body: '1' }) }, tokens[user]))
      .status;
  return {
    ...gateway,
    ...{ post, set, as, share, status },
    revoke: (name: string, change: Partial<ShareChange> = {}) => share(name, { ...change, revokes: true }),
    edit: (name: string, act: (editor: ShareEditor) => Promise<void>) =>
      as(async (session) => act(new ShareEditor(session, entryOf(name), await readAccess(session, entryOf(name))))),
    async reads(user: keyof typeof tokens): Promise<string[]> {
      const files = (await gateway.names()).filter((name) => !name.endsWith('/'));
      const statuses = await Promise.all(files.map((name) => status(user, 'HEAD', name)));
      return files.filter((_, place) => statuses[place] === 200);
    },
    async deleteAll(...names: string[]) {
      for (const name of names) expect((await request('DELETE', `box/${name}`)).status).toBe(204);
    },
  };
}

describe.each(CLUSTERS)('the clients with %s', (cluster) => {
  it('open nothing by a revocation, however often, until `.none` is revoked', async () => {
    const { revoke, edit, reads } = await start(
      { docs: 'read=other', 'docs/hr': 'read=third', 'docs/plan': 'read=third' },
      cluster,
    );
    await edit('docs/plan', (editor) => editor.remove('third'));
    for (const change of [{ read: ['third'] }, {}, {}]) await revoke('docs/hr', change);
    expect([await reads('bob'), await reads('eve')]).toEqual([[], []]);
    await revoke('docs/hr', { read: ['.none'] });
    await edit('docs/plan', (editor) => editor.inherit());
    expect(await reads('bob')).toEqual(['docs/hr/list', 'docs/hr/pay', 'docs/plan']);
  });

  it('revoke inside the folder, and nothing else', async () => {
    const shares = { 'docs/': 'read=other', 'docs/hr/pay': 'read=third;write=other:bob', docs2: 'read=other' };
    const { revoke, share, reads } = await start(shares, cluster);
    const { publicUrl } = await share('docs/plan', { isPublic: true });
    expect((await revoke('docs', { read: ['other', 'typo'] })).warnings).toEqual([expect.stringContaining("'typo'")]);
    expect([await reads('bob'), await reads('eve')]).toEqual([['docs2/x'], ['docs/hr/pay']]);
    expect((await fetch(publicUrl!)).status).toBe(200);
    await revoke('docs');
    expect([await reads('eve'), (await fetch(publicUrl!)).status]).toEqual([[], 404]);
  });

  it('name the group or the folder through which the access continues, and end the rest', async () => {
    const { request, set, revoke, edit, reads } = await start({ docs: 'write=other:bob' }, cluster);
    await request('POST', '?update', undefined, { 'x-account-group-crew': 'other:bob' });
    await expect(revoke('docs/plan', { read: ['other:bob'] })).rejects.toMatchObject(remains(/other:bob .*"docs"/));
    await set('docs/hr/pay', 'write=demo:crew');
    const demoted = edit('docs/', (editor) => editor.setRight('other:bob', 'read'));
    await expect(demoted).rejects.toMatchObject(remains(/crew/));
    await expect(revoke('docs', { read: ['other:bob'] })).rejects.toMatchObject(remains(/"docs\/hr\/pay"/));
    expect(await reads('bob')).toEqual(['docs/hr/pay']);
    await revoke('docs', { read: ['crew'] });
    expect(await reads('bob')).toEqual([]);
  });

  it('hide a folder from the people whom an inner share has copied, also in the trash', async () => {
    const { as, edit, reads, deleteAll } = await start({ docs: 'write=other' }, cluster);
    await as((session) => new Trash(session, at('')).setRetention(86_400, true));
    for (const name of ['docs/hr/pay', 'docs/hr/list'])
      await edit(name, (editor) => editor.add(['third'], 'read', true));
    await deleteAll('docs/hr/list');
    await edit('docs/hr/', (editor) => editor.hide());
    await as((session) => new Trash(session, at('docs/hr/list')).restore({ keepsAccess: true }));
    expect([await reads('bob'), await reads('eve')]).toEqual([['docs/plan'], ['docs/hr/list', 'docs/hr/pay']]);
  });

  it('hide a folder from the outer entries in inner shares, with the CLI', async () => {
    const { share, reads } = await start({ docs: 'read=other', 'docs/hr/pay': 'read=other,third' }, cluster);
    await share('docs/hr', { read: ['.none'] });
    expect([await reads('bob'), await reads('eve')]).toEqual([['docs/plan'], ['docs/hr/pay']]);
  });

  it('end the share of a folder that they delete', async () => {
    const { as, sync, write, store, reads } = await start({ docs: 'write=other', docs2: 'read=other' }, cluster);
    await as((session) => removeObjects(session, at('docs'), { isRecursive: true }));
    write({ 'local/kept': '1' });
    await sync('local', 'object:/demo/box', { deletes: true });
    await store({ 'docs/new': '1', 'docs2/new': '1' });
    expect(await reads('bob')).toEqual([]);
  });
});

describe.each(CLUSTERS.slice(0, 2))('the sharing headers at %s', (cluster) => {
  it('open a path only with X-Allow-Exposure', async () => {
    const { set, reads } = await start({ docs: 'read=other', 'docs/hr': 'read=third' }, cluster);
    for (const _ of [1, 2]) expect((await set('docs/hr', '')).status).toBe(202);
    expect(await reads('bob')).toEqual(['docs/plan']);
    await set('docs/hr', '', OPENING);
    expect(await reads('bob')).toHaveLength(3);
  });

  it('end a dropped entry, right or link below the path', async () => {
    const { set, post, share, reads, status } = await start({ docs: 'write=other,third' }, cluster);
    await set('docs/hr/pay', 'write=other,third');
    const { publicUrl } = await share('docs/plan', { isPublic: true });
    expect((await set('docs', 'read=other', { 'x-if-sharing': 'read=' })).status).toBe(412);
    expect(await reads('eve')).toHaveLength(3);
    await set('docs', 'read=other');
    expect([await reads('eve'), (await reads('bob')).length, await status('bob', 'PUT', 'docs/hr/pay')]).toEqual([
      [],
      3,
      403,
    ]);
    await post('docs', { 'x-object-public': 'false' });
    expect((await fetch(publicUrl!)).status).toBe(404);
  });
});

describe('access by other causes', () => {
  it('fails a revocation or a hiding that it defeats, and no other', async () => {
    const { request, share, revoke } = await start({ docs: 'read=other,third' });
    await request('POST', 'box', undefined, { 'x-container-read': 'other', 'x-container-meta-temp-url-key': 'secret' });
    await revoke('docs', { read: ['third'], isPublic: true });
    await expect(revoke('docs', { read: ['other'] })).rejects.toMatchObject(remains(/all users of other .*ACL/));
    await expect(share('docs/plan', { read: ['.none'] })).rejects.toMatchObject(remains(/ACL/));
    await share('docs/future', { read: ['.none'] });
  });

  it('includes a policy, and the ACL of an object inside, which ends with the links', async () => {
    const { index, revoke, reads } = await start({ docs: 'read=other' });
    const place = { account: 'demo', container: 'box' };
    for (const name of ['docs/hr/pay', 'docs2/x'])
      await index.changeAttributes({ ...place, name, change: { isPublic: true } });
    await expect(revoke('docs', { read: ['other'] })).rejects.toMatchObject(remains(/anyone .*"docs\/hr\/pay"/));
    await revoke('docs', { isPublic: true });
    expect(await reads('anyone')).toEqual(['docs2/x']);
    const statement = {
      Effect: 'Allow',
      Principal: '*',
      Action: 's3:GetObject',
      Resource: 'arn:aws:s3:::box/docs/hr/*',
    };
    await index.changeConfiguration({ ...place, kind: 'policy', text: JSON.stringify({ Statement: [statement] }) });
    await expect(revoke('docs')).rejects.toMatchObject(remains(/anyone .*policy/));
    await revoke('docs/plan');
  });
});

it('fails a revocation at the new path of a share that has yet to arrive', async () => {
  const { interrupt, request } = await startMovers(NOTES);
  await interrupt('box/notes', 'box/crew', 3);
  const { headers } = await request('POST', 'box?shares=revoke', JSON.stringify({ path: 'crew', read: ['other'] }));
  expect(headers['x-error-code']).toBe('move-unfinished');
});

describe('the index step', () => {
  it('guards a share that an upload replaces', async () => {
    const { request, reads } = await start({
      docs: 'read=other',
      'docs/hr/': 'read=third',
      'docs/hr/pay': 'read=third',
    });
    const put = (name: string) => request('PUT', `box/${name}`, '', { 'x-object-sharing': '' });
    expect((await put('docs/hr/')).headers['x-error-code']).toBe('access-remains');
    expect([(await put('docs/hr/pay')).status, (await put('docs/hr/')).status]).toEqual([201, 201]);
    expect([await reads('bob'), await reads('eve')]).toEqual([['docs/plan'], []]);
  });

  it('lets a repeated request finish an interrupted revocation', async () => {
    const { index, set, reads } = await start({
      docs: 'read=other',
      'docs/hr': 'read=other',
      'docs/plan': 'read=other',
    });
    vi.spyOn(index, 'changeSharing').mockRejectedValueOnce(new Error('cut'));
    expect([(await set('docs', '')).status, (await set('docs', '')).status]).toEqual([500, 202]);
    expect(await reads('bob')).toEqual([]);
  });
});

describe('a deletion by any client', () => {
  it('ends the shares of a folder with its last file, and keeps its hidden parts hidden', async () => {
    const { set, store, reads, deleteAll } = await start({ docs: 'read=other', 'docs/hr/': 'read=third' });
    await store({ 'docs/left/': '' });
    await deleteAll('docs/hr/pay', 'docs/hr/list');
    await store({ 'docs/hr/new': '1' });
    expect([await reads('bob'), await reads('eve')]).toEqual([['docs/plan'], []]);
    await Promise.all([deleteAll('docs/plan'), deleteAll('docs/hr/new')]);
    await store({ 'docs/new': '1', 'docs/hr/new': '1' });
    expect(await reads('bob')).toEqual([]);
    await set('docs', 'read=other');
    expect(await reads('bob')).toEqual(['docs/new']);
  });

  it('ends the share of a file in a shared folder', async () => {
    const { store, reads, deleteAll } = await start({ docs: 'read=other', 'docs/plan': 'read=other,third' });
    await deleteAll('docs/plan');
    await store({ 'docs/plan': 'new' });
    expect([await reads('eve'), (await reads('bob')).length]).toEqual([[], 3]);
  });

  it('keeps the share of an emptied inbox, until an editor deletes the folder', async () => {
    const { as, status, sync, write } = await start({ inbox: 'write=other' });
    for (const method of ['PUT', 'DELETE', 'PUT']) expect(await status('bob', method, 'inbox/a')).toBeLessThan(300);
    write({ 'local/inbox/b': '1' });
    await sync('local', 'object:/demo/box', { deletes: true });
    expect(await status('bob', 'DELETE', 'inbox/b')).toBe(204);
    expect(await as((session) => deleteItem(session, entryOf('inbox/'), {}), 'other:bob')).toBe(true);
    expect(await status('bob', 'PUT', 'inbox/a')).toBe(403);
  });

  it('ends a write share whose marker is deleted before its last file', async () => {
    const { status, deleteAll } = await start({ docs2: 'write=other' });
    await deleteAll('docs2/', 'docs2/x');
    expect(await status('bob', 'PUT', 'docs2/a')).toBe(403);
  });

  it('keeps the share of an emptied inbox that version 0.7.0 has shared without a marker', async () => {
    const { index, status, deleteAll } = await start({});
    const grants = [{ access: 'write', text: 'other' }] as const;
    await index.changeSharing({ account: 'demo', container: 'box', name: 'docs2', grants, conditions: {} });
    await deleteAll('docs2/x');
    expect(await status('bob', 'PUT', 'docs2/a')).toBe(201);
  });

  it('returns the share with a restore, also of markers that were deleted later', async () => {
    const { as, store, reads, deleteAll } = await start({ docs2: 'read=other' });
    await as((session) => new Trash(session, at('')).setRetention(86_400, true));
    await store({ 'docs2/z/': '' });
    await deleteAll('docs2/x', 'docs2/z/');
    await as((session) => new Trash(session, at('docs2')).restore({ isRecursive: true, keepsAccess: true }));
    expect(await reads('bob')).toEqual(['docs2/x']);
  });

  it('leaves the share below level 8, as version 0.7.0 does', async () => {
    const { store, reads, deleteAll } = await start({ docs2: 'read=other' }, 'level 7');
    await deleteAll('docs2/x');
    await store({ 'docs2/new': '1' });
    expect(await reads('bob')).toEqual(['docs2/new']);
  });
});

it('keeps a folder and its share when the page deletes its files, and notices a file that is gone', async () => {
  const { as, store, reads, names } = await start({ docs: 'read=other' });
  const remove = (name: string) =>
    as((session) => keepParents(session, [entryOf(name)]).then(() => deleteItem(session, entryOf(name), {})));
  for (const name of ['docs/plan', 'docs/hr/pay', 'docs/hr/list']) expect(await remove(name)).toBe(true);
  expect(await remove('gone/file')).toBe(false);
  expect(await names()).toEqual(['docs/', 'docs/hr/', 'docs2/x']);
  await store({ 'docs/new': '1' });
  expect(await reads('bob')).toEqual(['docs/new']);
});
