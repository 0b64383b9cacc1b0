/** Temporary URLs through the real Swift handler. The test signs them as Swift's TempURL documentation describes. */
import { createHmac } from 'node:crypto';
import { beforeEach, describe, expect, it } from 'vitest';
import type { Request, RequestHeaders } from './client.ts';
import { contentOf, keyOf, newTenants, summaryOf, type Tenants } from './tenants.ts';

const OBJECT = 'demo/box/report';
const DENIED = '401';
/** The result of each method on `OBJECT`. Private metadata must not be among the disclosures. */
const GRANTED = {
  GET: '200, content, etag',
  HEAD: '200, etag',
  PUT: '201, changes state, etag',
  POST: '202, changes state',
  DELETE: '204, changes state',
};

let tenants: Tenants;
/** In seconds, a minute from now. */
let expiry: number;

beforeEach(async () => {
  tenants = await newTenants();
  expiry = tenants.clock.wallMs() / 1000 + 60;
});

interface Signing {
  readonly method?: string;
  /** With `prefix`, the container. */
  readonly path?: string;
  readonly key?: string;
  readonly expires?: number;
  readonly prefix?: string;
  readonly range?: string;
  readonly digest?: string;
  readonly encoding?: 'hex' | 'base64' | 'base64url';
}

type Query = Readonly<Record<string, string>>;

function sign({
  method = 'GET',
  path = OBJECT,
  key = keyOf('demo'),
  expires = expiry,
  prefix,
  range,
  ...format
}: Signing = {}): Query {
  const { digest = 'sha256', encoding = 'hex' } = format;
  const lines = [method, expires, prefix === undefined ? `/v1/AUTH_${path}` : `prefix:/v1/AUTH_${path}/${prefix}`];
  const signature = createHmac(digest, key)
    .update((range === undefined ? lines : [`ip=${range}`, ...lines]).join('\n'))
    .digest(encoding);
  return {
    temp_url_sig: encoding === 'hex' ? signature : `${digest}:${signature}`,
    temp_url_expires: String(expires),
    ...(prefix !== undefined && { temp_url_prefix: prefix }),
    ...(range !== undefined && { temp_url_ip_range: range }),
  };
}

function requestWith(query: Query, { method = 'GET', path = OBJECT, ...rest }: Partial<Request> = {}): Request {
  return { method, path: `${path}?${new URLSearchParams(query)}`, ...(method === 'PUT' && { body: 'new' }), ...rest };
}

const use = async (query: Query, request?: Partial<Request>) =>
  summaryOf(await tenants.attempt(requestWith(query, request)));
const without = (query: Query, name: string): Query =>
  Object.fromEntries(Object.entries(query).filter(([each]) => each !== name));

describe('the method of a temporary URL', () => {
  it.each([
    ['GET', ['GET', 'HEAD']],
    ['HEAD', ['HEAD']],
    ['PUT', ['PUT', 'HEAD']],
    ['POST', ['POST', 'HEAD']],
    ['DELETE', ['DELETE']],
    ['COPY', []],
    ['PATCH', []],
  ])('%s allows %j and nothing else', async (signed, allowed: string[]) => {
    for (const key of [keyOf('demo'), keyOf('demo/box')])
      for (const [method, granted] of [...Object.entries(GRANTED), ['COPY', DENIED], ['PATCH', DENIED]] as const) {
        const summary = await use(sign({ method: signed, key }), { method, headers: { destination: 'box/new' } });
        expect(summary, `${method}, ${key}`).toBe(allowed.includes(method) ? granted : DENIED);
      }
  });
});

describe('the key of a temporary URL', () => {
  it.each([keyOf('demo'), keyOf('demo', 2), keyOf('demo/box'), keyOf('demo/box', 2)])('may be the %s', async (key) => {
    expect(await use(sign({ key }))).toBe(GRANTED.GET);
  });

  it.each([keyOf('other'), keyOf('other/box'), keyOf('demo/private'), 'private note', 'undefined', ''])(
    'may not be %j',
    async (key) => {
      expect(await use(sign({ key }))).toBe(DENIED);
    },
  );

  it.each([
    ['account', 'demo'],
    ['container', 'demo/box'],
  ])('is revoked when the %s removes it, and no empty key takes its place', async (level, path) => {
    await tenants.asOperator({ method: 'POST', path, headers: { [`x-${level}-meta-temp-url-key`]: '' } });
    const statusWith = async (key: string) => (await tenants.asOperator(requestWith(sign({ key })))).status;
    expect([await statusWith(keyOf(path)), await statusWith(''), await statusWith(keyOf(path, 2))]).toEqual([
      401, 401, 200,
    ]);
  });

  it('does not exist for a missing account or container', async () => {
    for (const path of ['nobody/box/report', 'demo/missing/report'])
      for (const key of ['', keyOf('demo/box')]) expect(await use(sign({ path, key }), { path }), path).toBe(DENIED);
    expect(await use(sign({ path: 'demo/missing/report' }), { path: 'demo/missing/report' })).toBe('404');
  });

  it('is used as the bytes that the client sent', async () => {
    const headers = { 'x-account-meta-temp-url-key': Buffer.from('κλειδί').toString('latin1') };
    await tenants.asOperator({ method: 'POST', path: 'demo', headers });
    expect((await tenants.asOperator(requestWith(sign({ key: 'κλειδί' })))).status).toBe(200);
  });
});

describe('the path of a temporary URL', () => {
  it('is one object', async () => {
    for (const path of [
      'demo/box/listed-name',
      'demo/box/report2',
      'demo/box/repor',
      'demo/private/report',
      'other/box/report',
      'demo/box',
      'demo',
    ])
      expect(await use(sign(), { path }), path).toBe(DENIED);
  });

  it('is never a container or an account, whatever was signed', async () => {
    for (const method of Object.keys(GRANTED))
      for (const path of ['demo', 'demo/', 'demo/empty', 'demo/empty/', 'demo//report']) {
        for (const signed of [path, `${path}/null`, 'demo/null/report'])
          expect(await use(sign({ method, path: signed }), { method, path })).toBe(DENIED);
        expect(await use(sign({ method, path: 'demo/empty', prefix: '' }), { method, path }), `${method} ${path}`).toBe(
          DENIED,
        );
      }
  });

  it('is never a snapshot', async () => {
    const path = 'demo/snapshots/demo-disk';
    expect(await use(sign({ path }), { path })).toBe(DENIED);
  });

  it('with a prefix covers the objects of one container whose names begin with it', async () => {
    const query = sign({ path: 'demo/box', prefix: 'rep' });
    expect(await use(query)).toBe(GRANTED.GET);
    expect(await use(query, { path: 'demo/box/rep/missing' })).toBe('404');
    for (const path of ['demo/box/listed-name', 'demo/box/re', 'demo/box/a-rep', 'demo/private/report', 'demo/box'])
      expect(await use(query, { path }), path).toBe(DENIED);
  });

  it('cannot be widened by a change of the prefix parameter', async () => {
    const query = sign({ path: 'demo/box', prefix: 'report' });
    for (const prefix of ['', 'rep']) expect(await use({ ...query, temp_url_prefix: prefix })).toBe(DENIED);
    expect(await use(without(query, 'temp_url_prefix'))).toBe(DENIED);
    expect(await use({ ...sign(), temp_url_prefix: 'report' })).toBe(DENIED);
  });
});

describe('the expiry of a temporary URL', () => {
  it('is the last moment at which the URL works', async () => {
    tenants.clock.advance(60_000);
    expect(await use(sign())).toBe(GRANTED.GET);
    tenants.clock.advance(1);
    expect(await use(sign())).toBe(DENIED);
  });

  it('is covered by the signature, and is required', async () => {
    expect(await use({ ...sign(), temp_url_expires: String(expiry + 1) })).toBe(DENIED);
    expect(await use(without(sign(), 'temp_url_expires'))).toBe(DENIED);
  });

  it('may be an ISO 8601 time in UTC', async () => {
    const query = { ...sign(), temp_url_expires: '2026-01-01T00:01:00Z' };
    expect(await use(query)).toBe(GRANTED.GET);
    for (const time of [
      '2026-01-01T00:01:00+00:00',
      '2026-01-01T00:01:00.000Z',
      '+002026-01-01T00:01:00Z',
      `${expiry}.0`,
      ` ${expiry}`,
    ])
      expect(await use({ ...query, temp_url_expires: time }), time).toBe(DENIED);
    tenants.clock.advance(60_001);
    expect(await use(query)).toBe(DENIED);
  });

  it.each(['NaN', 'Infinity', '2026-13-45T00:00:00Z', 'x1', '1x'])('%j does not mean never', async (text) => {
    for (const expires of [Number.NaN, Number.POSITIVE_INFINITY, 0])
      expect(await use({ ...sign({ expires }), temp_url_expires: text })).toBe(DENIED);
  });
});

describe('the address range of a temporary URL', () => {
  it.each([
    ['192.0.2.0/24', '192.0.2.7', true],
    ['192.0.2.0/24', '::ffff:192.0.2.7', true],
    ['192.0.2.0/24', '192.0.3.7', false],
    ['192.0.2.0/24', '2001:db8::7', false],
    ['192.0.2.0/24', '', false],
    ['192.0.2.6', '192.0.2.6', true],
    ['192.0.2.6', '192.0.2.7', false],
    ['2001:db8::/64', '2001:db8::7', true],
    ['2001:db8::/64', '2001:db8:0:1::7', false],
    ['2001:db8::6', '2001:db8::6', true],
    ['2001:db8::6', '2001:db8::7', false],
    ['192.0.2.0/33', '192.0.2.0', false],
    ['192.0.2.0/', '198.51.100.7', false],
    ['192.0.2.0/ ', '198.51.100.7', false],
    ['192.0.2.0/0/24', '198.51.100.7', false],
    ['x/192.0.2.0/24', '192.0.2.7', false],
    ['', '192.0.2.7', false],
  ])('%j admits the client %j: %s', async (range, address, isAdmitted) => {
    expect(await use(sign({ range }), { address })).toBe(isAdmitted ? GRANTED.GET : DENIED);
  });

  it('cannot be removed or changed, and ignores headers that claim another address', async () => {
    const [query, address] = [sign({ range: '192.0.2.0/24' }), '198.51.100.7'];
    expect(await use(without(query, 'temp_url_ip_range'), { address })).toBe(DENIED);
    expect(await use({ ...query, temp_url_ip_range: '198.51.100.0/24' }, { address })).toBe(DENIED);
    expect(await use(query, { address, headers: { 'x-forwarded-for': '192.0.2.7' } })).toBe(DENIED);
    expect(await use(query)).toBe(DENIED);
  });
});

describe('the signature of a temporary URL', () => {
  it.each(['hex', 'base64', 'base64url'] as const)('in %s is SHA-256 or SHA-512', async (encoding) => {
    for (const digest of ['sha256', 'sha512']) expect(await use(sign({ digest, encoding })), digest).toBe(GRANTED.GET);
    for (const digest of ['md5', 'sha1', 'sha384']) expect(await use(sign({ digest, encoding })), digest).toBe(DENIED);
  });

  it('must be complete and exact', async () => {
    const [hex, base64] = [sign()['temp_url_sig']!, sign({ encoding: 'base64url' })['temp_url_sig']!];
    const flipped = (at: number) => hex.slice(0, at) + (hex[at] === '0' ? '1' : '0') + hex.slice(at + 1);
    const wrong = [
      '',
      flipped(0),
      flipped(63),
      hex.slice(0, 62),
      `${hex}00`,
      'z'.repeat(64),
      hex.slice(0, 2).padEnd(64, 'z'),
    ];
    for (const signature of [
      ...wrong,
      'sha256:',
      'sha256:=',
      base64.slice(0, 11),
      `x${base64}`,
      base64.replace('sha256', 'sha512'),
    ])
      expect(await use({ ...sign(), temp_url_sig: signature }), signature).toBe(DENIED);
  });

  it('is checked even where a token or a public ACL would allow the request', async () => {
    const headers = await tenants.users.add('demo:anna', 'owner');
    for (const query of [
      sign({ key: 'wrong' }),
      without(sign(), 'temp_url_sig'),
      without(sign(), 'temp_url_expires'),
    ]) {
      expect(await use(query, { path: 'demo/open/report' })).toBe(DENIED);
      for (const method of ['GET', 'PUT']) expect(await use(query, { method, headers })).toBe(DENIED);
    }
    expect(await use(sign({ method: 'PUT' }), { method: 'PUT', headers })).toBe(GRANTED.PUT);
  });
});

describe('the scope of a temporary URL', () => {
  it.each([
    ['demo/box', 'demo', 'box/report'],
    ['demo', 'demo', 'private/report'],
    ['demo', 'other', 'open/report'],
    ['demo', 'demo', 'snapshots/demo-disk'],
  ])('with the key of %s does not include the copy source %s/%s', async (scope, account, source) => {
    const headers = { 'x-copy-from': source, 'x-copy-from-account': `AUTH_${account}` };
    expect(await use(sign({ method: 'PUT', key: keyOf(scope) }), { method: 'PUT', headers, body: '' })).toBe('403');
    const { body } = await tenants.asOperator({ method: 'GET', path: OBJECT });
    expect(String(body)).toBe(contentOf('demo/box'));
  });

  it.each(['POST', 'DELETE'])('does not include a bulk delete by %s', async (method) => {
    for (const key of [keyOf('demo'), keyOf('demo/box')])
      expect(
        await use({ ...sign({ method, key }), 'bulk-delete': '' }, { method, body: 'private/report\nbox/report' }),
      ).toBe('403');
  });
});

describe('the response to a temporary URL', () => {
  const headersOf = async (query: Query, request?: Partial<Request>) =>
    (await tenants.asOperator(requestWith(query, request))).headers;

  it.each([200, 206, 304, 412, 416])('with status %i has only the public metadata', async (status) => {
    const causes: Record<number, RequestHeaders> = {
      206: { range: 'bytes=0-1' },
      304: { 'if-none-match': '*' },
      412: { 'if-match': 'other' },
      416: { range: 'bytes=999-' },
    };
    const response = await tenants.attempt(requestWith(sign(), { headers: causes[status] ?? {} }));
    expect(response).toMatchObject({ status, headers: { 'x-object-meta-public-title': 'public title' } });
    expect(response.headers).not.toHaveProperty('x-object-meta-note');
    expect(response.headers['expires']).toBe(status < 300 ? 'Thu, 01 Jan 2026 00:01:00 GMT' : undefined);
  });

  it.each([
    [{}, `attachment; filename="report"; filename*=UTF-8''report`],
    [{ inline: '' }, 'inline'],
    [{ inline: '', filename: 'a b' }, `inline; filename="a b"; filename*=UTF-8''a%20b`],
    [{ filename: 'a"\r\nb' }, `attachment; filename="a%22%0D%0Ab"; filename*=UTF-8''a%22%0D%0Ab`],
  ])('with the parameters %j has the disposition %s', async (parameters, disposition) => {
    for (const method of ['GET', 'HEAD'])
      expect((await headersOf({ ...sign(), ...parameters }, { method }))['content-disposition']).toBe(disposition);
  });

  it('has the stored disposition, or else the last part of the object name', async () => {
    const path = 'demo/box/a/b/c//';
    expect(await headersOf(sign({ method: 'PUT', path }), { method: 'PUT', path })).not.toHaveProperty(
      'content-disposition',
    );
    expect((await headersOf(sign({ path }), { path }))['content-disposition']).toBe(
      `attachment; filename="c"; filename*=UTF-8''c`,
    );
    await tenants.asOperator({
      method: 'POST',
      path,
      headers: { 'content-disposition': 'attachment; filename=stored' },
    });
    expect((await headersOf(sign({ path }), { path }))['content-disposition']).toBe('attachment; filename=stored');
  });
});
