/** Sends one request to the Swift handler without a socket, and reads the whole response. */
import type { HttpResponse } from '../../../src/gateway/object-http/exchange.ts';
import type { Swift } from '../../../src/gateway/swift/swift.ts';

export type RequestHeaders = Readonly<Record<string, string>>;

export interface Request {
  readonly method: string;
  /** The URL after `/v1/AUTH_`: `ACCOUNT[/CONTAINER[/OBJECT]][?QUERY]`. */
  readonly path: string;
  readonly headers?: RequestHeaders;
  /** Sent with a Content-Length, unless the headers name a transfer encoding. */
  readonly body?: string | Uint8Array;
  /** The client's IP address. */
  readonly address?: string;
}

export interface Response extends Pick<HttpResponse, 'status' | 'headers'> {
  readonly body: Buffer;
  /** Whether the handler began to read the request body. */
  readonly wasBodyRead: boolean;
}

const PIECE_BYTES = 1 << 20;

export async function send(
  swift: Swift,
  { path, headers = {}, body, ...request }: Request,
  credentials: RequestHeaders = {},
): Promise<Response> {
  const bytes = typeof body === 'string' ? Buffer.from(body) : body;
  const length =
    bytes === undefined || 'transfer-encoding' in headers ? {} : { 'content-length': String(bytes.byteLength) };
  let wasBodyRead = false;
  async function* pieces() {
    wasBodyRead = true;
    for (let at = 0; bytes !== undefined && at < bytes.byteLength; at += PIECE_BYTES)
      yield bytes.subarray(at, at + PIECE_BYTES);
  }
  const answer = await swift.handle({
    ...request,
    url: `/v1/AUTH_${path}`,
    origin: 'http://files.example',
    headers: { ...length, ...credentials, ...headers },
    body: pieces(),
  });
  const received: Buffer[] = [];
  if (typeof answer.body === 'string') received.push(Buffer.from(answer.body));
  // Like the server, the client ignores the content of a response to HEAD.
  else if (request.method !== 'HEAD') for await (const piece of answer.body ?? []) received.push(Buffer.from(piece));
  return { status: answer.status, headers: answer.headers, body: Buffer.concat(received), wasBodyRead };
}
