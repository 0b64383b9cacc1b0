import { expect, it } from 'vitest';
import { loggablePath } from '../../../../src/gateway/object-http/access-log.ts';
import { startListeners } from './listeners.ts';

/** Returns the content, or the status of a refusal. */
async function download(url: string, headers = {}) {
  const response = await fetch(url, { headers });
  return response.ok ? response.text() : response.status;
}

it('expires, except for a begun download and a film, which end with the session', async () => {
  const { put, ticket, clock, session, signOut, call } = await startListeners();
  await put('film', '0123', { 'content-type': 'video/webm' });
  const user = await session();
  const [{ url }, film] = [await ticket({ name: 'film' }, user), await ticket({ name: 'film', inline: true }, user)];
  const etag = (await fetch(url)).headers.get('etag');
  const md5 = (await call('HEAD', '/v1/AUTH_demo/b/film')).headers.get('etag');
  const range = 'bytes=2-';
  const continued = () =>
    Promise.all([
      download(url, { range, 'if-range': etag }),
      download(url, { range, 'if-match': etag }),
      download(film.url, { range }),
    ]);
  clock.advance(300_000);
  for (const headers of [{}, { range }, { range, 'if-range': `"${md5}"` }, { 'if-match': '*' }])
    expect(await download(url, headers)).toBe(403);
  expect(await continued()).toEqual(['23', '23', '23']);
  await signOut(user);
  expect(await continued()).toEqual([403, 403, 403]);
});

it('serves one version, with the rights at the time of use', async () => {
  const { put, ticket, requestTicket, addUser, share, call, anna } = await startListeners();
  const bob = await addUser('other:bob');
  await put('x', 'first');
  expect((await requestTicket({ name: 'x' }, bob)).status).toBe(403);
  const unversioned = await ticket({ name: 'x' });
  await put('x', 'second');
  expect(await download(unversioned.url)).toBe(410);
  await call('POST', '/v1/AUTH_demo/b', { ...anna, 'x-versions-enabled': 'true' });
  await put('x', 'third');
  await share('x', 'read=other');
  const [own, shared] = [await ticket({ name: 'x' }), await ticket({ name: 'x' }, bob)];
  expect(await download(shared.url)).toBe('third');
  await put('x', 'fourth');
  expect([await download(own.url), await download(shared.url)]).toEqual(['third', 403]);
  expect(await download((await ticket({ name: 'x', versionId: 'null' })).url)).toBe('second');
  const last = await ticket({ name: 'x' }, bob);
  await share('x', '');
  expect(await download(last.url)).toBe(403);
});

it('is sandboxed, outside the scope of every service worker, unforgeable, and not logged', async () => {
  const { put, ticket, call } = await startListeners();
  await put('..', '<script>', { 'content-type': 'text/html', 'service-worker-allowed': '/' });
  expect((await call('HEAD', '/v1/AUTH_demo/b%2F..')).headers.has('service-worker-allowed')).toBe(false);
  const { url } = await ticket({ name: '..', inline: true });
  expect((await fetch(url)).headers.get('content-security-policy')).toBe('sandbox');
  expect(new URL('..', url).pathname).toBe('/');
  expect(await download(url, { 'service-worker': 'script' })).toBe(403);
  for (const forged of [url.replace('~demo~', '~other~'), url.replace('~demo~', '~demo~AAAA'), url.slice(0, 50)])
    expect(await download(forged)).toBe(403);
  expect((await fetch(url, { method: 'DELETE' })).status).toBe(405);
  expect(loggablePath(url)).toBe('/~ticket~REDACTED');
});

it('refuses invalid and missing targets when it is requested', async () => {
  const { requestTicket, core } = await startListeners();
  const invalid = [
    {},
    { name: 'a\0' },
    { name: '\ud800' },
    { name: 'x', version: 1 },
    { name: 'x', versionId: {} },
    { folder: 'a' },
    { folder: '', names: [] },
    { folder: '', names: [1] },
  ];
  for (const fields of invalid) expect((await requestTicket(fields)).status).toBe(400);
  for (const fields of [{ name: 'x' }, { folder: 'x/' }, { bucket: 'x', folder: '' }])
    expect((await requestTicket(fields)).status).toBe(404);
  expect((await requestTicket({ bucket: 'x', folder: '', names: ['file'] })).status).toBe(404);
  core.data.manifests.limitBytes = 0;
  expect((await requestTicket({ folder: '', names: Array(10_000).fill('name') })).status).toBe(503);
});
