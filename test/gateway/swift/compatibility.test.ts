/** Requests that Swift accepts although they are unusual. The expected results follow Swift's source. */
import { beforeEach, describe, expect, it } from 'vitest';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type RequestHeaders, send } from './client.ts';
import { Users } from './users.ts';
import { newWorld, type World } from './world.ts';

const users = new Users(systemClock);
const token = await users.add('demo:anna', 'owner');
let world: World;

const request = (method: string, path: string, headers: RequestHeaders = {}) =>
  send(world.swift, { method, path, headers }, token);
const put = (path: string, body = 'content') => send(world.swift, { method: 'PUT', path, body }, token);
const textOf = async (path: string) => String((await request('GET', path)).body);

beforeEach(async () => {
  world = newWorld(systemClock, { authentication: users.authentication });
  await request('PUT', 'demo/box');
  await put('demo/box/a');
});

describe('the format of a listing', () => {
  it.each([
    ['application/json, text/plain, */*', 'application/json'],
    ['text/plain, application/json', 'text/plain'],
    ['*/*, application/json', 'application/json'],
    ['application/json;q=0.5, application/xml', 'application/xml'],
    ['application/json; charset=utf-8; q=0.5, */*', 'text/plain'],
    ['text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8', 'application/xml'],
    ['text/html, image/gif, *; q=.2, */*; q=.2', 'text/plain'],
    ['text/plain;q=0, */*', 'application/json'],
    ['Application/JSON', 'application/json'],
    ['application/*', 'application/json'],
    ['text/*', 'text/plain'],
    ['', 'text/plain'],
  ])('for Accept: %s is %s', async (accept, type) => {
    for (const path of ['demo', 'demo/box'])
      expect((await request('GET', path, { accept })).headers['content-type']).toBe(`${type}; charset=utf-8`);
  });

  it.each(['application/json;q=0', 'application/json-seq', 'image/*'])(
    'for Accept: %s is not acceptable',
    async (accept) => {
      expect((await request('GET', 'demo/box', { accept })).status).toBe(406);
    },
  );

  it.each([
    ['JSON', 'application/json'],
    ['', 'application/xml'],
    ['unknown', 'text/plain'],
  ])('for ?format=%s with Accept: application/xml is %s', async (format, type) => {
    expect(
      (await request('GET', `demo/box?format=${format}`, { accept: 'application/xml' })).headers['content-type'],
    ).toBe(`${type}; charset=utf-8`);
  });
});

describe('an encoded slash', () => {
  it.each(['demo/box%2Fa', 'demo/box%2fa', 'demo%2Fbox%2Fa'])('separates the names in %s', async (path) => {
    expect(await textOf(path)).toBe('content');
  });

  it('is decoded only once', async () => {
    expect((await request('GET', 'demo/box%252Fa')).status).toBe(404);
  });

  it('creates no container with a slash in its name', async () => {
    expect((await put('demo/x%2Fy', '')).status).toBe(404);
    expect(await textOf('demo')).toBe('box\nsnapshots\n');
  });

  it('separates the names in the headers of a copy', async () => {
    await request('COPY', 'demo/box/a', { destination: '%2Fbox%2Fb%2Fc' });
    await request('PUT', 'demo/box/d', { 'x-copy-from': 'box%2Fb/c' });
    expect(await textOf('demo/box')).toBe('a\nb/c\nd\n');
  });

  it('still reaches a container that 0.3.0 created with a slash, until it is deleted', async () => {
    await world.objects.changeContainer({ account: 'demo', container: 'box/old', headers: {}, mayCreate: true });
    await put('demo/box%2Fold/b', 'kept');
    expect([await textOf('demo/box%2Fold'), await textOf('demo/box%2Fold/b'), await textOf('demo/box')]).toEqual([
      'b\n',
      'kept',
      'a\n',
    ]);
    for (const path of ['demo/box%2Fold/b', 'demo/box%2Fold']) expect((await request('DELETE', path)).status).toBe(204);
    await put('demo/box%2Fold');
    expect(await textOf('demo/box')).toBe('a\nold\n');
  });
});

describe('a percent sign that starts no escape', () => {
  it.each([
    ['100%', '100%'],
    ['100%.jpg', '100%.jpg'],
    ['%zz%4', '%zz%4'],
    ['%%41', '%A'],
  ])('in %s is part of the name %s', async (sent, name) => {
    await put(`demo/box/${sent}`, 'uploaded');
    expect(await textOf(`demo/box/${encodeURIComponent(name)}`)).toBe('uploaded');
    await request('COPY', 'demo/box/a', { destination: `box/${sent}` });
    expect(await textOf(`demo/box/${encodeURIComponent(name)}`)).toBe('content');
  });
});

describe('the content type of an upload without one', () => {
  it.each([
    ['a.docx', 'application/vnd.openxmlformats-officedocument.wordprocessingml.document'],
    ['b/A.XLS', 'application/vnd.ms-excel'],
    ['a.tar', 'application/x-tar'],
    ['a.txt', 'text/plain'],
    ['a.wav', 'audio/x-wav'],
    ['html', 'application/octet-stream'],
    ['a.txt/b', 'application/octet-stream'],
  ])('for %s is %s', async (name, type) => {
    await put(`demo/box/${name}`);
    expect((await request('HEAD', `demo/box/${name}`)).headers['content-type']).toBe(type);
  });
});
