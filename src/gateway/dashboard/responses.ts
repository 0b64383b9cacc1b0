/** The headers of all responses that a browser can receive, and JSON responses outside the admin API's router. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { ArchipelagoError } from '../../base/index.ts';

/** The page replaces the policy, and assets replace the caching. No response has a CORS header. */
const PROTECTIVE_HEADERS = new Map([
  ['cache-control', 'no-store'],
  ['content-security-policy', "default-src 'none'; frame-ancestors 'none'; sandbox"],
  ['cross-origin-resource-policy', 'same-origin'],
  ['referrer-policy', 'same-origin'],
  ['x-content-type-options', 'nosniff'],
  ['x-frame-options', 'DENY'],
]);

export function setProtectiveHeaders(response: ServerResponse): void {
  response.setHeaders(PROTECTIVE_HEADERS);
}

/** A credential is missing or no longer valid. The page then shows its sign-in form. */
export class Unauthenticated extends ArchipelagoError {
  constructor(message: string, hint: string) {
    super('forbidden', message, { hint });
  }

  override get httpStatus(): number {
    return 401;
  }
}

export function sendJson(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
}

export function sendError(response: ServerResponse, thrown: unknown): void {
  if (response.headersSent) {
    response.destroy();
    return;
  }
  const error = ArchipelagoError.from(thrown, 'internal error');
  if (error.httpStatus === 401) response.setHeader('www-authenticate', 'Bearer');
  // Otherwise the server would read the rest of a refused body, however long it is.
  response.setHeader('connection', 'close');
  sendJson(response, error.httpStatus, { error: error.toBody() });
}

export async function readBody(request: IncomingMessage, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of request.iterator({ destroyOnReturn: false })) {
    length += chunk.length;
    if (length > maxBytes)
      throw new ArchipelagoError('invalid-argument', `the request body is larger than ${maxBytes} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

export function pathOf({ url = '' }: IncomingMessage): string {
  return url.split('?', 1)[0]!;
}
