/**
 * Everything that a listener does for browsers: the page, signing in and out, and the authentication of requests that
 * carry a session secret. The secret travels in a header. Cookies would also reach the object gateway on another port
 * of the same host, which serves users' HTML, so none is set or read.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { ArchipelagoError, type Clock } from '../../base/index.ts';
import { AssetServer, isAssetRequest } from './assets.ts';
import { requireSameOrigin } from './origin.ts';
import type { SignInMethod } from './page.ts';
import { pathOf, sendError, sendJson, setProtectiveHeaders, Unauthenticated } from './responses.ts';
import { type Caller, type Session, Sessions } from './sessions.ts';

const SESSION_HEADER = 'x-archipelago-session';

export interface GateOptions<C extends Caller> {
  readonly clock: Clock;
  readonly signInMethod: SignInMethod;
  /** Returns the caller that the credential of a sign-in request proves, or throws. */
  authenticate(request: IncomingMessage): Promise<C>;
  /** Returns false once the caller's token has been revoked. */
  isValid(caller: C): boolean;
  /** Serves an API request of a session. */
  serve(caller: C, request: IncomingMessage, response: ServerResponse): void | Promise<void>;
}

export class BrowserGate<C extends Caller> {
  readonly assets: AssetServer;
  readonly #options: GateOptions<C>;
  readonly #sessions: Sessions<C>;

  constructor(options: GateOptions<C>) {
    this.#options = options;
    this.assets = new AssetServer(options.signInMethod);
    this.#sessions = new Sessions(options.clock, options.isValid);
  }

  /** Returns false, and leaves the response to the caller, if the request is not a browser's. */
  handle(request: IncomingMessage, response: ServerResponse): boolean {
    setProtectiveHeaders(response);
    const work = this.#route(request, response);
    work?.catch((error: unknown) => sendError(response, error));
    return work !== null;
  }

  close(): void {
    this.#sessions.endAll();
  }

  #route(request: IncomingMessage, response: ServerResponse): Promise<void> | null {
    if (isAssetRequest(request)) return this.assets.serve(request, response);
    const route = `${request.method} ${pathOf(request)}`;
    if (route === 'POST /v1/sessions') return this.#signIn(request, response);
    if (route === 'DELETE /v1/sessions/current') return this.#signOut(request, response);
    return SESSION_HEADER in request.headers ? this.#serve(request, response) : null;
  }

  /** A session secret is no credential here, so a session cannot extend itself. */
  async #signIn(request: IncomingMessage, response: ServerResponse): Promise<void> {
    requireSameOrigin(request.headers);
    const caller = await this.#options.authenticate(request);
    const { secret, session } = this.#sessions.create(caller, hostOf(request));
    const expiresAt = new Date(session.expiresAtMs).toISOString();
    sendJson(response, 201, { secret, name: caller.name, role: caller.role, expiresAt });
  }

  async #signOut(request: IncomingMessage, response: ServerResponse): Promise<void> {
    this.#sessions.end(this.#sessionOf(request));
    sendJson(response, 200, {});
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { caller, responses } = this.#sessionOf(request);
    responses.add(response);
    response.once('close', () => responses.delete(response));
    await this.#options.serve(caller, request, response);
  }

  #sessionOf(request: IncomingMessage): Session<C> {
    requireSameOrigin(request.headers);
    const session = this.#sessions.find(String(request.headers[SESSION_HEADER] ?? ''));
    if (session === null) throw new Unauthenticated('the session has ended', 'sign in again');
    if (session.host === hostOf(request)) return session;
    throw new ArchipelagoError('forbidden', 'the session was created under another host name', {
      hint: 'sign in again under this name',
    });
  }
}

function hostOf({ headers }: IncomingMessage): string {
  return (headers.host ?? '').toLowerCase();
}
