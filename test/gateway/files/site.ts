/**
 * The files page and the object gateway of one node, in this process and with the real registry.
 *
 *     requireTools(['chromium'])('the files page', () => {
 *       const browser = shareBrowser();
 *       it('lists files', async () => {
 *         const site = await startSite();
 *         await site.store({ 'a.txt': 'text' });
 *         const page = await site.open(browser(), { route: '#/files/demo/box' });
 *         await inspect(page, 'list');
 */
import type { Browser } from 'playwright-core';
import { onTestFinished } from 'vitest';
import { silentLog } from '../../../src/base/index.ts';
import { FilesSite } from '../../../src/gateway/files/site.ts';
import { eitherProtocol, type HttpRequest, type HttpResponse } from '../../../src/gateway/object-http/exchange.ts';
import { type ObjectServerOptions, startObjectServer } from '../../../src/gateway/object-http/server.ts';
import { S3 } from '../../../src/gateway/s3/s3.ts';
import { TicketDownloads } from '../../../src/gateway/swift/tickets/downloads.ts';
import type { FilesOptions } from '../../e2e/support/files-page.ts';
import { newAccountCluster } from '../../services/accounts/account-cluster.ts';
import type { RequestHeaders } from '../swift/client.ts';

const HOST = '127.0.0.1';
const TICK_MS = 10;

/** Stands before the files listener, to observe requests and to inject faults. */
type Interceptor = (request: HttpRequest, handle: () => Promise<HttpResponse>) => Promise<HttpResponse>;

interface OpenOptions extends Partial<Omit<FilesOptions, 'gatewayOrigin'>> {
  /** With `files.test`, the page is no secure context. */
  readonly host?: string;
}

export type Site = Awaited<ReturnType<typeof startSite>>;

async function listen(handler: ObjectServerOptions['handler']): Promise<number> {
  const server = await startObjectServer({ host: HOST, port: 0, tls: null, handler, log: silentLog });
  onTestFinished(() => server.close());
  return server.port;
}

/** Users: the account admins `demo:anna` and `other:bob`, the member `demo:carl`, the superuser `ops:root`. */
export async function startSite() {
  const cluster = await newAccountCluster(undefined, { servesSnapshots: true });
  const { clock, swift, admin } = cluster;
  // The clock follows the browser's, and a test can advance it further.
  let lastMs = Date.now();
  clock.wallOffsetMs = lastMs;
  const ticks = setInterval(() => {
    const elapsedMs = Math.max(0, Date.now() - lastMs);
    lastMs += elapsedMs;
    clock.advance(elapsedMs);
  }, TICK_MS);
  onTestFinished(() => clearInterval(ticks));

  const keys: Record<string, string> = {};
  const tokens: Record<string, RequestHeaders> = {};
  for (const name of ['demo:anna', 'demo:carl', 'other:bob', 'ops:root']) {
    const [account = '', user = ''] = name.split(':');
    const body = { account, user, operator: user === 'root', member: user === 'carl', key: null, reuse: false };
    keys[name] = (await admin.request('addUser', { body })).key;
  }
  for (const [name, key] of Object.entries(keys)) {
    const issued = await cluster.authentication.authenticate(...(name.split(':') as [string, string]), key);
    tokens[name] = { 'x-auth-token': (issued as { token: string }).token };
  }

  const gatewayPort = await listen(
    eitherProtocol(new TicketDownloads(cluster.core), eitherProtocol(new S3(cluster.core, { domain: null }), swift)),
  );
  const gatewayOrigin = `http://${HOST}:${gatewayPort}`;
  const files = new FilesSite({
    swift,
    gateway: { scheme: 'http', host: HOST, port: gatewayPort, publicUrl: gatewayOrigin },
  });
  const requests: HttpRequest[] = [];
  let intercept: Interceptor = (_, handle) => handle();
  const port = await listen({
    classify: files.classify.bind(files),
    handle(request) {
      requests.push(request);
      return intercept(request, () => files.handle(request));
    },
  });

  /** `path` is `ACCOUNT[/BUCKET[/NAME]][?QUERY]`. */
  const requestAs =
    (user: string) =>
    (method: string, path: string, body?: string | Uint8Array, headers: RequestHeaders = {}) =>
      cluster.request({ method, path, headers, ...(body !== undefined && { body }) }, tokens[user]);
  const request: ReturnType<typeof requestAs> = (method, path, ...rest) =>
    requestAs('demo:anna')(method, `demo/${path}`, ...rest);
  return {
    cluster,
    origin: `http://${HOST}:${port}`,
    gatewayOrigin,
    keys,
    tokens,
    /** What the files listener has received. */
    requests,
    requestAs,
    /** Sends a request as anna. `path` follows her account. */
    request,
    intercept(interceptor: Interceptor = (_, handle) => handle()) {
      intercept = interceptor;
    },
    /** Creates a bucket of `demo`, and stores objects in it. */
    async store(objects: Readonly<Record<string, string | Uint8Array>> = {}, bucket = 'box') {
      const path = `demo/${bucket}`;
      const puts = Object.entries(objects).map(([name, body]) => ({
        method: 'PUT',
        path: `${path}/${encodeURIComponent(name)}`,
        body,
      }));
      await cluster.store(tokens['demo:anna']!, { method: 'PUT', path }, ...puts);
    },
    async names(bucket = 'box'): Promise<string[]> {
      const rows: { name: string }[] = JSON.parse(String((await request('GET', `${bucket}?format=json`)).body));
      return rows.map(({ name }) => name);
    },
    /** Returns a page that has signed in, unless `user` is null. */
    async open(browser: Browser, { host = HOST, user = 'demo:anna', ...options }: OpenOptions = {}) {
      // Tests without a browser do not pay for loading its driver.
      const { openFiles } = await import('../../e2e/support/files-page.ts');
      return openFiles(browser, `http://${host}:${port}`, {
        user,
        key: keys[user ?? ''] ?? '',
        gatewayOrigin,
        ...options,
      });
    },
  };
}
