/** The browser sessions of one listener. They are kept in memory, and end with the process. */
import { ArchipelagoError, type Clock, type Timer } from '../../base/index.ts';
import { createSecret, digestOf } from './secrets.ts';

export const SESSION_LIFETIME_MS = 24 * 3_600_000;
/** A further sign-in ends the caller's oldest session, and never one of another caller. */
export const MAX_SESSIONS_PER_CALLER = 64;
export const MAX_SESSIONS = 4096;

export interface Caller {
  readonly name: string;
  readonly role: string;
  /** When the caller's token expires, in ISO 8601. */
  readonly expiresAt: string | null;
}

export interface Session<C extends Caller> {
  readonly key: string;
  readonly caller: C;
  /** The Host header of the sign-in. The session is valid under no other name. */
  readonly host: string;
  readonly expiresAtMs: number;
  /** Responses in flight, such as event streams. They are destroyed when the session ends. */
  readonly responses: Set<{ destroy(): void }>;
  readonly expiry: Timer;
}

export class Sessions<C extends Caller> {
  readonly #clock: Clock;
  readonly #isValid: (caller: C) => boolean;
  /** In the order of their creation. */
  readonly #sessions = new Map<string, Session<C>>();

  /** `isValid` returns false once the caller's token has been revoked. */
  constructor(clock: Clock, isValid: (caller: C) => boolean) {
    this.#clock = clock;
    this.#isValid = isValid;
  }

  create(caller: C, host: string): { secret: string; session: Session<C> } {
    this.#makeRoom(caller);
    const nowMs = this.#clock.wallMs();
    const tokenEndMs = caller.expiresAt === null ? Number.POSITIVE_INFINITY : Date.parse(caller.expiresAt);
    const expiresAtMs = Math.min(nowMs + SESSION_LIFETIME_MS, tokenEndMs);
    const secret = createSecret();
    const expiry = this.#clock.setTimer(Math.max(0, expiresAtMs - nowMs), () => this.end(session));
    const session: Session<C> = { key: digestOf(secret), caller, host, expiresAtMs, responses: new Set(), expiry };
    this.#sessions.set(session.key, session);
    return { secret, session };
  }

  /** Returns null if the session is unknown or has ended. */
  find(secret: string): Session<C> | null {
    const session = this.#sessions.get(digestOf(secret));
    if (session === undefined) return null;
    // Timers do not run while a laptop sleeps, so the wall clock is checked too.
    if (this.#clock.wallMs() < session.expiresAtMs && this.#isValid(session.caller)) return session;
    this.end(session);
    return null;
  }

  end(session: Session<C>): void {
    this.#sessions.delete(session.key);
    session.expiry.cancel();
    for (const response of session.responses) response.destroy();
  }

  endAll(): void {
    for (const session of this.#sessions.values()) this.end(session);
  }

  #makeRoom({ name }: C): void {
    const own = [...this.#sessions.values()].filter(({ caller }) => caller.name === name);
    if (own.length >= MAX_SESSIONS_PER_CALLER) this.end(own[0]!);
    if (this.#sessions.size < MAX_SESSIONS) return;
    for (const session of this.#sessions.values()) if (!this.#isValid(session.caller)) this.end(session);
    if (this.#sessions.size < MAX_SESSIONS) return;
    throw new ArchipelagoError('unavailable', `this node has ${MAX_SESSIONS} dashboard sessions, which is its limit`, {
      hint: 'sign in at another node, or revoke unused tokens',
    });
  }
}
