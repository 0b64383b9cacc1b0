import { readdirSync, readFileSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { silentLog } from '../../src/base/index.ts';
import { type HttpResponse, json, text } from '../../src/gateway/object-http/exchange.ts';
import { startObjectServer } from '../../src/gateway/object-http/server.ts';
import { BLOCK_BYTES } from '../../src/object-client/blocks.ts';
import { withSession } from '../../src/object-client/session.ts';
import { partialPathOf } from '../../src/object-client/sync/partial-file.ts';
import { selfSignedCertificate } from '../sockets/certificate.ts';
import { image, startGateway } from './support.ts';

const DISK = 'object:/demo/box/disk';

const hasContent = (path: string, content: Buffer) => readFileSync(path).equals(content);

function withBody(response: HttpResponse, ...chunks: readonly (Buffer | Error)[]): HttpResponse {
  async function* body() {
    for (const chunk of chunks) yield chunk instanceof Error ? await Promise.reject(chunk) : chunk;
  }
  return { ...response, body: body() };
}

describe('an upload', () => {
  it('sends each new block once, and no zeros', async () => {
    const { sync, write, request, requests } = await startGateway();
    write({ disk: image('one', '', 'one', 'four') });
    const progress: number[] = [];
    const onProgress = (doneBytes: number, totalBytes: number) => void progress.push(doneBytes / totalBytes);
    expect(await sync('disk', DISK, { onProgress })).toMatchObject({ files: 1, transferredBytes: 7 });
    expect(progress).toEqual(progress.toSorted((a, b) => a - b));
    expect([progress[0], progress.length > 4, progress.at(-1)]).toEqual([0, true, 1]);
    const changed = image('four', 'two', 'one', '');
    write({ disk: changed });
    expect(await sync('disk', DISK, { isDryRun: true })).toMatchObject({ files: 1, transferredBytes: BLOCK_BYTES });
    expect(await sync('disk', DISK)).toMatchObject({ files: 1, transferredBytes: 3 });
    expect((await request('GET', 'box/disk')).body.equals(changed)).toBe(true);
    requests.length = 0;
    expect(await sync('disk', DISK)).toMatchObject({ files: 0, unchanged: 1 });
    expect(requests.filter((line) => line.includes('hashmap') && !line.includes('verify'))).toEqual([]);
  });

  it('resumes with the blocks that the server lacks', async () => {
    const { sync, write, intercept } = await startGateway();
    write({ disk: image('one', 'second') });
    intercept(async ({ method, headers }, handle) =>
      method === 'POST' && headers['content-length'] === '6' ? text(507, 'Full.') : handle(),
    );
    await expect(sync('disk', DISK)).rejects.toMatchObject({ code: 'no-space' });
    intercept();
    expect(await sync('disk', DISK)).toMatchObject({ transferredBytes: 6 });
  });

  it.each(['PUT', 'POST'])('stores nothing if the file changes during a %s', async (during) => {
    const { sync, store, write, path, names, intercept } = await startGateway();
    const change = (content: Buffer) => {
      write({ disk: content });
      utimesSync(path('disk'), 1000, 1000);
    };
    await store({});
    change(image('old', ''));
    intercept(({ method }, handle) => {
      if (method === during) change(image('old', 'new'));
      return handle();
    });
    await expect(sync('disk', DISK)).rejects.toThrow('changed while it was read');
    expect(await names()).toEqual([]);
  });
});

describe('a download', () => {
  it('reuses the blocks of the old file at any position, and keeps holes', async () => {
    const { sync, store, write, path } = await startGateway();
    const content = image('new', 'moved', '', 'new');
    await store({ disk: content });
    write({ disk: image('moved', '', 'gone') });
    const expected = { files: 1, transferredBytes: BLOCK_BYTES };
    expect(await sync(DISK, 'disk', { isDryRun: true })).toMatchObject(expected);
    expect(await sync(DISK, 'disk')).toMatchObject(expected);
    expect(hasContent(path('disk'), content)).toBe(true);
    expect(statSync(path('disk')).blocks * 512).toBeLessThan(1 << 20);
    expect(await sync(DISK, 'disk')).toMatchObject({ files: 0, unchanged: 1 });
  });

  it('resumes from a partial file, whatever else that contains', async () => {
    const { sync, store, path } = await startGateway();
    const content = image('done', '', 'x');
    await store({ disk: content });
    const partial = image('done', 'stale', 'longer than x', 'beyond the end');
    writeFileSync(partialPathOf(path('disk')), partial);
    expect(await sync(DISK, 'disk')).toMatchObject({ transferredBytes: 100 });
    expect(hasContent(path('disk'), content)).toBe(true);
    expect(readdirSync(path('.'))).toEqual(['disk']);
  });

  it('keeps the old file if a block is wrong or truncated, or the object is replaced', async () => {
    const { sync, store, write, path, intercept } = await startGateway();
    await store({ disk: image('', 'data') });
    write({ disk: 'old' });
    const faults: [string, (handle: () => Promise<HttpResponse>) => Promise<HttpResponse>][] = [
      ['fails its SHA-256', async (handle) => withBody(await handle(), Buffer.alloc(100, 'x'))],
      ['ended early', async (handle) => withBody(await handle(), Buffer.from('da'), new Error('damaged'))],
      ['was replaced during its download', (handle) => store({ disk: image('other', 'data') }).then(handle)],
    ];
    for (const [message, fault] of faults) {
      intercept(({ headers }, handle) => (headers.range === undefined ? handle() : fault(handle)));
      await expect(sync(DISK, 'disk')).rejects.toThrow(message);
      expect(readFileSync(path('disk'), 'utf8')).toBe('old');
    }
  });

  it('does not accept a small object that fails its checksum', async () => {
    const { sync, store, path, intercept } = await startGateway();
    await store({ disk: 'good' });
    intercept(async ({ method, url }, handle) =>
      method === 'GET' && url.endsWith('/disk') ? withBody(await handle(), Buffer.from('evil')) : handle(),
    );
    await expect(sync(DISK, 'disk')).rejects.toMatchObject({ code: 'corrupt' });
    expect(readdirSync(path('.'))).not.toContain('disk');
  });
});

describe('a session', () => {
  it('renews its token once for all requests, and retries transient failures within a limit', async () => {
    const { sync, write, expireTokens, requests, intercept } = await startGateway();
    write({ 'in/a': '1', 'in/b': '2', 'in/c': '3' });
    const seen = new Set<string>();
    intercept(async ({ method, url }, handle) => {
      if (method !== 'PUT' || !url.includes('box/') || seen.has(url)) return handle();
      if (seen.size === 0) expireTokens();
      seen.add(url);
      return text(503, 'Busy.');
    });
    expect(await sync('in', 'object:/demo/box')).toMatchObject({ files: 3 });
    expect(requests.filter((line) => line.includes('/auth/'))).toHaveLength(2);
    intercept(async ({ url }, handle) => (url.includes('/v1/') ? text(503, 'Busy.') : handle()));
    await expect(sync('in', 'object:/demo/box')).rejects.toMatchObject({ code: 'unavailable' });
  });

  it('ends at an abort, also if the server does not respond', async () => {
    const { sync, write, intercept } = await startGateway();
    write({ file: '1' });
    const [controller, response] = [new AbortController(), Promise.withResolvers<HttpResponse>()];
    intercept(() => {
      controller.abort(new Error('stopped'));
      return response.promise;
    });
    await expect(sync('file', DISK, { signal: controller.signal })).rejects.toThrow('stopped');
    response.resolve(text(503, 'Late.'));
  });

  it('refuses a server without hashmaps before it changes anything', async () => {
    const { sync, write, requests, intercept } = await startGateway();
    write({ file: '1' });
    intercept(async ({ url }, handle) => (url === '/info' ? json({ swift: {} }) : handle()));
    await expect(sync('file', DISK)).rejects.toMatchObject({ code: 'unsupported-version' });
    expect(requests).toEqual(['GET /auth/v1.0', 'GET /info']);
  });

  it('refuses a gateway that lacks an extension, and names the upgrade', async () => {
    const { sync, write, intercept } = await startGateway();
    intercept(async ({ url }, handle) => (url === '/info' ? json({ pithos: { max_hashes: 9 }, moves: {} }) : handle()));
    write({ disk: image('a', 'b') });
    const error = await sync('disk', DISK).catch((thrown) => thrown);
    expect(error.code).toBe('unsupported-version');
    expect(`${error.message} ${error.hint}`).toContain('cluster upgrade --finish');
  });

  it('names what is wrong with the credentials', async () => {
    const options = (await startGateway()).sessionOf();
    for (const [change, message] of [
      [{ ST_KEY: '' }, 'ST_KEY is not set'],
      [{ ST_KEY: 'key\r' }, 'control character'],
      [{ ST_KEY: 'wrong' }, 'the user or the key is wrong'],
      [{ ST_USER: 'anna' }, 'ACCOUNT:USER'],
      [{ ST_AUTH: 'localhost:8080' }, 'not an HTTP or HTTPS URL'],
      [{ ST_AUTH: new URL(options.environment.ST_AUTH).origin }, 'issued no token'],
    ] as const) {
      const environment = { ...options.environment, ...change };
      await expect(withSession({ ...options, environment }, async () => undefined)).rejects.toThrow(message);
    }
  });

  it('verifies the certificate of an HTTPS server', async () => {
    const { handler, sessionOf, write, path } = await startGateway();
    write(selfSignedCertificate());
    const tls = { certFile: path('cert'), keyFile: path('key') };
    const server = await startObjectServer({ host: '127.0.0.1', port: 0, tls, handler, log: silentLog });
    const connect = (more: object) => {
      const environment = {
        ...sessionOf().environment,
        ST_AUTH: `https://127.0.0.1:${server.port}/auth/v1.0`,
        ...more,
      };
      return withSession({ ...sessionOf(), environment }, async ({ account }) => account);
    };
    try {
      await expect(connect({})).rejects.toMatchObject({ hint: expect.stringContaining('OS_CACERT') });
      expect(await connect({ OS_CACERT: tls.certFile })).toBe('demo');
    } finally {
      await server.close();
    }
  });
});
