/** Serves the page and its assets. They contain nothing about the cluster, and need no credential. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { Worker } from 'node:worker_threads';
import { ArchipelagoError } from '../../base/index.ts';
import type { Bundle } from './bundle.ts';
import type { SignInMethod } from './page.ts';
import { pathOf } from './responses.ts';

export interface AssetResponse {
  readonly headers: Readonly<Record<string, string | number>>;
  readonly body: Uint8Array;
}

const bundles = new Map<SignInMethod, Promise<Bundle>>();

/** A request path is only ever a key of the bundle, and never reaches the file system. */
export async function findAsset(request: IncomingMessage, signInMethod: SignInMethod): Promise<AssetResponse> {
  const { page, assets } = await loadBundle(signInMethod);
  const path = pathOf(request);
  if (path === '/') {
    const headers = {
      'content-type': 'text/html; charset=utf-8',
      'content-security-policy': page.policy,
      // Browsers apply this only where they send Sec-Fetch-Site, on HTTPS and loopback, and log an error elsewhere.
      ...('sec-fetch-site' in request.headers && { 'cross-origin-opener-policy': 'same-origin' }),
    };
    return withLength(headers, Buffer.from(page.html));
  }
  const asset = assets.get(path);
  if (asset === undefined)
    throw new ArchipelagoError('not-found', 'the dashboard has no such file', { hint: 'reload the page' });
  const headers = {
    'content-type': asset.type,
    'cache-control': 'public, max-age=31536000, immutable',
    vary: 'accept-encoding',
  };
  return acceptsGzip(request.headers['accept-encoding'] ?? '')
    ? withLength({ ...headers, 'content-encoding': 'gzip' }, asset.gzipped)
    : withLength(headers, asset.plain);
}

/** Builds the bundle on first use. After a failure, the next call tries again. */
export function loadBundle(signInMethod: SignInMethod): Promise<Bundle> {
  const bundle =
    bundles.get(signInMethod) ??
    buildInThread(signInMethod).catch((error: unknown) => {
      bundles.delete(signInMethod);
      throw ArchipelagoError.from(error, "cannot read the dashboard's files");
    });
  bundles.set(signInMethod, bundle);
  return bundle;
}

async function buildInThread(signInMethod: SignInMethod): Promise<Bundle> {
  const worker = new Worker(new URL('bundle-thread-main.ts', import.meta.url), {
    workerData: signInMethod,
    // Node still marks `stripTypeScriptTypes` as experimental.
    execArgv: ['--disable-warning=ExperimentalWarning'],
  });
  const [bundle] = await once(worker, 'message');
  return bundle;
}

function withLength(headers: AssetResponse['headers'], body: Uint8Array): AssetResponse {
  return { headers: { ...headers, 'content-length': body.length }, body };
}

function acceptsGzip(header: string): boolean {
  return header.split(',').some((coding) => /^gzip(;q=(1|0\.0*[1-9]).*)?$/i.test(coding.replaceAll(' ', '')));
}
