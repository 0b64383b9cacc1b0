/** Serves the page and its assets. They contain nothing about the cluster, and need no credential. */
import { fork } from 'node:child_process';
import type { IncomingMessage } from 'node:http';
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
    buildInChild(signInMethod).catch((error: Error | string) => {
      bundles.delete(signInMethod);
      const hint = 'try again; if the error remains, install Archipelago again';
      throw new ArchipelagoError('io-error', `cannot build the dashboard's files: ${error}`, { hint });
    });
  bundles.set(signInMethod, bundle);
  return bundle;
}

function buildInChild(signInMethod: SignInMethod): Promise<Bundle> {
  return new Promise((resolve, reject) => {
    fork(new URL('bundle-main.ts', import.meta.url), [signInMethod], {
      execArgv: [],
      serialization: 'advanced',
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    })
      .on('error', reject)
      .once('message', (result: Bundle | string) => (typeof result === 'string' ? reject(result) : resolve(result)))
      .once('disconnect', () => reject('the process that builds them has ended'));
  });
}

function withLength(headers: AssetResponse['headers'], body: Uint8Array): AssetResponse {
  return { headers: { ...headers, 'content-length': body.length }, body };
}

function acceptsGzip(header: string): boolean {
  return header.split(',').some((coding) => /^gzip(;q=(1|0\.0*[1-9]).*)?$/i.test(coding.replaceAll(' ', '')));
}
