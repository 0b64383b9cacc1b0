/** The gateway's error codes, and the remedies that the client derives from them. */
import { expect, it } from 'vitest';
import { ArchipelagoError } from '../../src/base/index.ts';
import { text } from '../../src/gateway/object-http/exchange.ts';
import { errorResponse } from '../../src/gateway/swift/responses.ts';
import { startGateway } from './support.ts';

it('gives every error a code, and no other response', async () => {
  const { request, store } = await startGateway();
  await store({ file: '1' });
  for (const [method, path, code] of [
    ['GET', 'box/file', undefined],
    ['HEAD', 'box/absent', 'no-object'],
    ['GET', 'absent', 'no-container'],
    ['DELETE', 'box', 'not-empty'],
    ['GET', 'box/%00', 'invalid-argument'],
    ['PATCH', 'box', 'not-allowed'],
  ] as const)
    expect((await request(method, path)).headers['x-error-code'], `${method} ${path}`).toBe(code);
  expect(errorResponse(new ArchipelagoError('not-found', 'a block')).headers['x-error-code']).toBe('corrupt');
});

it("distinguishes a quota from a proxy's size limit", async () => {
  const { request, sync, write, intercept } = await startGateway();
  await request('PUT', 'box', undefined, { 'x-container-meta-quota-bytes': '1' });
  write({ file: 'too long' });
  const upload = () => sync('file', 'object:/demo/box').catch(({ code, hint }) => `${code}: ${hint}`);
  expect(await upload()).toMatch(/^no-space: .*larger quota/);
  for (const [headers, expected] of [
    [{ 'x-trans-id': 'tx1', 'x-error-code': 'too-large' }, /^no-space: (?!.*quota)/],
    [{}, /^io-error: a proxy/],
  ] as const) {
    intercept(async ({ method, url }, handle) =>
      method === 'PUT' && url.endsWith('/file') ? text(413, 'Too large', headers) : handle(),
    );
    expect(await upload()).toMatch(expected);
  }
});
