/** XML responses to work that can outlast the idle timeouts of this server, of proxies and of clients. */
import { withBlanks } from '../object-http/blanks.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { errorResponse } from './errors.ts';
import type { S3Request } from './request.ts';
import { DECLARATION } from './xml-output.ts';

/** A later result loses its status and its headers, such as the version id. */
const MAX_SILENCE_MS = 20_000;

/**
 * If the work takes long, the response starts with status 200, and blanks follow until the result or the error
 * document. Clients expect that only of copies and completions.
 */
export async function respondEventually(request: S3Request, work: () => Promise<HttpResponse>): Promise<HttpResponse> {
  const { clock } = request.core;
  const pending = work().catch((error: unknown) => errorResponse(error, request.requestId));
  const { promise: due, resolve } = Promise.withResolvers<null>();
  const timer = clock.setTimer(MAX_SILENCE_MS, () => resolve(null));
  const prompt = await Promise.race([pending, due]).finally(() => timer.cancel());
  if (prompt !== null) return prompt;
  async function* document() {
    yield Buffer.from(DECLARATION);
    const { body, error } = await pending;
    // The server logs the cause and resets the connection, after which clients retry.
    if (error !== undefined) throw error;
    yield Buffer.from(String(body).slice(DECLARATION.length));
  }
  return { status: 200, headers: { 'content-type': 'application/xml' }, body: withBlanks(document(), clock) };
}
