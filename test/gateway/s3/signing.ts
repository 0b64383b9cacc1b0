/** Requests that the AWS SDK's signer has signed, and their authentication without a server. */
import { hash } from 'node:crypto';
import { S3Client } from '@aws-sdk/client-s3';
import type { HttpRequest } from '../../../src/gateway/object-http/exchange.ts';
import { authenticate } from '../../../src/gateway/s3/authenticate.ts';
import { S3Error } from '../../../src/gateway/s3/errors.ts';
import { parseTarget } from '../../../src/gateway/s3/target.ts';
import type { ObjectCore } from '../../../src/objects/index.ts';
import { TestClock } from '../../objects/support.ts';
import { Users } from '../swift/users.ts';

export const HOST = 's3.test';

export interface Unsigned {
  readonly method?: string;
  /** Percent-encoded. */
  readonly path?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface SigningOptions {
  readonly region?: string;
  readonly offsetMs?: number;
  /** Presigns the URL for this many seconds. */
  readonly expiresIn?: number;
}

export const encodePart = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (each) => `%${each.charCodeAt(0).toString(16).toUpperCase()}`);

export const withHeaders = (request: HttpRequest, headers: HttpRequest['headers']): HttpRequest => ({
  ...request,
  headers: Object.fromEntries(
    Object.entries({ ...request.headers, ...headers }).filter(([, value]) => value !== undefined),
  ),
});

/** Returns the result, or the code of its `S3Error`. */
export const codeOf = <Result>(work: Promise<Result>): Promise<Result | string> =>
  work.catch((error: unknown) => {
    if (error instanceof S3Error) return error.code;
    throw error;
  });

export class Signing {
  readonly clock = new TestClock();
  readonly users = new Users(this.clock);
  readonly core = { authentication: this.users.authentication, clock: this.clock } as unknown as ObjectCore;
  readonly keys;
  private readonly signer;

  constructor() {
    this.users.set('demo:anna', 'owner');
    this.keys = this.users.s3Keys('demo:anna');
    // The client only lends its signer, and sends nothing.
    const client = new S3Client({ endpoint: 'http://127.0.0.1:1', region: 'us-east-1', credentials: { ...this.keys } });
    this.signer = client.config.signer() as Promise<Signer>;
  }

  async sign(unsigned: Unsigned = {}, options: SigningOptions = {}): Promise<HttpRequest> {
    const { method = 'GET', path = '/bucket/key', query = {} } = unsigned;
    const { region = 'us-east-1', offsetMs = 0, expiresIn } = options;
    const headers = { host: HOST, 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD', ...unsigned.headers };
    const request = { method, protocol: 'http:', hostname: headers.host, path, query, headers };
    const settings = { signingDate: new Date(this.clock.wallMs() + offsetMs), signingRegion: region };
    const signer = await this.signer;
    const signed = await (expiresIn === undefined
      ? signer.sign(request, settings)
      : signer.presign(request, { ...settings, expiresIn }));
    const parameters = Object.entries(signed.query ?? {}).map((pair) =>
      pair.map((part) => encodePart(`${part}`)).join('='),
    );
    const url = parameters.length === 0 ? path : `${path}?${parameters.join('&')}`;
    return { method, url, origin: `http://${headers.host}`, headers: signed.headers };
  }

  /** Frames the body of a signed request. Signs the chunks if the request announces that. */
  async frame({ headers }: HttpRequest, chunks: readonly Uint8Array[], trailer?: string): Promise<Buffer> {
    const isSigned = String(headers['x-amz-content-sha256']).includes('HMAC');
    let [, scope, previous] = /\/(\d{8}\/\S+), .*Signature=(\w+)/.exec(String(headers['authorization']))!;
    const next = async (kind: string, content: string) => {
      const text = `AWS4-HMAC-SHA256-${kind}\n${headers['x-amz-date']}\n${scope}\n${previous}\n${content}`;
      previous = await (await this.signer).sign(text, { signingDate: new Date(this.clock.wallMs()) });
      return previous;
    };
    const parts: (string | Uint8Array)[] = [];
    for (const chunk of [...chunks, new Uint8Array()]) {
      parts.push(chunk.length.toString(16));
      if (isSigned)
        parts.push(`;chunk-signature=${await next('PAYLOAD', `${hash('sha256', '')}\n${hash('sha256', chunk)}`)}`);
      parts.push('\r\n', chunk, chunk.length > 0 ? '\r\n' : '');
    }
    if (trailer !== undefined) parts.push(`${trailer}\r\n`);
    if (trailer !== undefined && isSigned)
      parts.push(`x-amz-trailer-signature:${await next('TRAILER', hash('sha256', `${trailer}\n`))}\r\n`);
    return Buffer.concat([...parts, '\r\n'].map((part) => Buffer.from(part)));
  }

  async authenticate(request: HttpRequest) {
    return authenticate(request, parseTarget(request, HOST), this.core, HOST);
  }

  /** Returns the user's name, `anonymous`, or the error code. */
  verdict(request: HttpRequest): Promise<string> {
    return codeOf(this.authenticate(request).then(({ identity }) => identity?.user ?? 'anonymous'));
  }
}

type SdkSigner = Awaited<ReturnType<S3Client['config']['signer']>>;
type SdkRequest = Parameters<SdkSigner['sign']>[0];

/** The SDK declares only the first method. */
interface Signer {
  sign(request: SdkRequest, settings: object): Promise<SdkRequest>;
  sign(text: string, settings: object): Promise<string>;
  presign(request: SdkRequest, settings: object): Promise<SdkRequest>;
}
