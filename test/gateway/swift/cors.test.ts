import { describe, expect, it, vi } from 'vitest';
import { newSession } from './session.ts';

const APP = 'https://app.example';
const BOX = {
  'x-container-meta-access-control-allow-origin': `https://other.example ${APP}`,
  'x-container-meta-access-control-max-age': '600',
  'x-container-meta-access-control-expose-headers': 'x-delete-at content-range',
};
const preflight = (origin: string, method = 'PUT') => ({ origin, 'access-control-request-method': method });

describe('CORS over Swift', () => {
  it('allows a preflight without credentials, only for the origins of the container', async () => {
    const { anonymous, owner } = await newSession(BOX);
    const asked = { ...preflight(APP), 'access-control-request-headers': 'X-Auth-Token, content-type' };
    for (const path of ['/box', '/box/new?temp_url_sig=00&temp_url_expires=1'])
      expect(await anonymous('OPTIONS', path, asked)).toMatchObject({
        status: 200,
        headers: {
          'access-control-allow-origin': APP,
          'access-control-allow-methods': expect.stringContaining('PUT'),
          'access-control-allow-headers': 'x-auth-token, content-type',
          'access-control-max-age': 600,
          vary: expect.stringContaining('Origin'),
        },
      });
    await owner('PUT', '/plain');
    for (const [path, headers] of [
      ['/box', preflight(`${APP}.evil`)],
      ['/box', preflight(APP, 'TRACE')],
      ['/plain', preflight(APP)],
      ['/missing', preflight(APP)],
      ['/snapshots/monday', preflight(APP)],
    ] as const) {
      const response = await anonymous('OPTIONS', path, headers);
      expect([response.status, response.headers['access-control-allow-origin']]).toEqual([401, undefined]);
    }
  });

  it('adds its headers to responses and errors, and grants no access', async () => {
    const { anonymous, owner, put } = await newSession(BOX);
    await put('a', 'text', { 'x-object-meta-color': 'red' });
    const { headers, body } = await owner('GET', '/box/a', { origin: APP });
    expect([String(body), headers['access-control-allow-origin']]).toEqual(['text', APP]);
    expect(String(headers['access-control-expose-headers']).split(', ')).toEqual(
      expect.arrayContaining(['etag', 'x-object-meta-color', 'x-delete-at', 'content-range']),
    );
    const allowed = { headers: { 'access-control-allow-origin': APP } };
    expect(await owner('GET', '/box/missing', { origin: APP })).toMatchObject({ status: 404, ...allowed });
    expect(await anonymous('GET', '/box/a', { origin: APP })).toMatchObject({ status: 401, ...allowed });
    const foreign = (await owner('GET', '/box/a', { origin: 'https://evil.example' })).headers;
    expect([foreign['access-control-allow-origin'], foreign.vary]).toEqual([undefined, headers.vary]);
    await owner('POST', '/box', { 'x-container-meta-access-control-allow-origin': '*' });
    expect((await owner('HEAD', '/box', { origin: 'null' })).headers['access-control-allow-origin']).toBe('*');
  });

  it('costs a request without an origin no lookup', async () => {
    const { owner, objects } = await newSession(BOX);
    const look = vi.spyOn(objects, 'look');
    expect((await owner('HEAD', '/box')).headers.vary).toBe('Origin');
    expect(look).toHaveBeenCalledTimes(1);
  });
});
