/** The one-time codes in the sign-in links of `archipelago dashboard`. */
import type { Clock } from '../../base/index.ts';
import { createSecret, digestOf } from './secrets.ts';

export const LINK_LIFETIME_MS = 15 * 60_000;
/** A further code replaces the oldest. */
export const MAX_LINKS = 16;

export class LinkCodes {
  readonly #clock: Clock;
  /** The expiry times of the unused codes, by digest, oldest first. */
  readonly #expiries = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  create(): { code: string; expiresAtMs: number } {
    if (this.#expiries.size >= MAX_LINKS) this.#expiries.delete(this.#expiries.keys().next().value!);
    const code = createSecret();
    const expiresAtMs = this.#clock.wallMs() + LINK_LIFETIME_MS;
    this.#expiries.set(digestOf(code), expiresAtMs);
    return { code, expiresAtMs };
  }

  isValid(code: string): boolean {
    return this.#clock.wallMs() < (this.#expiries.get(digestOf(code)) ?? 0);
  }

  /** Returns true at most once for each code. */
  redeem(code: string): boolean {
    return this.isValid(code) && this.#expiries.delete(digestOf(code));
  }
}
