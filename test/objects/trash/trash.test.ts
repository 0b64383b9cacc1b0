/** The trash of a bucket, through its HTTP API. */
import { describe, expect, it, vi } from 'vitest';
import { encodeLifecycle, type LifecycleRule } from '../../../src/objects/lifecycle/rules.ts';
import { longOnly } from '../../support/long-only.ts';
import { BOX, HOUR_MS, newTrash } from './fixture.ts';

const rules = (rule: Partial<LifecycleRule>) =>
  ({ ...BOX, kind: 'lifecycle', text: encodeLifecycle([{ id: 'r', isEnabled: true, filter: {}, ...rule }]) }) as const;

describe('the retention', () => {
  it('counts from the deletion or overwrite, and leaves a bucket that can be removed', async () => {
    const { put, remove, walkAfter, versions, read, call, owner, keyLetters, empty } = await newTrash();
    for (const name of ['gone', 'kept']) await put(name, 'old');
    await walkAfter(11);
    await remove('gone');
    await put('kept', 'new');
    expect((await call('GET', '=list')).objects).toMatchObject([
      { name: 'gone', bytes: 3, deletedAt: '2026-01-01T11:00:00.000Z', expiresAt: '2026-01-01T21:00:00.000Z' },
    ]);
    await walkAfter(9.75);
    expect(await versions()).toHaveLength(4);
    await walkAfter(0.25);
    expect(await call('GET', '')).toMatchObject({ trashBytes: 0 });
    await walkAfter(0.25);
    expect([(await versions()).length, await read('kept')]).toEqual([1, 'new']);
    await remove('kept');
    expect((await owner('DELETE', '/box')).status).toBe(409);
    await empty();
    expect((await owner('DELETE', '/box')).status).toBe(204);
    expect(keyLetters()).not.toMatch(/[kv]/);
  });

  it('needs confirmation to start or shorten over versions, and deletes nothing when it ends', async () => {
    const { put, remove, walkAfter, deleted, owner } = await newTrash();
    const set = async (value: string) => (await owner('POST', `/box?trash=set&retention=${value}`)).status;
    await put('a', 'text');
    expect(await set('7200')).toBe(200);
    await remove('a');
    const statuses: number[] = [];
    for (const value of ['7199', '7200', '9000', 'off', '9000']) statuses.push(await set(value));
    expect(statuses).toEqual([409, 200, 200, 200, 409]);
    await walkAfter(12);
    expect(await deleted()).toEqual(['a']);
    await set('9000&confirm=true');
    await walkAfter(0);
    expect(await deleted()).toEqual([]);
  });

  it.each(['off', '90000'])('spares what the walk has selected before it became %s', async (value) => {
    const { put, remove, walkAfter, deleted, call, walker } = await newTrash();
    await put('a', 'text');
    await remove('a');
    const onObject = walker.onObject.bind(walker);
    const step = vi
      .spyOn(walker, 'onObject')
      .mockImplementationOnce((...args) => call('POST', `=set&retention=${value}`).then(() => onObject(...args)));
    await walkAfter(11);
    expect([step.mock.calls.length, await deleted()]).toEqual([1, ['a']]);
  });

  it('applies beside lifecycle rules, even damaged ones, and a restored object escapes its rule', async () => {
    const { put, walkAfter, deleted, objects, clock, restore, read, remove } = await newTrash();
    const uploaded = await put('log', 'text');
    await objects.changeConfiguration(rules({ expiration: { dateMs: clock.wallMs() } }));
    await walkAfter(1);
    expect(await deleted()).toEqual(['log']);
    await restore();
    expect((await objects.look({ ...BOX, name: 'log' })).object?.modifiedAtMs).toBe(clock.wallMs());
    await objects.changeConfiguration({ ...BOX, kind: 'lifecycle', text: 'damaged' });
    await remove('log');
    await walkAfter(11);
    expect(await read(`log?version-id=${uploaded}`)).toBe(404);
  });

  it('shows the earlier expiry of a lifecycle rule', async () => {
    const { put, remove, objects, call } = await newTrash();
    await call('POST', '=set&retention=864000');
    await objects.changeConfiguration(rules({ noncurrent: { days: 1 } }));
    await put('a', 'text');
    await remove('a');
    expect(await call('GET', '')).toMatchObject({ retentionSeconds: 864_000, lifecycleRules: ['r'] });
    expect((await call('GET', '=list')).objects[0].expiresAt).toBe('2026-01-03T00:00:00.000Z');
  });
});

describe('the list', () => {
  it('omits moved objects, but not one that has left the account or whose name is in use again', async () => {
    const { put, remove, move, deleted, other, operator, objects, call } = await newTrash();
    for (const name of ['a', 'ab', 'd/1', 'd/2', 'live', 'moved', 'taken']) await put(name, 'text');
    await move('moved', 'new');
    await remove('a', 'ab', 'd/1', 'd/2', 'live', 'moved', 'never');
    await put('live', 'again');
    await objects.changeContainer({ account: 'ops', container: 'box', headers: {}, mayCreate: true });
    await operator('MOVE', '/box/taken', { destination: 'box/x', 'destination-account': 'AUTH_ops' });
    expect(await deleted()).toEqual(['a', 'ab', 'd/1', 'd/2', 'live', 'taken']);
    expect(await deleted('&name=a')).toEqual(['a']);
    expect(await call('GET', '=list&shallow=true')).toMatchObject({ folders: ['d/'], objects: { length: 4 } });
    await put('shared', 'text', { 'x-object-sharing': 'write=other' });
    for (const path of ['/box?trash', '/box?trash=list', '?usage']) expect((await other('GET', path)).status).toBe(403);
  });

  longOnly(it)('pages through many names and through one name with many versions', async () => {
    const { put, objects, table, deleted, call, all, restore, empty, read, moment, keyLetters } = await newTrash();
    const names = ['a', ...Array.from({ length: 140 }, (_, each) => `d/${100 + each}`), 'e'];
    const remove = (name: string) => objects.remove({ ...BOX, name, conditions: {} });
    for (const name of names) await put(name, '');
    const at = moment();
    for (const name of [...names, ...Array(399).fill('a')]) await remove(name);
    [table.scanned, table.sliceEntries] = [0, 7];
    expect(await call('GET', '=list')).toMatchObject({ objects: [] });
    expect(table.scanned).toBe(400);
    expect(await deleted()).toEqual(names);
    expect(await all('GET', '=list&shallow=true')).toMatchObject({ folders: ['d/'], objects: { length: 2 } });
    expect([(await restore(`&at=${at}`)).restored, await read('a')]).toEqual([names.length, '']);
    for (const name of names) await remove(name);
    table.sliceEntries = 100;
    expect(await empty()).toMatchObject({ deleted: names.length + 1 });
    expect(keyLetters()).not.toMatch(/[ov]/);
  });

  it('refuses a request that could select more than its client means', async () => {
    const { put, remove, owner, deleted, read } = await newTrash();
    for (const name of ['a', 'b']) await put(name, 'text');
    await remove('a');
    const empties = ['prefx=z', 'name=', 'name=a&prefix=z', 'prefix=&prefix=z', 'prefix=%00', 'horizon=', 'cursor=*'];
    const others = ['restore&at=2026-02-30T00:00:00Z', 'restore&at=', 'set&retention=0', 'set', 'constructor'];
    for (const query of [...empties.map((each) => `empty&${each}`), ...others])
      expect((await owner('POST', `/box?trash=${query}`)).status, query).toBe(400);
    expect((await owner('GET', '/box?trash=empty')).status).toBe(405);
    expect((await owner('DELETE', '/box/b?trash')).status).toBe(400);
    expect([await deleted(), await read('b')]).toEqual([['a'], 'text']);
  });
});

describe('a restore', () => {
  it('undeletes at a full quota and on a full store, and reports a copy that does not fit', async () => {
    const { put, remove, restore, read, moment, operator, owner, objects } = await newTrash();
    await operator('POST', '', { 'x-account-meta-quota-bytes': '9' });
    for (const name of ['a', 'b']) await put(name, 'old');
    const at = moment();
    await put('b', 'new');
    await remove('a', 'a');
    const usage = JSON.parse(String((await owner('GET', '?usage')).body));
    expect(usage).toMatchObject({ usedBytes: 9, quotaBytes: 9, trashBytes: 6, buckets: [{ trashBytes: 6 }] });
    Object.assign(objects.options, { admit: () => expect.fail('the step needs free space') });
    expect(await restore(`&at=${at}`)).toMatchObject({ restored: 1, skipped: [{ name: 'b', reason: 'over-quota' }] });
    expect([await read('a'), await read('b')]).toEqual(['old', 'new']);
  });

  it('returns to a point in time, deletes no version, and can be repeated', async () => {
    const { put, remove, move, restore, read, moment, owner, versions } = await newTrash();
    const names = ['both', 'deleted', 'moved', 'overwritten', 'same', 'touched'];
    for (const content of ['first', 'then']) for (const name of [...names, 'earlier']) await put(name, content);
    await remove('earlier');
    const at = moment();
    await owner('POST', '/box/touched', { 'x-object-meta-color': 'red' });
    for (const name of ['both', 'overwritten', 'newer', 'passing']) await put(name, 'later');
    await remove('both', 'deleted', 'passing');
    await move('moved', 'target');
    const ids = async () => (await versions()).filter(({ bytes }) => bytes > 0).map(({ version_id }) => version_id);
    const before = await ids();
    expect(await restore(`&at=${at}`)).toMatchObject({ restored: 4, skipped: [] });
    for (const name of [...names, 'target']) expect(await read(name), name).toBe('then');
    expect(await Promise.all(['newer', 'earlier', 'passing'].map(read))).toEqual(['later', 404, 404]);
    expect(await ids()).toEqual(expect.arrayContaining(before));
    expect(await restore(`&at=${at}`)).toMatchObject({ restored: 0, skipped: [] });
    expect([(await restore(`&since=${at}`)).restored, await read('passing')]).toEqual([1, 'later']);
  });

  it.each(['before', 'after'])('never replaces an upload that arrives %s its scan', async (when) => {
    const { put, remove, call, read, moment, afterScan } = await newTrash();
    const names = ['again', 'both', 'deleted', 'overwritten'];
    for (const name of names) await put(name, 'old');
    const at = moment();
    for (const name of ['both', 'overwritten']) await put(name, 'later');
    await remove('again', 'both', 'deleted');
    const { horizon } = await call('GET', '');
    const upload = () => Promise.all(names.map((name) => put(name, 'racing'))).then(() => remove('again'));
    await (when === 'before' ? upload() : afterScan('restorableVersions', upload));
    const { skipped } = await call('POST', `=restore&at=${at}&horizon=${horizon}`);
    expect(skipped).toEqual(names.map((name) => ({ name, reason: 'changed' })));
    expect(await Promise.all(names.map(read))).toEqual([404, 'racing', 'racing', 'racing']);
  });

  it('does not replace the null version while versioning is suspended', async () => {
    const { put, call, owner, moment, restore, read } = await newTrash();
    const suspend = async () => (await owner('POST', '/box', { 'x-versions-enabled': 'false' })).status;
    await put('a', 'old');
    const at = moment();
    expect(await suspend()).toBe(409);
    await call('POST', '=set&retention=off');
    expect(await suspend()).toBe(204);
    await put('a', 'new');
    expect([(await restore(`&at=${at}`)).skipped[0].reason, await read('a')]).toEqual(['versioning-suspended', 'new']);
  });

  it('revives no public ACL or expiry, and on request no link or share', async () => {
    const { put, remove, restore, objects, other, keyLetters } = await newTrash();
    await put('a', 'text', { 'x-object-public': 'true', 'x-object-sharing': 'read=other', 'x-delete-after': '60' });
    await objects.changeAttributes({ ...BOX, name: 'a', change: { isPublic: true } });
    expect(keyLetters()).toMatch(/p.*x.*y/);
    await remove('a');
    expect(await restore('&keep-access=false')).toMatchObject({ restored: 1 });
    expect(keyLetters()).not.toMatch(/[pxy]/);
    expect((await other('GET', '/box/a')).status).toBe(403);
  });

  it.each([{ 'x-object-sharing': 'read=other' }, { 'x-object-public': 'folder' }])(
    'does not open a hidden object to %o',
    async (opening) => {
      const { put, remove, restore, owner, other, moment, afterScan } = await newTrash();
      const hide = (grants: string) =>
        owner('POST', '/box/notes/private?update', { 'x-object-sharing': grants, 'x-allow-exposure': 'true' });
      await put('notes/private/a', 'secret');
      await put('notes/plan', 'keeps the link');
      await owner('POST', '/box/notes?update', opening);
      await hide('read=demo:carl');
      const at = moment();
      await put('notes/private/a', 'later');
      await remove('notes/private/a');
      expect(await restore()).toMatchObject({ restored: 1 });
      expect((await other('GET', '/box/notes/private/a')).status).toBe(403);
      await remove('notes/private/a');
      afterScan('restorableVersions', () => hide(''));
      expect(await restore()).toMatchObject({ restored: 0 });
      await remove('notes/private/a');
      for (const query of ['', `&at=${at}`])
        expect((await restore(query)).skipped).toMatchObject([{ reason: 'would-expose', path: 'notes' }]);
      expect(await restore('&expose=true')).toMatchObject({ restored: 1 });
    },
  );

  it.each(['a', 'z'])("does not return a folder's share beside the older file %s, which never had it", async (name) => {
    const { put, remove, restore, owner, other } = await newTrash();
    await put(`notes/${name}`, 'secret');
    await put('notes/plan', 'shared');
    await remove(`notes/${name}`);
    await owner('POST', '/box/notes?update', { 'x-object-sharing': 'read=other' });
    await remove('notes/plan');
    await restore();
    expect(String((await other('GET', `/box/notes/${name}`)).body)).not.toBe('secret');
    expect((await owner('GET', '/box/notes/plan')).status).toBe(200);
  });

  it('judges the earlier content of a moved file by the share that the same restore has returned', async () => {
    const { put, remove, move, moment, restore, owner, read } = await newTrash();
    await put('copied', 'first');
    await put('draft/a', 'secret');
    const at = moment();
    await remove('copied');
    await put('copied', 'second');
    await put('draft/a', 'shared');
    await move('draft/a', 'final/a');
    await owner('POST', '/box/final?update', { 'x-object-sharing': 'read=other' });
    await remove('final/a');
    const result = await restore(`&at=${at}`);
    expect([await read('copied'), await read('final/a')]).toEqual(['first', 'shared']);
    expect(result).toMatchObject({ returned: 1, skipped: [{ name: 'final/a', reason: 'would-expose' }] });
  });

  it("copies a manifest once, and never with another user's rights", async () => {
    const { put, operator, moment, restore, read } = await newTrash();
    await put('part', 'text');
    await put('static?multipart-manifest=put', JSON.stringify([{ path: 'box/part' }]));
    await put('dynamic', '', { 'x-object-manifest': 'box/part' });
    await operator('PUT', '/box/foreign', { 'x-object-manifest': 'box/par' });
    const at = moment();
    for (const name of ['static', 'dynamic', 'foreign']) await put(name, 'new');
    for (const restored of [2, 0])
      expect(await restore(`&at=${at}`)).toMatchObject({ restored, skipped: [{ reason: 'other-writer' }] });
    expect(await Promise.all(['static', 'dynamic', 'foreign'].map(read))).toEqual(['text', 'text', 'new']);
  });
});

describe('emptying', () => {
  it('spares locked versions, and those of live and moved objects', async () => {
    const { put, remove, move, empty, objects, clock, versions, walkAfter, restore, read } = await newTrash();
    await objects.changeContainer({ ...BOX, headers: {}, mayCreate: false, lock: {} });
    for (const content of ['old', 'new'])
      for (const name of ['gone', 'held', 'live', 'moved', 'retained']) await put(name, content);
    const retention = { mode: 'GOVERNANCE', untilMs: clock.wallMs() + 20 * HOUR_MS } as const;
    await objects.changeAttributes({ ...BOX, name: 'retained', change: { retention } });
    await objects.changeAttributes({ ...BOX, name: 'held', change: { hasLegalHold: true } });
    await move('moved', 'target');
    await remove('gone', 'held', 'retained');
    const left = async () => (await versions()).flatMap(({ name, bytes }) => (bytes > 0 ? name : [])).join(' ');
    const skipped = ['retained', 'held'].map((name) => ({ name, reason: 'locked' }));
    expect(await empty()).toMatchObject({ deleted: 4, freedBytes: 12, skipped });
    expect(await left()).toBe('held live live moved moved retained target');
    expect(await empty('&all-versions=true')).toMatchObject({ deleted: 3, skipped });
    await walkAfter(11);
    expect([await left(), await read('held')]).toEqual(['held live retained target', 404]);
    expect([(await restore()).restored, await read('held')]).toEqual([2, 'new']);
  });

  it('spares a name that is restored, uploaded or deleted again after its scan', async () => {
    const { put, remove, empty, restore, afterScan, versions } = await newTrash();
    const names = ['r-again', 'restored', 'uploaded'];
    for (const name of [...names, ...names]) await put(name, 'old');
    await remove(...names);
    afterScan('purgeableVersions', async () => {
      await restore('&prefix=r');
      await put('uploaded', 'new');
      await remove('r-again');
    });
    expect(await empty()).toMatchObject({ deleted: 0 });
    expect((await versions()).filter(({ bytes }) => bytes > 0)).toHaveLength(7);
  });

  it('leaves the last version when it is interrupted, and nothing for a restore that it overtakes', async () => {
    const { put, remove, call, table, restore, read, afterScan, empty } = await newTrash();
    for (const content of ['1', '2', '3']) await put('a', content);
    await remove('a');
    table.sliceEntries = 2;
    expect(await call('POST', '=empty')).toMatchObject({ deleted: 2 });
    await restore();
    expect(await read('a')).toBe('3');
    await remove('a');
    afterScan('restorableVersions', () => empty());
    expect([(await restore()).restored, await read('a')]).toEqual([0, 404]);
  });
});

it("obeys a policy's Deny for each object", async () => {
  const { put, remove, deny, restore, empty, owner, objects, versions } = await newTrash();
  await put('a', 'text');
  await objects.changeAttributes({ ...BOX, name: 'a', change: { tags: [{ key: 'k', value: 'v' }] } });
  await remove('a');
  const denied = { skipped: [{ name: 'a', reason: 'forbidden' }] };
  await deny('s3:PutObject');
  expect(await restore()).toMatchObject(denied);
  await deny('s3:GetObjectVersion', '/*', { StringEquals: { 's3:ExistingObjectTag/k': 'v' } });
  expect(await restore()).toMatchObject(denied);
  await deny('s3:ListBucketVersions', '');
  expect((await owner('GET', '/box?trash=list')).status).toBe(403);
  await deny('s3:PutLifecycleConfiguration', '');
  expect((await owner('POST', '/box?trash=set&retention=off')).status).toBe(403);
  await deny('s3:DeleteObjectVersion');
  expect(await empty()).toMatchObject(denied);
  expect([(await restore()).restored, (await versions()).length]).toEqual([1, 3]);
});
