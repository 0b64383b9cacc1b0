/**
 * The browser sessions of one listener. They are kept in memory, and end with the process. The secret travels in a
 * header. A cookie would also reach the object gateway on another port of the same host, which serves users' HTML.
 */
import type { IncomingHttpHeaders } from 'node:http';
import type { Writable } from 'node:stream';
import type { Principal } from '../../api/roles.ts';
import type { SessionView } from '../../api/sessions.ts';
import { ArchipelagoError, type Clock, type Timer } from '../../base/index.ts';
import { requireSameOrigin } from './origin.ts';
import { Unauthenticated } from './responses.ts';
import { createSecret, digestOf } from './secrets.ts';

const SESSION_HEADER = 'x-archipelago-session';
export const SESSION_LIFETIME_MS = 24 * 3_600_000;
/** A further sign-in ends the caller's oldest session, and never one of another caller. */
export const MAX_SESSIONS_PER_CALLER = 64;
export const MAX_SESSIONS = 2048;

interface Session {
  readonly key: string;
  readonly principal: Principal;
  /** The Host and Origin headers of the sign-in. The session is valid with no others. */
  readonly host: string;
  readonly origin: string | undefined;
  /** Responses in flight, such as event streams. They are destroyed when the session ends. */
  readonly responses: Set<Writable>;
  readonly expiry: Timer;
}

export function hasSessionHeader(headers: IncomingHttpHeaders): boolean {
  return SESSION_HEADER in headers;
}

export class Sessions {
  readonly #clock: Clock;
  /** By the digest of the secret, oldest first. */
  readonly #sessions = new Map<string, Session>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The session has the caller's role, and is valid only as long as the caller's credential. */
  create(caller: Principal, headers: IncomingHttpHeaders): SessionView {
    requireSameOrigin(headers);
    this.#evictFor(caller);
    const nowMs = this.#clock.wallMs();
    const tokenEndMs = caller.expiresAt === null ? Number.POSITIVE_INFINITY : Date.parse(caller.expiresAt);
    const endMs = Math.min(nowMs + SESSION_LIFETIME_MS, tokenEndMs);
    const expiresAt = new Date(endMs).toISOString();
    const secret = createSecret();
    const key = digestOf(secret);
    // Timers do not run while a laptop sleeps, so the wall clock is checked too.
    const isValid = () => this.#sessions.has(key) && this.#clock.wallMs() < endMs && caller.isValid();
    const session: Session = {
      key,
      principal: { ...caller, via: 'session', expiresAt, isValid },
      host: hostOf(headers),
      origin: headers.origin,
      responses: new Set(),
      expiry: this.#clock.setTimer(Math.max(0, endMs - nowMs), () => this.#end(session)),
    };
    this.#sessions.set(key, session);
    return { secret, name: caller.name, role: caller.role, expiresAt };
  }

  /** Returns the principal of a request's session, or throws. The end of the session destroys `response`. */
  authenticate(headers: IncomingHttpHeaders, response: Writable): Principal {
    const { principal, responses } = this.#find(headers);
    if (!response.destroyed) responses.add(response.once('close', () => responses.delete(response)));
    return principal;
  }

  /** Ends the session of a request, but not that request's own response. */
  signOut(headers: IncomingHttpHeaders, response: Writable): void {
    const session = this.#find(headers);
    session.responses.delete(response);
    this.#end(session);
  }

  endAll(): void {
    for (const session of this.#sessions.values()) this.#end(session);
  }

  #find(headers: IncomingHttpHeaders): Session {
    requireSameOrigin(headers);
    const session = this.#sessions.get(digestOf(String(headers[SESSION_HEADER] ?? '')));
    if (!session?.principal.isValid()) {
      if (session !== undefined) this.#end(session);
      throw new Unauthenticated('the session has ended', 'sign in again');
    }
    // Browsers omit Origin from a GET request to the page's own origin.
    const isSameOrigin = headers.origin === undefined || (session.origin ?? headers.origin) === headers.origin;
    if (isSameOrigin && session.host === hostOf(headers)) return session;
    throw new ArchipelagoError('forbidden', 'the session was created at another URL', {
      hint: 'sign in again at this one',
    });
  }

  #end(session: Session): void {
    this.#sessions.delete(session.key);
    session.expiry.cancel();
    for (const response of session.responses) response.destroy();
  }

  #evictFor({ name }: Principal): void {
    const own = [...this.#sessions.values()].filter(({ principal }) => principal.name === name);
    if (own.length >= MAX_SESSIONS_PER_CALLER) this.#end(own[0]!);
    if (this.#sessions.size < MAX_SESSIONS) return;
    for (const session of this.#sessions.values()) if (!session.principal.isValid()) this.#end(session);
    if (this.#sessions.size < MAX_SESSIONS) return;
    throw new ArchipelagoError('unavailable', `this node has ${MAX_SESSIONS} dashboard sessions, which is its limit`, {
      hint: 'sign in at another node, or revoke unused tokens',
    });
  }
}

function hostOf({ host = '' }: IncomingHttpHeaders): string {
  return host.toLowerCase();
}
