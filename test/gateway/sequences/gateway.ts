/** Requests to both protocols of a gateway, without a socket. */
import { createHmac, createSecretKey, hash, type KeyObject } from 'node:crypto';
import type { Clock } from '../../../src/base/index.ts';
import { eitherProtocol, type ProtocolHandler } from '../../../src/gateway/object-http/exchange.ts';
import { S3 } from '../../../src/gateway/s3/s3.ts';
import { SegmentError } from '../../../src/objects/index.ts';
import type { RequestHeaders } from '../swift/client.ts';
import type { World } from '../swift/world.ts';
import { split } from './paths.ts';
import { Refusal, Violation } from './steps.ts';

const HOST = 'gateway.test';
const ORIGIN = `http://${HOST}`;

/** Only the names of the page's "Keep both" need it. */
export const encode = (url: string): string => url.replace(/[ ()]/g, (each) => `%${each.charCodeAt(0).toString(16)}`);

export interface Login {
  readonly key: string;
  readonly token: string;
  readonly s3: { readonly accessKey: string; readonly secretKey: string };
}

export interface Reply {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | number>>;
  readonly text: string;
}

/** A user without a login sends anonymous requests. */
export class Gateway {
  readonly handler: ProtocolHandler;
  private readonly clock: Clock;
  private readonly logins: ReadonlyMap<string, Login>;

  constructor({ core, swift }: Pick<World, 'core' | 'swift'>, logins: ReadonlyMap<string, Login>) {
    this.handler = eitherProtocol(new S3(core, { domain: null }), swift);
    this.clock = core.clock;
    this.logins = logins;
  }

  /** `path` may have a query. */
  swift(user: string, method: string, path: string, headers: RequestHeaders = {}, body?: string): Promise<Reply> {
    const token = this.logins.get(user)?.token;
    const url = `/v1/AUTH_${path.replace(/^([^/]+(?:\/[^/?]+)?)\/(?=\?|$)/, '$1')}`;
    return this.send(method, url, { ...headers, ...(token && { 'x-auth-token': token }) }, body);
  }

  s3(user: string, method: string, path: string, headers: RequestHeaders = {}, body?: string): Promise<Reply> {
    const url = encode(path.slice(split(path).account.length));
    const keys = this.logins.get(user)?.s3;
    return this.send(method, url, keys ? this.sign(keys, method, url, headers) : headers, body);
  }

  async send(method: string, url: string, given: RequestHeaders = {}, body: string | Uint8Array = ''): Promise<Reply> {
    const bytes = Buffer.from(body);
    async function* chunks() {
      if (bytes.length > 0) yield bytes;
    }
    const headers = { ...given, 'content-length': String(bytes.length) };
    const response = await this.handler.handle({ method, url: encode(url), origin: ORIGIN, headers, body: chunks() });
    let text = typeof response.body === 'string' ? response.body : '';
    if (typeof response.body === 'object') for await (const chunk of response.body) text += Buffer.from(chunk);
    // S3 has no other status for a segment that the reader must not read.
    if (response.status >= 500 && !(response.error instanceof SegmentError))
      throw new Violation('crash', `${method} ${url}: ${response.status} ${response.error?.stack ?? text}`);
    return { status: response.status, headers: response.headers, text };
  }

  /** The SDK's signer would take most of the test's time. */
  private sign({ accessKey, secretKey }: Login['s3'], method: string, url: string, own: RequestHeaders) {
    const stamp = new Date(this.clock.wallMs()).toISOString().replace(/[-:]|\.\d+/g, '');
    const all: RequestHeaders = { ...own, host: HOST, 'x-amz-date': stamp, 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' };
    const [path, search] = url.split('?');
    const query = new URLSearchParams(search);
    query.sort();
    const names = Object.keys(all).sort();
    const lines = names.map((name) => `${name}:${all[name]}`);
    const canonical = [method, path, query, ...lines, '', names.join(';'), 'UNSIGNED-PAYLOAD'].join('\n');
    const scope = `${stamp.slice(0, 8)}/us-east-1/s3/aws4_request`;
    const text = `AWS4-HMAC-SHA256\n${stamp}\n${scope}\n${hash('sha256', canonical)}`;
    const signature = hmac(signingKeyOf(secretKey, scope), text).toString('hex');
    const fields = `Credential=${accessKey}/${scope}, SignedHeaders=${names.join(';')}, Signature=${signature}`;
    return { ...all, authorization: `AWS4-HMAC-SHA256 ${fields}` };
  }
}

const signingKeys = new Map<string, KeyObject>();

function signingKeyOf(secretKey: string, scope: string): KeyObject {
  const id = secretKey + scope;
  if (!signingKeys.has(id))
    signingKeys.set(id, createSecretKey(scope.split('/').reduce(hmac, Buffer.from(`AWS4${secretKey}`))));
  return signingKeys.get(id)!;
}

export const hmac = (key: KeyObject | Buffer | string, text: string): Buffer =>
  createHmac('sha256', key).update(text).digest();

/** Throws a `Refusal` unless the request succeeds. */
export async function must(request: Promise<Reply>): Promise<Reply> {
  const reply = await request;
  if (reply.status < 300) return reply;
  throw new Refusal(`${reply.status} ${/<Message>(.*)<\/Message>/.exec(reply.text)?.[1] ?? reply.text.trim()}`);
}

export const jsonOf = async <Result>(request: Promise<Reply>): Promise<Result> =>
  JSON.parse((await must(request)).text);
