/** Serves a page and its assets. They contain nothing about the cluster, and need no credential. */
import { fork } from 'node:child_process';
import { ArchipelagoError } from '../../../base/index.ts';
import type { Bundle } from './compile.ts';

export interface AssetRequest {
  readonly url?: string | undefined;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
}

export interface AssetResponse {
  readonly headers: Readonly<Record<string, string | number>>;
  readonly body: Uint8Array;
}

export class Assets {
  private readonly subject: string;
  private readonly builder: URL;
  private readonly args: readonly string[];
  private bundle: Promise<Bundle> | null = null;

  /** `builder` is a program that calls `sendBundle`. */
  constructor(subject: string, builder: URL, ...args: readonly string[]) {
    this.subject = subject;
    this.builder = builder;
    this.args = args;
  }

  /** A request path is only ever a key of the bundle, and never reaches the file system. */
  async find(request: AssetRequest): Promise<AssetResponse> {
    const { page, assets } = await this.load();
    const path = (request.url ?? '').split('?', 1)[0]!;
    if (path === '/') {
      const headers = {
        'content-type': 'text/html; charset=utf-8',
        ...(page.policy !== undefined && { 'content-security-policy': page.policy }),
        // Browsers apply this only where they send Sec-Fetch-Site, on HTTPS and loopback, and log an error elsewhere.
        ...('sec-fetch-site' in request.headers && { 'cross-origin-opener-policy': 'same-origin' }),
      };
      return withLength(headers, Buffer.from(page.html));
    }
    const asset = assets.get(path);
    if (asset === undefined)
      throw new ArchipelagoError('not-found', `${this.subject} has no such file`, { hint: 'reload the page' });
    const headers = {
      'content-type': asset.type,
      'cache-control': 'public, max-age=31536000, immutable',
      vary: 'accept-encoding',
    };
    return acceptsGzip(String(request.headers['accept-encoding'] ?? ''))
      ? withLength({ ...headers, 'content-encoding': 'gzip' }, asset.gzipped)
      : withLength(headers, asset.plain);
  }

  /** Builds the bundle on first use. After a failure, the next call tries again. */
  load(): Promise<Bundle> {
    this.bundle ??= buildInChild(this.builder, this.args).catch((error: Error | string) => {
      this.bundle = null;
      const hint = 'try again; if the error remains, install Archipelago again';
      throw new ArchipelagoError('io-error', `cannot build ${this.subject}'s files: ${error}`, { hint });
    });
    return this.bundle;
  }
}

function buildInChild(builder: URL, args: readonly string[]): Promise<Bundle> {
  return new Promise((resolve, reject) => {
    fork(builder, args, {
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
