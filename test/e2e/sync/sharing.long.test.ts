/** Shares and public links on three nodes: each change is made at one gateway, and has its effect at the others. */
import { expect } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { isGatewayUp } from '../support/object-clients.ts';
import { eventually } from '../support/wait.ts';

daemonTest('a share holds at every node until it is revoked, and no later account inherits it', async () => {
  const cluster = await startCluster();
  /** Creates an account, whose user sends its requests to one node. */
  async function account(node: string, name: string, ...flags: string[]) {
    const create = ['account', 'create', name, ...flags];
    const { key, authUrl } = await cluster.jsonVia<{ key: string; authUrl: string }>(node, ...create);
    await eventually('the object gateway runs', () => isGatewayUp(authUrl));
    const { headers } = await fetch(authUrl, { headers: { 'x-auth-user': `${name}:admin`, 'x-auth-key': key } });
    const { origin } = new URL(authUrl);
    async function request(method: string, path: string, more: Record<string, string> = {}, body?: string) {
      const sent = { method, headers: { ...more, 'x-auth-token': headers.get('x-auth-token')! }, body: body ?? null };
      const response = await fetch(`${origin}/v1/${path}`, sent);
      return { status: response.status, headers: response.headers, text: await response.text() };
    }
    return { origin, request, status: async (path: string) => (await request('GET', path)).status };
  }
  const BOX = 'AUTH_demo/box';
  const anna = await account('n1', 'demo');
  const bob = await account('n2', 'other');
  const eve = await account('n3', 'third');
  const post = async (name: string, headers: Record<string, string>) =>
    expect((await anna.request('POST', `${BOX}/${name}?update`, headers)).status).toBe(202);
  await anna.request('PUT', BOX);
  for (const name of ['a/x', 'ab', 'published']) await anna.request('PUT', `${BOX}/${name}`, {}, name);

  await post('a', { 'x-object-sharing': 'write=other' });
  expect([await bob.status(`${BOX}/a/x`), await bob.status(`${BOX}/ab`), await eve.status(`${BOX}/a/x`)]).toEqual([
    200, 403, 403,
  ]);
  expect((await bob.request('PUT', `${BOX}/a/y`, {}, 'y')).status).toBe(201);
  const listings = await Promise.all(['', 'AUTH_demo', BOX].map((path) => bob.request('GET', path)));
  expect(listings.map(({ text }) => text)).toEqual(['AUTH_demo\n', 'box\n', 'a/\na/x\na/y\n']);
  await post('a', { 'x-object-sharing': '' });
  expect([await bob.status(`${BOX}/a/x`), await bob.status(BOX)]).toEqual([403, 403]);

  await post('published', { 'x-object-public': 'true' });
  const url = (await anna.request('HEAD', `${BOX}/published`)).headers.get('x-object-public')!;
  const link = () => fetch(url.replace(anna.origin, eve.origin));
  expect(await (await link()).text()).toBe('published');
  await post('a', { 'x-object-sharing': 'read=other,third' });

  await cluster.json('account', 'create', 'other', '--user', 'later');
  await post('ab', { 'x-object-sharing': 'read=other:admin,other:later' });
  await cluster.json('account', 'rm', 'other:later');
  await cluster.json('account', 'create', 'other', '--user', 'later');
  expect((await anna.request('HEAD', `${BOX}/ab`)).headers.get('x-object-sharing')).toBe('read=other:admin');
  await cluster.json('account', 'rm', 'other:later');
  await cluster.json('account', 'rm', 'other:admin');
  expect([await (await account('n2', 'other')).status(`${BOX}/a/x`), await eve.status(`${BOX}/a/x`)]).toEqual([
    403, 200,
  ]);
  await cluster.json('account', 'rm', 'demo:admin');
  const next = await account('n1', 'demo', '--reuse');
  expect([await next.status(`${BOX}/a/x`), await eve.status(`${BOX}/a/x`), (await link()).status]).toEqual([
    200, 403, 404,
  ]);

  await next.request('POST', `${BOX}/a?update`, { 'x-object-sharing': 'read=third' });
  expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
  await cluster.json('account', 'rm', 'demo', '--purge');
  expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
  const last = await account('n1', 'demo');
  await last.request('PUT', BOX);
  await last.request('PUT', `${BOX}/a/x`, {}, 'new');
  expect([await last.status(`${BOX}/a/x`), await eve.status(`${BOX}/a/x`)]).toEqual([200, 403]);
});
