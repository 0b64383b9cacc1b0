/** Signatures of versions 4 and 2. Real clients sign with version 2 in test/e2e/s3/signatures.long.test.ts. */
import { createHmac } from 'node:crypto';
import fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import type { HttpRequest } from '../../../src/gateway/object-http/exchange.ts';
import { authenticateForm } from '../../../src/gateway/s3/auth/forms.ts';
import { SIGNED_PARAMETERS } from '../../../src/gateway/s3/auth/signature-v2.ts';
import { ROUTES } from '../../../src/gateway/s3/routes.ts';
import { REVOCATION_MS, s3KeysOf } from '../../../src/objects/index.ts';
import { codeOf, encodePart, HOST, Signing, withHeaders } from './signing.ts';

const MINUTE_MS = 60_000;
const WEEK_SECONDS = 604_800;
const MISMATCH = 'SignatureDoesNotMatch';

const signing = new Signing();
const verdicts = (...requests: HttpRequest[]) => Promise.all(requests.map((request) => signing.verdict(request)));
const withUrl = (request: HttpRequest, from: string | RegExp, to: string) => ({
  ...request,
  url: request.url.replace(from, to),
});

describe('version 4', () => {
  const awkward = fc.constantFrom(
    '/',
    '//',
    '..',
    '.',
    '+',
    ' ',
    '%2F',
    '%',
    '=',
    '&',
    '?',
    '~',
    '*',
    'é',
    '😀',
    'a',
    '-',
  );
  const text = fc.oneof(fc.string({ unit: awkward }), fc.string({ unit: 'grapheme', maxLength: 6 }));
  const name = fc.stringMatching(/^[a-z0-9_.-]{1,6}$/);
  const requests = fc.record({
    method: fc.constantFrom('GET', 'PUT', 'DELETE'),
    path: text.map((key) => `/bucket/${key.split('/').map(encodePart).join('/')}`),
    query: fc.dictionary(text, text, { maxKeys: 4 }).filter((query) => !Object.hasOwn(query, '__proto__')),
    headers: fc.dictionary(
      name.map((each) => `x-amz-meta-${each}`),
      fc.string().map((value) => value.trim()),
      { maxKeys: 3 },
    ),
  });
  const options = fc.record(
    { region: name, expiresIn: fc.integer({ min: 1, max: WEEK_SECONDS }) },
    { requiredKeys: ['region'] },
  );

  it('accepts what the SDK signs, and refuses each change of it', () =>
    fc.assert(
      fc.asyncProperty(requests, options, async (unsigned, chosen) => {
        const request = await signing.sign(unsigned, chosen);
        const lowerCase = { ...request, url: request.url.replace(/%../g, (each) => each.toLowerCase()) };
        expect(await verdicts(request, lowerCase)).toEqual(['anna', 'anna']);
        const changed = [
          { ...request, method: 'POST' },
          withUrl(request, '/bucket/', '/bucket//'),
          withUrl(request, /$/, request.url.includes('?') ? '&retention' : '?retention'),
          { ...withHeaders(request, { host: 'other.test' }), origin: 'http://other.test' },
          ...Object.keys(unsigned.headers).map((header) =>
            header in request.headers
              ? withHeaders(request, { [header]: `${request.headers[header]}x` })
              : withUrl(request, `${header}=`, `${header}=x`),
          ),
        ];
        expect(await verdicts(...changed)).toEqual(changed.map(() => MISMATCH));
      }),
      { numRuns: 150 },
    ));

  it('refuses damaged credentials with an error of S3', async () => {
    const [inHeader, inUrl] = [await signing.sign(), await signing.sign({}, { expiresIn: 60 })];
    // Blanks between fields, empty parameters and the escaping of a slash have no meaning.
    const meaningOf = (whole: string) => whole.replace(/[ &]/g, '').replaceAll('%2F', '/');
    const debris = fc.string({ unit: fc.constantFrom(...'/,=;:&%-09aZ~\xff'), maxLength: 3 });
    await fc.assert(
      fc.asyncProperty(fc.nat(), fc.integer({ min: 1, max: 9 }), debris, async (place, removed, inserted) => {
        const damage = (whole: string) => {
          const at = place % whole.length;
          const result = whole.slice(0, at) + inserted + whole.slice(at + removed);
          fc.pre(meaningOf(result) !== meaningOf(whole));
          return result;
        };
        const authorization = damage(String(inHeader.headers['authorization']));
        const results = await verdicts(withHeaders(inHeader, { authorization }), { ...inUrl, url: damage(inUrl.url) });
        expect(results).not.toContain('anna');
      }),
      { numRuns: 1000 },
    );
  });

  it('refuses x-amz-* headers that are not signed', async () => {
    const copy = { 'x-amz-copy-source': '/secret/object' };
    const url = await signing.sign({ method: 'PUT', headers: { 'x-amz-acl': 'private' } }, { expiresIn: 60 });
    const forged = [
      withHeaders(await signing.sign(), copy),
      withHeaders(url, copy),
      withHeaders(url, { 'x-amz-acl': 'public-read' }),
    ];
    expect(await verdicts(...forged)).toEqual(['AccessDenied', 'AccessDenied', 'AccessDenied']);
  });

  it('accepts repeated headers, and text in UTF-8 or Latin-1', async () => {
    const request = await signing.sign({ headers: { 'x-amz-meta-a': '1, 2,3', 'x-amz-meta-b': 'à  é' } });
    const rawHeaders = ['X-Amz-Meta-A', '1, 2', 'x-amz-meta-b', 'x-amz-meta-a', 'x-amz-meta-a', '3'];
    const repeated = { ...withHeaders(request, { 'x-amz-meta-a': '1, 2, 3' }), rawHeaders };
    const utf8 = withHeaders(request, { 'x-amz-meta-b': Buffer.from('à  é').toString('latin1') });
    expect(await verdicts(request, repeated, utf8)).toEqual(['anna', 'anna', 'anna']);
  });

  it('allows 15 minutes of clock skew', async () => {
    const signed = [-16, -14, 14, 16].map((minutes) => signing.sign({}, { offsetMs: minutes * MINUTE_MS }));
    const skewed = 'RequestTimeTooSkewed';
    expect(await verdicts(...(await Promise.all(signed)))).toEqual([skewed, 'anna', 'anna', skewed]);
    expect(await signing.verdict(withHeaders(await signing.sign(), { 'x-amz-date': undefined }))).toBe('AccessDenied');
  });

  it('accepts a URL from its date to its expiry, for at most 7 days', async () => {
    const signedAt = (seconds: number) => signing.sign({}, { offsetMs: 1000 * seconds, expiresIn: WEEK_SECONDS });
    const urls = await Promise.all([-WEEK_SECONDS, 2 - WEEK_SECONDS, 14 * 60, 16 * 60].map(signedAt));
    expect(await verdicts(...urls)).toEqual(['AccessDenied', 'anna', 'anna', 'AccessDenied']);
    const malformed = [withUrl(urls[1]!, '=604800', '=604801'), withUrl(urls[1]!, /%2F\d{8}/, '%2F20010101')];
    expect(await verdicts(...malformed)).toEqual(malformed.map(() => 'AuthorizationQueryParametersError'));
  });

  it('accepts the public host and path behind a proxy, but never for another object', async () => {
    const request = await signing.sign({ path: '/storage/bucket/key', headers: { host: 'proxy.test' } });
    const proxied = { ...request, url: '/bucket/key', origin: 'https://proxy.test/storage' };
    expect(await verdicts(proxied, withHeaders(proxied, { host: '127.0.0.1:8080' }))).toEqual(['anna', 'anna']);

    // `origin` follows X-Forwarded-Host, which the client may have written.
    const hosted = await signing.sign({ path: '/a/b', headers: { host: `bucket.${HOST}` } });
    const moved = [HOST, `other.${HOST}`].map((host) => withHeaders(hosted, { host }));
    const intoHost = withHeaders(await signing.sign(), { host: `other.${HOST}` });
    expect(await verdicts(hosted, ...moved, intoHost)).toEqual(['anna', MISMATCH, MISMATCH, MISMATCH]);
  });
});

describe('version 2', () => {
  const sign = (text: string) => createHmac('sha1', signing.keys.secretAccessKey).update(text).digest('base64');
  const request = (url: string, headers: HttpRequest['headers'] = {}): HttpRequest => ({
    method: 'PUT',
    url,
    origin: `http://${HOST}`,
    headers: { host: HOST, ...headers },
  });
  function presign(url: string, signedEnd: string, seconds = 60): HttpRequest {
    const expires = Math.floor(signing.clock.wallMs() / 1000) + seconds;
    const signature = encodePart(sign(`PUT\n\n\n${expires}\n${signedEnd}`));
    return request(`${url}AWSAccessKeyId=demo~anna&Expires=${expires}&Signature=${signature}`);
  }

  it('covers the bucket of a virtual host, the headers and the time', async () => {
    const signedAt = (minutes: number) => {
      const date = new Date(signing.clock.wallMs() + minutes * MINUTE_MS).toUTCString();
      const signature = sign(`PUT\n\ntext/plain\n${date}\nx-amz-meta-a:é\n/bucket/a%20b?partNumber=1&uploadId=7`);
      const headers = { date, 'content-type': 'text/plain', 'x-amz-meta-a': '\xc3\xa9', host: `bucket.${HOST}` };
      return request('/a%20b?uploadId=7&x-id=Part&partNumber=1', {
        ...headers,
        authorization: `AWS demo~anna:${signature}`,
      });
    };
    expect(await verdicts(signedAt(14), signedAt(-16))).toEqual(['anna', 'RequestTimeTooSkewed']);
    const changes = [{ host: `other.${HOST}` }, { 'content-type': 'text/html' }, { 'x-amz-acl': 'public-read' }];
    const changed = [
      ...changes.map((each) => withHeaders(signedAt(0), each)),
      withUrl(signedAt(0), /$/, '&x-amz-acl=a'),
    ];
    expect(await verdicts(...changed)).toEqual(changed.map(() => MISMATCH));
  });

  it('accepts a URL until its expiry, for at most 7 days', async () => {
    const urls = [0, 2, WEEK_SECONDS, WEEK_SECONDS + 1000].map((seconds) => presign('/b/k?', '/b/k', seconds));
    expect(await verdicts(...urls)).toEqual(['AccessDenied', 'anna', 'anna', 'AccessDenied']);
  });

  it('does not let the holder of a URL choose another operation, or drop a header', async () => {
    const url = presign('/b/k?x-amz-acl=private&x-amz-tagging=a&', 'x-amz-acl:private\nx-amz-tagging:a\n/b/k');
    const merged = withUrl(url, '&x-amz-tagging=', '%0Ax-amz-tagging:');
    expect(await verdicts(url, withUrl(url, /$/, '&retention'), merged)).toEqual(['anna', MISMATCH, 'InvalidArgument']);
    // A listing needs the same permission in both versions, and clients do not sign that parameter.
    const subresources = ROUTES.flatMap(({ subresource }) => (subresource === 'list-type' ? [] : (subresource ?? [])));
    expect(subresources.filter((name) => !SIGNED_PARAMETERS.has(name))).toEqual([]);
  });

  it("verifies a form's policy, for which a request's signature cannot pass", async () => {
    const verdict = (fields: Record<string, string>) =>
      codeOf(
        authenticateForm(new Map(Object.entries(fields)), { headers: {} }, signing.core).then(
          (it) => it.identity?.user,
        ),
      );
    const form = (policy: string) => ({ awsaccesskeyid: 'demo~anna', policy, signature: sign(policy) });
    const forms = [form('e30='), { ...form('e30='), policy: 'W10=' }, form('PUT\n\n\n1\nx-amz-meta-a:e30=\n/b/k'), {}];
    expect(await Promise.all(forms.map(verdict))).toEqual(['anna', MISMATCH, 'InvalidArgument', undefined]);
  });
});

it('derives the secret key that docs/reference/formats.md specifies, which clients have stored', () => {
  const user = { account: 'demo', name: 'anna', role: 'owner', keyHash: 'sha256:hash', changedAtMs: 0 } as const;
  expect(s3KeysOf('ef'.repeat(32), user).secretKey).toBe('a48d2990fc3ccc45f86f7036bb9905ccdfd22e8c');
});

it.each([
  ['AWS nobody', 'InvalidArgument'],
  ['Basic YTpi', 'InvalidArgument'],
  ['AWS4-HMAC-SHA256 Credential=demo~anna', 'AuthorizationHeaderMalformed'],
  ['AWS4-ECDSA-P256-SHA256 Credential=demo~anna', 'NotImplemented'],
  ['AWS demo~eve:c2lnbmVk', 'InvalidAccessKeyId'],
  ['AWS demo:c2lnbmVk', 'InvalidAccessKeyId'],
  ['', 'anonymous'],
])('takes the Authorization header "%s" for %s', async (authorization, verdict) => {
  const headers = { host: HOST, authorization, date: new Date(signing.clock.wallMs()).toUTCString() };
  expect(await signing.verdict({ method: 'GET', url: '/', origin: `http://${HOST}`, headers })).toBe(verdict);
});

it.each([
  ['a removed user', ({ users }: Signing) => users.remove('demo:anna'), 'InvalidAccessKeyId'],
  ['a changed key', ({ users }: Signing) => users.set('demo:anna', 'owner'), MISMATCH],
  ['a rotated secret', ({ users }: Signing) => Object.assign(users, { s3Secret: '01'.repeat(32) }), MISMATCH],
])('caches a key, but notices %s within the revocation time', async (_, revoke, code) => {
  const own = new Signing();
  const lookups = vi.spyOn(own.users, 'user');
  const request = await own.sign();
  expect([await own.verdict(request), await own.verdict(request)]).toEqual(['anna', 'anna']);
  expect(lookups).toHaveBeenCalledOnce();
  revoke(own);
  own.clock.advance(REVOCATION_MS);
  expect(await own.verdict(request)).toBe(code);
});
