/** The S3 target against a server that misbehaves. The end-to-end tests use a real one. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { expect, it, onTestFinished, vi } from 'vitest';
import { listNames } from '../../src/backup/target/format.ts';
import { type Target, withTarget } from '../../src/backup/target/target.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { temporaryDirectory } from './support.ts';

async function serve(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function against<Result>(
  listener: RequestListener,
  work: (target: Target) => Promise<Result>,
  signal = new AbortController().signal,
) {
  const endpoint = await serve(listener);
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
  const encoded = page('a', false).replace('p/d/', 'p%2Fd%2F');
  await expect(against((_, response) => response.end(encoded), list)).rejects.toThrow('outside');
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

it.each([
  ['no instance metadata by default', '', false],
  ['instance metadata if the profile selects it', 'role_arn = role\ncredential_source = Ec2InstanceMetadata', true],
])('requests %s', async (_, profile, isRequested) => {
  const paths: string[] = [];
  const endpoint = await serve(({ url }, response) => {
    paths.push(url!);
    response.writeHead(404).end();
  });
  const file = join(temporaryDirectory(), 'config');
  writeFileSync(file, `[default]\n${profile}\n`);
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) vi.stubEnv(name, undefined);
  for (const name of ['AWS_CONFIG_FILE', 'AWS_SHARED_CREDENTIALS_FILE']) vi.stubEnv(name, file);
  // No request may leave this host, even if the fallback is enabled.
  for (const name of ['AWS_EC2_METADATA_SERVICE_ENDPOINT', 'AWS_ENDPOINT_URL']) vi.stubEnv(name, endpoint);
  const options = { clock: systemClock, s3: { endpoint, region: 'test' } };
  await expect(withTarget('s3://bucket', options, read)).rejects.toMatchObject({ code: 'forbidden' });
  expect(paths[0]).toBe(isRequested ? '/latest/api/token' : undefined);
});
