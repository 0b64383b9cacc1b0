/** Shares and links together with the other features of the object store. */

import { describe, expect, it } from 'vitest';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { NameCleanup } from '../../../src/objects/index/name-cleanup.ts';
import { type IndexCaller, ObjectService, SHARING_LIMITS } from '../../../src/objects/index.ts';
import { tallyEntry } from '../../../src/objects/sharing/records.ts';
import { AccountShares } from '../../../src/services/accounts/shares.ts';
import { BOX, newSharers, type Sharers } from './sharers.ts';

const PLACE = { account: 'demo', container: 'box' };
const read = (text: string) => ({ grants: text.split(',').map((each) => ({ access: 'read', text: each }) as const) });

describe('a share', () => {
  it('is not changed by a client that sends the headers of a response back', async () => {
    const { must, share, publish, status, fetch } = await newSharers(['a/x']);
    await share('a', 'write=other');
    const link = await publish('a/x');
    const { headers } = await must(`HEAD ${BOX}/a/x`);
    const echo = Object.fromEntries(
      ['sharing', 'shared-by', 'public'].map((name) => [`x-object-${name}`, String(headers[`x-object-${name}`])]),
    );
    await must(`POST ${BOX}/a/x`, echo);
    await must(`COPY ${BOX}/a/x`, { ...echo, destination: 'box/copy' });
    await share('a', '');
    expect([await status('bob', `GET ${BOX}/a/x`), await status('bob', `GET ${BOX}/copy`)]).toEqual([403, 403]);
    expect((await fetch(link)).status).toBe(200);
  });

  it('does not move with its object, and lets a writer move only within it', async () => {
    const { must, share, publish, status, fetch, sharingKeys } = await newSharers(['a/x', 'a/secret/y', 'z']);
    await share('z', 'read=other');
    const link = await publish('z');
    await must(`PUT ${BOX}/moved`, { 'x-move-from': '/box/z' });
    expect([await status('bob', `GET ${BOX}/moved`), (await fetch(link)).status, sharingKeys()]).toEqual([
      403,
      404,
      [],
    ]);
    await share('a', 'write=other');
    await share('a/secret', 'read=other');
    const move = (from: string, to: string) => status('bob', `PUT ${BOX}/${to}`, { 'x-move-from': `/box/${from}` });
    expect([await move('a/secret/y', 'a/y'), await move('a/x', 'x'), await move('a/x', 'a/y')]).toEqual([
      403, 403, 201,
    ]);
    await status('bob', `DELETE ${BOX}/a?delimiter=/`);
    expect(await status('anna', `GET ${BOX}/a/secret/y`)).toBe(200);
  });

  it("subjects a writer to the owner's quota", async () => {
    const { must, share, status } = await newSharers([]);
    await must(`POST ${BOX}`, { 'x-container-meta-quota-bytes': '5' });
    await share('a', 'write=other');
    const put = (name: string) => status('bob', `PUT ${BOX}/a/${name}`, {}, 'four');
    expect([await put('x'), await put('y')]).toEqual([201, 413]);
  });

  it('opens no older version, and neither does a link', async () => {
    const { must, share, publish, as, status, fetch } = await newSharers([]);
    await must(`POST ${BOX}`, { 'x-versions-enabled': 'true' });
    const { headers } = await must(`PUT ${BOX}/a/x`, {}, 'old');
    const [id, number] = [headers['x-object-version-id'], headers['x-object-version']];
    await must(`PUT ${BOX}/a/x`, {}, 'new');
    await share('a', 'write=other');
    const link = await publish('a/x');
    for (const query of [`version-id=${id}`, `version=${number}`]) {
      expect(String((await must(`GET ${BOX}/a/x?${query}`)).body)).toBe('old');
      expect([await status('bob', `GET ${BOX}/a/x?${query}`), (await fetch(`${link}?${query}`)).text]).toEqual([
        403,
        'new',
      ]);
    }
    expect([
      await status('bob', `GET ${BOX}?versions`),
      await status('bob', `GET ${BOX}/a/x?version=list`),
      await status('bob', `DELETE ${BOX}/a/x?version-id=${id}`),
      await status('bob', `PUT ${BOX}/a/y`, { 'x-copy-from': 'box/a/x', 'x-source-version': String(number) }),
    ]).toEqual([403, 403, 403, 403]);
    const marker = (await as('bob', `DELETE ${BOX}/a/x`)).headers['x-object-version-id'];
    await must(`DELETE ${BOX}/a/x?version-id=${marker}`);
    expect([await status('anna', `GET ${BOX}/a/x`), (await fetch(link)).status]).toEqual([200, 404]);
  });

  it('opens a large object only together with its segments', async () => {
    const { must, share, publish, as, status, fetch } = await newSharers(['parts/1', 'parts/2', 'parts-x', 'z']);
    const manifest = (path: string) => JSON.stringify([{ path }]);
    await must(`PUT ${BOX}/a/dynamic`, { 'x-object-manifest': 'box/parts/' });
    await must(`PUT ${BOX}/a/wider`, { 'x-object-manifest': 'box/parts' });
    await must(`PUT ${BOX}/a/static?multipart-manifest=put`, {}, manifest('/box/parts/1'));
    await share('a', 'write=other');
    const contents = () =>
      Promise.all(
        ['dynamic', 'wider', 'static'].map(async (name) => {
          const response = await as('bob', `GET ${BOX}/a/${name}`);
          return response.status === 200 ? String(response.body) : response.status;
        }),
      );
    expect(await contents()).toEqual([403, 403, 409]);
    const links = [await publish('a/dynamic'), await publish('a/static')];
    for (const link of links) expect((await fetch(link)).text).toMatch(/^parts\/1/);
    await share('parts', 'read=other');
    expect(await contents()).toEqual(['parts/1parts/2', 403, 'parts/1']);
    // A writer must not read the owner's other objects through the owner's link.
    expect(await status('bob', `POST ${BOX}/a/dynamic`, { 'x-object-manifest': 'box/z' })).toBe(403);
    expect(await status('bob', `PUT ${BOX}/a/static?multipart-manifest=put`, {}, manifest('/box/z'))).toBe(400);
    expect(await status('bob', `POST ${BOX}/a/dynamic`, { 'x-object-manifest': 'box/parts/2' })).toBe(202);
    await share('parts', '');
    expect((await fetch(links[0]!)).status).toBe(409);
  });

  it('can be revoked or narrowed on a full store, but not extended', async () => {
    const { share, publish, group, objects, sharingKeys } = await newSharers(['a']);
    await group('team', 'other,third');
    await share('a', 'write=other,third');
    await publish('a');
    const admit = () => {
      throw new ArchipelagoError('no-space', 'the store is full');
    };
    const full = new ObjectService({ ...objects.options, admit });
    const change = (name: string, fields: object) => full.changeSharing({ ...PLACE, name, conditions: {}, ...fields });
    for (const [name, fields] of [
      ['a', read('fourth')],
      ['b', read('.none')],
    ] as const)
      await expect(change(name, fields)).rejects.toMatchObject({ code: 'no-space' });
    for (const fields of [read('other'), { link: '' }, read('.none'), { grants: [] }])
      expect(await change('a', fields)).toBeNull();
    for (const members of ['other', ''])
      await full.changeAccount({ account: 'demo', headers: { 'x-account-group-team': members } });
    expect(sharingKeys()).toEqual([]);
  });

  it('is not granted again by a late retry', async () => {
    const { objects, share, status } = await newSharers(['a']);
    const request = { ...PLACE, name: 'a', conditions: {}, ...read('other') };
    const once = { attempt: { id: `${objects.stamp()}x`, isRetry: false }, name: 'changeSharing', request } as const;
    await objects.once(once);
    expect(await status('bob', `GET ${BOX}/a`)).toBe(200);
    await share('a', '');
    await objects.once(once);
    expect(await status('bob', `GET ${BOX}/a`)).toBe(403);
  });

  it('is refused beyond the limit of its container, where others can still change', async () => {
    const { table, share, status } = await newSharers([]);
    await share('a', 'read=other');
    const put = [tallyEntry(PLACE, { count: SHARING_LIMITS.paths, modifiedAtMs: 0, revision: 1 })];
    await table.change([], () => ({ result: null, put, remove: [] }));
    expect(await status('anna', `POST ${BOX}/b?update`, { 'x-object-sharing': 'read=other' })).toBe(400);
    await share('a', 'read=third');
    // The count is now wrong, which must not make the deletion spin.
    expect(await status('anna', `DELETE ${BOX}`)).toBe(500);
  });
});

describe('the next holder of a name', () => {
  function sharesOf({ objects }: Sharers): AccountShares {
    const cleanup = new NameCleanup(objects, async () => true);
    const ask = ((name: 'look' | 'whileVacant', request: never) =>
      name === 'look' ? objects.look(request) : cleanup.run(request)) as IndexCaller;
    return new AccountShares({ table: () => ({}) as never, level: 8 }, ask);
  }

  it('gets no access, and the share above a revoked one does not take its place', async () => {
    const world = await newSharers(['a/x', 'a/secret/y', 'b', 'c', 'd']);
    const readers = async (name: string) =>
      (await world.must(`HEAD ${BOX}/${name}`)).headers['x-object-sharing'] ?? null;
    await world.group('team', 'AUTH_other,other:bea,others');
    await world.share('a', 'read=*,third');
    await world.share('a/secret', 'read=other:bob');
    await world.share('b', 'read=other;write=others,other:bea');
    await world.share('c', 'read=AUTH_other');
    await sharesOf(world).revokeReceived('*', null);
    await sharesOf(world).revokeReceived('other', 'bea');
    expect(await readers('b')).toBe('read=other;write=others');
    await sharesOf(world).revokeReceived('other', null);
    const shares = await Promise.all(['a/x', 'a/secret/y', 'b', 'c'].map(readers));
    expect(shares).toEqual(['read=*,third', 'read=.none', 'write=others', null]);
    expect((await world.must('HEAD demo')).headers['x-account-group-team']).toBe('others');
  });

  it('gives no access', async () => {
    const world = await newSharers(['a', 'b']);
    await world.group('team', 'other');
    await world.share('a', 'read=third');
    await world.publish('b');
    await world.must('PUT demo/second');
    await world.must('PUT demo/second/x', { 'x-object-public': 'true' });
    await sharesOf(world).revokeGiven('demo');
    expect([world.sharingKeys(), await world.list('anna', BOX)]).toEqual([[], ['a', 'b']]);
  });
});
