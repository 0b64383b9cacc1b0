/** The S3 target against a server that misbehaves. The end-to-end tests use a real one. */
import { randomBytes } from 'node:crypto';
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { inspect } from 'node:util';
import { S3 } from '@aws-sdk/client-s3';
import { beforeEach, expect, it } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import { chunkKey, readChunk, writeChunk } from '../../../src/backup/chunks/chunks.ts';
import { withRestoreLease } from '../../../src/backup/restore-leases.ts';
import { listNames } from '../../../src/backup/target/format.ts';
import { openTarget, plainTarget } from '../../../src/backup/target/target.ts';
import { forwardTo, type Transport } from '../../../src/backup/target/transport.ts';
import { against, skippingClock, useEnvironment } from '../s3-server.ts';
import { contextOf } from '../support.ts';

beforeEach(() => useEnvironment());

const list = (target: Transport) => listNames(target, 'd');
const read = (target: Transport) => target.read('key', 100);
const refuse = (status: number, name: string) => (response: ServerResponse) =>
  response.writeHead(status).end(`<Error><Code>${name}</Code><Message>hush</Message></Error>`);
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

it('repeats the upload of a chunk under a new name, because the failed attempt may arrive after a prune', async () => {
  const keys: string[] = [];
  const flaky: RequestListener = ({ url }, response) =>
    response.writeHead(keys.push(/chunks[^?]+/.exec(url!)![0]) < 3 ? 504 : 200).end();
  const upload = (target: Transport) => writeChunk(plainTarget(target), 'a'.repeat(64), '0'.repeat(16), Buffer.of(1));
  const { name } = await against(flaky, upload);
  expect([new Set(keys).size, keys.at(-1)]).toEqual([3, chunkKey(name)]);
});

it('encrypts a repeated upload for its new name', async () => {
  const files = new MemoryFiles().connect();
  const write: Transport['write'] = (key, content, substitute) => files.write(...(substitute?.() ?? [key, content]));
  const target = await openTarget(
    { ...forwardTo(files), write },
    { key: Buffer.from('plum vivid anchor torch mango') },
  );
  await target.identity.initialize();
  const data = Buffer.of(1);
  const { name } = await writeChunk(target, await target.hash(data), '0'.repeat(16), data);
  expect(name).toContain('.0000001');
  expect(await readChunk(target, name)).toMatchObject({ data });
});

const partly = (then: (response: ServerResponse) => unknown) => (response: ServerResponse) =>
  response.writeHead(200, { 'content-length': 400 }).write('<L', () => then(response));

it.each<[string, (response: ServerResponse) => unknown]>([
  ['HTTP 500', refuse(500, 'InternalError')],
  ['the page of a load balancer', (response) => response.writeHead(502).end('<html><hr>Bad Gateway</html>')],
  ['a reverse proxy without a route', (response) => response.writeHead(404).end('404 page not found')],
  ['HTTP 503', refuse(503, 'SlowDown')],
  ['HTTP 429', (response) => response.writeHead(429).end('later')],
  ["Wasabi's rate limit", refuse(400, 'RequestRateLimitExceeded')],
  ['RequestTimeout', refuse(400, 'RequestTimeout')],
  ['a reset', (response) => response.socket!.resetAndDestroy()],
  ['a stall', () => undefined],
  ['a body that breaks off', partly((response) => response.destroy())],
  ['a body that stalls', partly(() => undefined)],
])('repeats each kind of request after %s', async (name, fail) => {
  const seen = new Set<string>();
  const flaky: RequestListener = ({ method, url }, response) => {
    if (seen.size < seen.add(`${method} ${url}`).size) return fail(response);
    if (!url!.includes('list-type')) return response.end(method === 'GET' ? 'data' : '');
    return response.end(url!.includes('token=t') ? page('b', false) : page('a', true, 't'));
  };
  const all = (target: Transport) =>
    Promise.all([read(target).then(String), list(target), target.write('key', Buffer.from('x')), target.remove('key')]);
  const options = { isUnattended: true, stallMs: name.includes('stall') ? 100 : undefined };
  expect(await against(flaky, all, options)).toEqual(['data', ['a', 'b'], undefined, undefined]);
});

it.each([
  ['only reads work', (method: string) => method !== 'GET', 1],
  ['all requests fail for a minute', (_: string, nowMs: number) => nowMs < 60_000, 0],
])('restores, with a lease if possible, when %s', async (_, isRefused, warningCount) => {
  const clock = skippingClock();
  const degraded: RequestListener = ({ method }, response) =>
    isRefused(method!, clock.nowMs()) ? refuse(503, 'SlowDownWrite')(response) : response.end();
  const warnings: string[] = [];
  const onWarning = (warning: string) => warnings.push(warning);
  const restore = (target: Transport) =>
    withRestoreLease('id', { ...contextOf(plainTarget(target)), onWarning }, () => read(target));
  expect(await against(degraded, restore, { clock })).not.toBeNull();
  expect([warnings.length, clock.nowMs() < 120_000]).toEqual([warningCount, true]);
});

it('ignores the options for AWS endpoints with another server', async () => {
  useEnvironment({ AWS_USE_DUALSTACK_ENDPOINT: 'true', AWS_USE_FIPS_ENDPOINT: 'true' });
  expect(String(await against((_, response) => response.end('data'), read))).toBe('data');
});

it('reads the start of files over one connection', async () => {
  const ports = new Set<unknown>();
  const ranged: RequestListener = ({ url, headers, socket }, response) => {
    ports.add(socket.remotePort);
    if (url!.includes('empty')) refuse(416, 'InvalidRange')(response);
    else response.end(Buffer.alloc(headers.range === 'bytes=0-99' ? 100 : 1 << 20));
  };
  await against(ranged, async (target) => {
    for (const key of ['a', 'empty', 'b']) expect(await target.read(key, 100)).toHaveLength(key === 'empty' ? 0 : 100);
  });
  expect(ports.size).toBe(1);
});

it('does not take the HTTP 404 of a reverse proxy for a missing file', async () => {
  const stat = (target: Transport) => target.stat('key');
  expect(await against((_, response) => refuse(404, 'NoSuchKey')(response), stat)).toBeNull();
  await expect(against((_, response) => response.writeHead(404).end('no route'), stat)).rejects.toThrow('HTTP 404');
});

it('limits the bandwidth of parallel reads and writes together', async () => {
  const [clock, file] = [skippingClock(), Buffer.alloc(10_000)];
  const transfer = (target: Transport) =>
    Promise.all(['a', 'b'].flatMap((key) => [target.write(key, file), target.read(key, file.length)]));
  await against(({ method }, response) => response.end(method === 'GET' ? file : ''), transfer, {
    clock,
    bandwidth: 4000,
  });
  expect(Math.ceil(clock.nowMs() / 1000)).toBe(10);
});

it('selects the versions of a time, also across the pages of a listing', async () => {
  const at = (second: number) => `2026-01-31T12:00:0${second}.000Z`;
  // The key, the second, and whether it is a delete marker.
  const rows = ['a7-', 'a6', 'a5', 'a1', 'b4-', 'b3', 'c6', 'd2-', 'd2', 'e3', 'e2-', 'e1'].map((id) => {
    const tag = id.endsWith('-') ? 'DeleteMarker' : 'Version';
    const time = `<LastModified>${at(Number(id[1]))}</LastModified>`;
    return `<${tag}><Key>p/d/${id[0]}</Key><VersionId>${id}</VersionId>${time}</${tag}>`;
  });
  for (const pageSize of [1, 3, 100]) {
    const versioned: RequestListener = ({ url }, response) => {
      const query = new URLSearchParams(url!.split('?')[1]);
      if (query.has('versioning')) return refuse(403, 'AccessDenied')(response);
      if (!query.has('versions')) return response.end(query.get('versionId'));
      const matching = rows.filter((row) => row.includes(`<Key>${query.get('prefix')}`));
      const end = Number(query.get('key-marker')) + pageSize;
      const next = `<IsTruncated>${end < matching.length}</IsTruncated><NextKeyMarker>${end}</NextKeyMarker>`;
      return response.end(`<Result>${next}${matching.slice(end - pageSize, end).join('')}</Result>`);
    };
    const check = async (target: Transport) => {
      expect([String(await target.read('d/a', 9)), await target.read('d/b', 9)]).toEqual(['a5', null]);
      expect(await list(target)).toEqual(['a', 'e']);
      await expect(target.remove('d/a')).rejects.toMatchObject({ code: 'read-only' });
    };
    await against(versioned, check, { asOf: at(5) });
  }
});

it.each([
  [403, 'InvalidAccessKeyId', 'forbidden'],
  [400, 'ExpiredToken', 'forbidden'],
  [404, 'NoSuchBucket', 'not-found'],
  [403, 'QuotaExceeded', 'no-space'],
])('reports HTTP %d %s without the text of the response', async (status, name, code) => {
  const error = await against((_, response) => refuse(status, name)(response), read).catch((thrown) => thrown);
  expect(error).toMatchObject({ code });
  expect(inspect(error)).not.toContain('hush');
});

const write = (target: Transport) => target.write('key', Buffer.of(1));

it.each([
  ['no-space', 403, 'AccessDenied', 'Forbidden: Bucket size quota is reached, maximum total size of objects: 20'],
  ['no-space', 403, 'AccessDenied', 'Forbidden: Object quota is reached, maximum objects for this bucket: 9'],
  ['no-space', 403, 'AccessDenied', 'Cannot upload files, storage cap exceeded. See the Caps &amp; Alerts page.'],
  ['no-space', 400, 'XMinioAdminBucketQuotaExceeded', ''],
  ['no-space', 500, 'XMinioStorageFull', ''],
  ['no-space', 503, 'ServiceUnavailable', 'IO error: No space left on device (os error 28)'],
  ['no-space', 507, '', ''],
  ['unavailable', 403, 'AccessDenied', 'Transaction cap exceeded, see the Caps &amp; Alerts page.'],
  ['unavailable', 429, 'QuotaExceeded', ''],
  ['unavailable', 500, 'InternalError', 'We encountered an internal error, please try again.'],
  ['forbidden', 403, 'AccessDenied', 'No s3:PutObject on arn:aws:s3:::storage/quota-exceeded is allowed'],
])('reports %s for an upload that gets HTTP %d %s: %s', async (code, status, name, message) => {
  const body = `<Error><Code>${name}</Code><Message>${message} hush</Message></Error>`;
  const error = await against((_, response) => response.writeHead(status).end(body), write).catch((thrown) => thrown);
  expect(error).toMatchObject({ code });
  expect(inspect(error)).not.toContain('hush');
});

it('takes a download cap neither for a full bucket nor for a lost file', async () => {
  const message = 'Cannot download file, download bandwidth or transaction (Class B) cap exceeded.';
  const capped: RequestListener = (_, response) =>
    response.writeHead(403).end(`<Error><Code>AccessDenied</Code><Message>${message}</Message></Error>`);
  await expect(against(capped, read)).rejects.toMatchObject({
    code: 'unavailable',
    hint: expect.stringContaining('raise the cap'),
  });
});

it.each([
  ['no-space', 500, 'InternalError', { deletes: true, untilMs: Infinity }],
  ['no-space', 500, 'InternalError', { deletes: true, untilMs: Infinity, retryMs: 10_000 }],
  ['no-space', 403, 'AccessDenied', { deletes: true, untilMs: Infinity }],
  ['unavailable', 500, 'InternalError', { deletes: false, untilMs: Infinity }],
  ['forbidden', 403, 'AccessDenied', { deletes: false, untilMs: Infinity }],
  [undefined, 500, 'InternalError', { deletes: true, untilMs: 20_000 }],
])('reports %s if SeaweedFS refuses uploads with HTTP %d %s, and %j', async (code, status, name, state) => {
  const clock = skippingClock();
  const retryMs = 'retryMs' in state ? state.retryMs : undefined;
  const server: RequestListener = ({ method }, response) => {
    response.setHeader('server', 'SeaweedFS 30GB 4.18');
    if (clock.nowMs() > state.untilMs || (method === 'DELETE' && state.deletes)) response.end();
    else refuse(status, name)(response);
  };
  expect(await against(server, write, { clock, retryMs }).catch((error) => error.code)).toBe(code);
});

it.each([
  [null, '<VersioningConfiguration/>', 'NoSuchLifecycleConfiguration'],
  ['kept', '<V><Status>Enabled</Status></V>', 'NoSuchLifecycleConfiguration'],
  ['unknown', '<V><Status>Enabled</Status></V>', 'AccessDenied'],
  ['unknown', null, 'AccessDenied'],
])('reports noncurrent versions as %s for %s and %s', async (state, versioning, lifecycle) => {
  const server: RequestListener = ({ method, url }, response) => {
    if (method === 'DELETE') response.writeHead(204, versioning ? {} : { 'x-amz-delete-marker': 'true' }).end();
    else if (url!.includes('versioning') && versioning) response.end(versioning);
    else refuse(lifecycle === 'AccessDenied' ? 403 : 404, lifecycle)(response);
  };
  expect(await against(server, (target) => target.remove('key').then(target.noncurrentVersions))).toBe(state);
});

it('stops waiting for a stalled download when it is aborted', async () => {
  const controller = new AbortController();
  const stall: RequestListener = (_, response) => response.write('da', () => controller.abort(new Error('stopped')));
  await expect(against(stall, read, { signal: controller.signal })).rejects.toThrow('stopped');
});

it.each([0, 99, 100, 101, 300_000])('reads the start of a response of %i bytes without a length', async (length) => {
  const content = randomBytes(length);
  const chunked: RequestListener = (_, response) => {
    response.write(content.subarray(0, 30));
    response.end(content.subarray(30));
  };
  for (const maxBytes of [100, 2 << 20]) {
    const start = await against(chunked, (target) => target.read('key', maxBytes));
    expect(start!.equals(content.subarray(0, maxBytes))).toBe(true);
  }
});

const isDirect = ({ headers }: IncomingMessage) => headers['amz-sdk-request'] === undefined;

async function readChunks(target: Transport): Promise<void> {
  for (const name of ['aa.1', 'bb.2', 'cc.3'])
    expect(String(await target.read(chunkKey(name), 2 << 20))).toContain(`/bucket/p/${chunkKey(name)}`);
}

it.each([{}, { sessionToken: 'token' }])(
  'signs the direct read of a chunk as the SDK would, with %j',
  async (extra) => {
    const credentials = { accessKeyId: 'id', secretAccessKey: 'secret', ...extra };
    const requests: IncomingMessage[] = [];
    const echo: RequestListener = (request, response) => {
      requests.push(request);
      // The client would adjust its clock to this header.
      response.sendDate = false;
      response.end(request.url);
    };
    const signingDate = new Date('2026-01-31T12:00:00Z');
    await against(echo, readChunks, { s3: { credentials }, clock: { ...skippingClock(), wallMs: () => +signingDate } });
    expect(requests.map(isDirect)).toEqual([false, true, true]);
    const { url, headers } = requests[2]!;
    const signer = await new S3({ endpoint: `http://${headers.host}`, region: 'test', credentials }).config.signer();
    const request = { method: 'GET', protocol: 'http:', hostname: '', path: url!, headers: { host: headers.host! } };
    expect(headers).toMatchObject((await signer.sign(request, { signingDate })).headers);
  },
);

it.each([
  [403, 1],
  [404, 2],
  [503, 2],
])('repeats a direct read with the SDK after HTTP %i', async (status, expected) => {
  let refusals = 0;
  const strict: RequestListener = (request, response) =>
    isDirect(request) ? refuse(status, `Refusal${++refusals}`)(response) : response.end(request.url);
  await against(strict, readChunks);
  expect(refusals).toBe(expected);
});

it.each([
  ['GLACIER', true],
  ['DEEP_ARCHIVE', true],
  ['GLACIER_IR', undefined],
] as const)('reports whether the storage class %s is an archive', async (name, isArchived) => {
  const server: RequestListener = ({ method, url }, response) => {
    if (method === 'HEAD') response.writeHead(200, { 'x-amz-storage-class': name }).end();
    else if (!url!.includes('list-type')) refuse(403, 'InvalidObjectState')(response);
    else response.end(page('a', false).replace('</Key>', `</Key><StorageClass>${name}</StorageClass>`));
  };
  await against(server, async (target) => {
    const statuses = [await target.stat('d/a')];
    for await (const { stat } of target.list('d')) statuses.push(await stat());
    expect(statuses.map((status) => status!.isArchived)).toEqual([isArchived, isArchived]);
    await expect(read(target)).rejects.toThrow('archive storage class');
  });
});
