/** Server-side copies: conditions, ranges and metadata, for each of the three ways in which the handler copies. */
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ObjectService } from '../../../src/objects/index.ts';
import type { RequestHeaders } from './client.ts';
import { contentOf, newTenants, SNAPSHOT_CONTENT, type Tenants } from './tenants.ts';

const CONTENT = contentOf('demo/box');
const TARGET = 'demo/private/report';

let tenants: Tenants;

beforeEach(async () => {
  tenants = await newTenants();
});

const get = (path: string) => tenants.asOperator({ method: 'GET', path });
const copy = (path: string, headers: RequestHeaders) => tenants.asOperator({ method: 'COPY', path, headers });

describe.each([
  ['a whole object', 'demo/box/report', {}, CONTENT],
  ['the start of an object', 'demo/box/report', { range: 'bytes=0-3' }, CONTENT.slice(0, 4)],
  ['the end of an object', 'demo/box/report', { range: 'bytes=4-' }, CONTENT.slice(4)],
  ['a whole snapshot', 'demo/snapshots/demo-disk', {}, SNAPSHOT_CONTENT],
  ['the start of a snapshot', 'demo/snapshots/demo-disk', { range: 'bytes=0-3' }, SNAPSHOT_CONTENT.slice(0, 4)],
])('a copy of %s', (_, source, range, content) => {
  const copyTo = async (destination: string, headers: RequestHeaders = {}) =>
    (await copy(source, { destination, ...range, ...headers })).status;

  it('applies If-None-Match: * to the target and all other conditions to the source', async () => {
    const etag = String((await get(source)).headers['etag']);
    const unmet = [
      { 'if-none-match': '*' },
      { 'if-none-match': etag },
      { 'if-match': 'other' },
      { 'if-unmodified-since': new Date(0).toUTCString() },
    ];
    for (const headers of unmet) expect(await copyTo('private/report', headers), JSON.stringify(headers)).toBe(412);
    expect(String((await get(TARGET)).body)).toBe(contentOf('demo/private'));
    expect(await copyTo('private/new', { 'if-none-match': '*', 'if-match': etag })).toBe(201);
    expect(await copyTo('private/report', { 'if-none-match': 'other' })).toBe(201);
    expect(String((await get(TARGET)).body)).toBe(content);
  });

  it('keeps the type and the metadata of the source, unless the request replaces them', async () => {
    const { headers } = await get(source);
    const copied = async (changes: RequestHeaders) => {
      expect(await copyTo('private/report', changes)).toBe(201);
      const target = (await get(TARGET)).headers;
      return [target['content-type'], target['x-object-meta-note'], target['x-object-meta-added']];
    };
    expect(await copied({ 'x-object-meta-added': '1' })).toEqual([
      headers['content-type'],
      headers['x-object-meta-note'],
      '1',
    ]);
    expect(await copied({ 'content-type': 'text/x-own', 'x-fresh-metadata': 'true' })).toEqual([
      'text/x-own',
      undefined,
      undefined,
    ]);
  });
});

describe('a copy', () => {
  it.each([
    [{ range: 'bytes=0-1,4-5' }, 416],
    [{ range: 'bytes=999-' }, 416],
    [{ destination: `private/${'x'.repeat(1025)}` }, 400],
    [{ destination: 'private' }, 412],
    [{ destination: 'private/%ff.jpg' }, 412],
    [{ 'destination-account': '%ff' }, 412],
    [{ 'destination-account': 'AUTH_' }, 412],
  ])('with invalid headers is refused and changes nothing (%#)', async (headers, status) => {
    const request = { method: 'COPY', path: 'demo/box/report', headers: { destination: 'private/report', ...headers } };
    expect(await tenants.attempt(request, await tenants.users.add('demo:anna', 'owner'))).toMatchObject({
      status,
      hasChanged: false,
    });
  });

  it('of a whole object or snapshot writes no block', async () => {
    const before = await tenants.usedBytes();
    for (const source of ['demo/box/report', 'demo/snapshots/demo-disk'])
      expect((await copy(source, { destination: 'private/new' })).status).toBe(201);
    expect(await tenants.usedBytes()).toBe(before);
  });

  it('of a copy of a snapshot has the content of the snapshot', async () => {
    await copy('demo/snapshots/demo-disk', { destination: 'box/image' });
    expect((await copy('demo/box/image', { destination: 'private/report' })).status).toBe(201);
    expect(String((await get(TARGET)).body)).toBe(SNAPSHOT_CONTENT);
  });
});

describe.each([
  ['a copy of a snapshot', 'copySnapshot', {}, 'newer'],
  ['a range', 'commit', { range: 'bytes=0-2' }, 'new'],
] as const)('an in-place copy of %s, overtaken by an upload,', (_, call, headers, content) => {
  const IMAGE = 'demo/box/image';

  beforeEach(async () => {
    await copy('demo/snapshots/demo-disk', { destination: 'box/image' });
    const spy = vi.spyOn(ObjectService.prototype, call).mockImplementationOnce(async function (
      this: ObjectService,
      request: unknown,
    ) {
      expect((await tenants.asOperator({ method: 'PUT', path: IMAGE, body: 'newer' })).status).toBe(201);
      return this[call](request as never);
    });
    onTestFinished(() => spy.mockRestore());
  });

  it('copies the newer object', async () => {
    expect((await copy(IMAGE, { destination: 'box/image', ...headers })).status).toBe(201);
    expect(String((await get(IMAGE)).body)).toBe(content);
  });

  it('is refused if it has If-Match', async () => {
    const etag = String((await get(IMAGE)).headers.etag);
    expect((await copy(IMAGE, { destination: 'box/image', 'if-match': etag, ...headers })).status).toBe(412);
    expect(String((await get(IMAGE)).body)).toBe('newer');
  });
});

describe.each([
  ['a copy of a snapshot', 'copySnapshot', {}],
  ['a range', 'commit', { range: 'bytes=0-2' }],
] as const)('a copy of %s', (_, call, range) => {
  const IMAGE = 'demo/box/image';
  const post = (headers: RequestHeaders) => tenants.asOperator({ method: 'POST', path: IMAGE, headers });
  const copyInPlace = async (headers: RequestHeaders = {}) =>
    (await copy(IMAGE, { destination: 'box/image', ...range, ...headers })).status;
  const metadata = (prefix: string, count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`x-object-meta-${prefix}${at}`, '1']));

  /** Runs `meanwhile` before each commit reaches the owner. */
  function beforeCommit(meanwhile: () => Promise<unknown>): void {
    const original = ObjectService.prototype[call];
    const spy = vi.spyOn(ObjectService.prototype, call).mockImplementation(async function (
      this: ObjectService,
      request: unknown,
    ) {
      await meanwhile();
      return original.call(this, request as never);
    });
    onTestFinished(() => spy.mockRestore());
  }

  beforeEach(async () => {
    await copy('demo/snapshots/demo-disk', { destination: 'box/image', 'x-object-meta-old': '1' });
  });

  it('onto itself keeps a concurrent POST, however many there are', async () => {
    const posted = { 'x-object-meta-posted': '1', 'content-type': 'text/x-posted', 'x-delete-at': '9000000000' };
    beforeCommit(() => post(posted));
    expect(await copyInPlace({ 'x-object-meta-copied': '1' })).toBe(201);
    const { headers } = await get(IMAGE);
    expect(headers).toMatchObject({ ...posted, 'x-object-meta-copied': '1' });
    expect(headers).not.toHaveProperty('x-object-meta-old');
  });

  it('onto itself does not bring back an object that was deleted meanwhile', async () => {
    beforeCommit(() => tenants.asOperator({ method: 'DELETE', path: IMAGE }));
    expect(await copyInPlace({ 'if-none-match': '*' })).toBe(412);
    expect(await copyInPlace()).toBe(404);
    expect((await get(IMAGE)).status).toBe(404);
  });

  it('keeps the expiry of its source', async () => {
    await post({ 'x-delete-at': '9000000000' });
    await copy(IMAGE, { destination: 'private/report', ...range });
    expect((await get(TARGET)).headers['x-delete-at']).toBe('9000000000');
  });

  it('cannot exceed the limits of metadata', async () => {
    beforeCommit(() => post(metadata('a', 50)));
    expect(await copyInPlace(metadata('b', 50))).toBe(400);
    expect((await copy(IMAGE, { destination: 'private/report', ...range, ...metadata('b', 50) })).status).toBe(400);
  });
});

it('a copy starts again if its source has become a copy of a snapshot', async () => {
  const spy = vi.spyOn(ObjectService.prototype, 'copy').mockImplementationOnce(async function (
    this: ObjectService,
    request,
  ) {
    await copy('demo/snapshots/demo-disk', { destination: 'box/report' });
    return this.copy(request);
  });
  onTestFinished(() => spy.mockRestore());
  expect((await copy('demo/box/report', { destination: 'private/report' })).status).toBe(201);
  expect(String((await get(TARGET)).body)).toBe(SNAPSHOT_CONTENT);
});
