/** The S3 target against a server that misbehaves. The end-to-end tests use a real one. */
import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { inspect } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { listNames } from '../../src/backup/format.ts';
import { type Target, withTarget } from '../../src/backup/target.ts';
import { systemClock } from '../../src/node/clock.ts';

async function against<Result>(
  listener: RequestListener,
  work: (target: Target) => Promise<Result>,
  signal = new AbortController().signal,
) {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const s3 = { endpoint, region: 'test', credentials: { accessKeyId: 'hush', secretAccessKey: 'hush' } };
  return withTarget('s3://bucket/p', { clock: systemClock, s3, signal }, work);
}

const list = (target: Target) => listNames(target, 'd');
const read = (target: Target) => target.read('key', 100);
const page = (name: string, isTruncated: boolean, token = '') =>
  `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated><NextContinuationToken>${token}</NextContinuationToken>` +
  `<Contents><Key>p/d/${name}</Key></Contents></ListBucketResult>`;

it('follows the pages of a listing, and refuses one that is incomplete', async () => {
  const paged: RequestListener = ({ url }, response) =>
    response.end(url!.includes('token=t') ? page('b', false) : page('a', true, 't'));
  expect(await against(paged, list)).toEqual(['a', 'b']);
  for (const body of [page('a', true), page('a', true, 't'), '<html></html>', ''])
    await expect(against((_, response) => response.end(body), list)).rejects.toThrow('incomplete listing');
});

it('repeats a download that breaks off', async () => {
  let requests = 0;
  const flaky: RequestListener = (_, response) =>
    response
      .writeHead(200, { 'content-length': 4 })
      .write('da', () => (requests++ ? response.end('ta') : response.destroy()));
  expect(String(await against(flaky, read))).toBe('data');
});

it.each([
  [403, 'InvalidAccessKeyId', 'forbidden'],
  [404, 'NoSuchBucket', 'not-found'],
  [403, 'QuotaExceeded', 'no-space'],
])('reports HTTP %d %s without the text of the response', async (status, name, code) => {
  const body = `<Error><Code>${name}</Code><Message>hush</Message></Error>`;
  const error = await against((_, response) => response.writeHead(status).end(body), read).catch((thrown) => thrown);
  expect(error).toMatchObject({ code });
  expect(inspect(error)).not.toContain('hush');
});

it('stops waiting for a stalled download when it is aborted', async () => {
  const controller = new AbortController();
  const stall: RequestListener = (_, response) => response.write('da', () => controller.abort(new Error('stopped')));
  await expect(against(stall, read, controller.signal)).rejects.toThrow('stopped');
});
