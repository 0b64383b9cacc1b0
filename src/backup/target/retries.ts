/** Repeats the requests to a target for as long as an outage may last. All requests of one operation share a state. */
import { ArchipelagoError, type Clock, Prng, pause } from '../../base/index.ts';
import { DAMAGED, RESTORING } from './format.ts';
import { TARGET_FILE } from './target-file.ts';

const RETRY_MS = 10 * 60_000;
/** A server that has never responded is more likely mistyped than down. */
const FIRST_CONTACT_MS = 5000;
/** How long one file must fail, while another is readable, to count as lost. */
const LOST_FILE_MS = 30_000;
/** The directories to which restores and verifications write. Both must work if the target serves only reads. */
const OPTIONAL_DIRECTORIES = [RESTORING, DAMAGED];
/** How long a change in those directories is repeated while the target is readable. */
const OPTIONAL_CHANGE_MS = 3000;
/** After a request has given up, no other one waits for this long, so that the cleanup of the operation ends. */
const CLEANUP_MS = 60_000;
const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 5000;
/** Shorter delays are not reported. */
const QUIET_MS = 1000;

/**
 * - `unreachable`: the server has not responded.
 * - `untrusted`: the TLS handshake has failed.
 * - `busy`: the server or the file system cannot serve requests now.
 * - `fault`: an internal error, which is also how a server or a disk reports a lost file.
 */
type FailureKind = 'unreachable' | 'untrusted' | 'busy' | 'fault';

export class TransientError extends ArchipelagoError {
  readonly kind: FailureKind;

  constructor(kind: FailureKind, message: string, options: { hint?: string; cause?: unknown } = {}) {
    super('unavailable', message, options);
    this.kind = kind;
  }
}

export interface RetryOptions {
  readonly clock: Clock;
  /** After an abort, each request gets one attempt. */
  readonly signal?: AbortSignal;
  /** How long a request is repeated. The default is ten minutes. */
  readonly retryMs?: number | undefined;
  /** Waits that long even for a server that has never responded. */
  readonly isUnattended?: boolean;
  /** Receives the cause before each repetition, and null when no request waits any more. */
  onWaiting?(problem: string | null): void;
}

/** Resolves to true if another file is readable. A similar one is in the same top-level directory. */
type Probe = (mustBeSimilar: boolean) => Promise<boolean>;
type ReadFile = (key: string, maxBytes: number) => Promise<Buffer | null>;

const succeeds = async (request: Promise<unknown>) => (await Promise.allSettled([request]))[0].status === 'fulfilled';

export class Retrier {
  private readonly options: RetryOptions;
  /** The file that was read last, in each top-level directory and, under '', in all. */
  private readonly readable = new Map<string, string>();
  private readonly jitter: Prng;
  private hasResponded = false;
  private successes = 0;
  private waiting = 0;
  /** `successes` is the count from before the last attempt of the request that gave up. */
  private exhaustion: { error: ArchipelagoError; untilMs: number; successes: number } | null = null;

  constructor(options: RetryOptions) {
    this.options = options;
    this.jitter = new Prng(Math.floor(options.clock.wallMs()));
  }

  /** `attempt` must be idempotent. `canReadOther` distinguishes a lost file from an outage. */
  async run<Result>(attempt: () => Promise<Result>, canReadOther?: Probe): Promise<Result> {
    // Each attempt could take a whole timeout.
    if (this.isExhausted() && this.exhaustion!.successes === this.successes) throw this.exhaustion!.error;
    const startMs = this.options.clock.nowMs();
    const outcome = await this.attemptOnce(attempt);
    return outcome instanceof TransientError ? this.repeat(attempt, outcome, startMs, canReadOther) : outcome;
  }

  /** Throws `io-error` for a file that keeps failing while the target serves another one. */
  async read(key: string, maxBytes: number, read: ReadFile): Promise<Buffer | null> {
    const directory = key.slice(0, key.indexOf('/') + 1);
    const canReadOther = async (mustBeSimilar: boolean) => {
      const places = mustBeSimilar ? [directory] : [directory, ''];
      const other = places.map((each) => this.readable.get(each)).find((each) => each && each !== key);
      return other !== undefined && succeeds(read(other, maxBytes));
    };
    const content = await this.run(() => read(key, maxBytes), canReadOther);
    if (content !== null) this.readable.set(directory, key).set('', key);
    return content;
  }

  /** Runs a write or a removal. An optional one that gives up early does not affect the other requests. */
  change<Result>(key: string, attempt: () => Promise<Result>, read: ReadFile): Promise<Result> {
    if (!OPTIONAL_DIRECTORIES.includes(key.split('/')[0]!)) return this.run(attempt);
    let aloneSinceMs = Number.POSITIVE_INFINITY;
    return this.run(() =>
      attempt().catch(async (error: unknown) => {
        if (!(error instanceof TransientError)) throw error;
        const isAlone = await succeeds(read(TARGET_FILE, 1));
        const nowMs = this.options.clock.nowMs();
        aloneSinceMs = isAlone ? Math.min(aloneSinceMs, nowMs) : Number.POSITIVE_INFINITY;
        throw nowMs - aloneSinceMs < OPTIONAL_CHANGE_MS ? error : new ArchipelagoError('unavailable', error.message);
      }),
    );
  }

  private async repeat<Result>(
    attempt: () => Promise<Result>,
    firstFailure: TransientError,
    startMs: number,
    canReadOther?: Probe,
  ): Promise<Result> {
    const { clock, signal, onWaiting } = this.options;
    let { successes } = this;
    let failure = firstFailure;
    let isReported = false;
    /** Since when only this file has been failing. */
    let aloneSinceMs = Number.POSITIVE_INFINITY;
    try {
      for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
        signal?.throwIfAborted();
        const isFault = failure.kind === 'fault';
        // Some servers report a lost object like an outage, or break off its download. That gets the full time.
        const isLate = clock.nowMs() - startMs >= RETRY_MS - 2 * LOST_FILE_MS;
        const isAlone = (isFault || isLate) && (await canReadOther?.(!isFault));
        const nowMs = clock.nowMs();
        aloneSinceMs = isAlone ? Math.min(aloneSinceMs, nowMs) : Number.POSITIVE_INFINITY;
        const limitMs = this.limitMsFor(failure);
        if (nowMs - aloneSinceMs >= Math.min(LOST_FILE_MS, limitMs / 2))
          throw new ArchipelagoError('io-error', failure.message);
        if (this.isExhausted()) throw this.exhaustion!.error;
        if (nowMs - startMs >= limitMs) throw this.giveUp(failure, nowMs - startMs, successes);
        if (nowMs - startMs >= QUIET_MS) {
          if (!isReported) this.waiting++;
          isReported = true;
          onWaiting?.(failure.message);
        }
        ({ successes } = this);
        // The jitter keeps parallel requests from returning to an overloaded server together.
        await pause(clock, Math.min(pauseMs * (0.5 + this.jitter.unit() / 2), startMs + limitMs - nowMs), signal);
        signal?.throwIfAborted();
        const outcome = await this.attemptOnce(attempt);
        if (!(outcome instanceof TransientError)) return outcome;
        failure = outcome;
      }
    } finally {
      if (isReported && --this.waiting === 0) onWaiting?.(null);
    }
  }

  private async attemptOnce<Result>(attempt: () => Promise<Result>): Promise<Result | TransientError> {
    try {
      const result = await attempt();
      this.successes++;
      this.hasResponded = true;
      return result;
    } catch (error) {
      if (!(error instanceof TransientError)) throw error;
      this.hasResponded ||= error.kind === 'busy' || error.kind === 'fault';
      return error;
    }
  }

  private limitMsFor({ kind }: TransientError): number {
    const { retryMs = RETRY_MS, isUnattended } = this.options;
    if (this.hasResponded) return retryMs;
    if (kind === 'untrusted') return 0;
    return isUnattended ? retryMs : Math.min(retryMs, FIRST_CONTACT_MS);
  }

  private giveUp({ message, hint, cause }: TransientError, waitedMs: number, successes: number): ArchipelagoError {
    const duration = waitedMs < FIRST_CONTACT_MS ? '' : `; gave up after ${Math.round(waitedMs / 1000)} s`;
    const error = new ArchipelagoError('unavailable', message + duration, { cause, ...(hint && { hint }) });
    this.exhaustion = { error, untilMs: this.options.clock.nowMs() + CLEANUP_MS, successes };
    return error;
  }

  private isExhausted(): boolean {
    return this.exhaustion !== null && this.options.clock.nowMs() < this.exhaustion.untilMs;
  }
}
