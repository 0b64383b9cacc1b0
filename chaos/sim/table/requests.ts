/** Requests on their way to the owner of the object index. Responses get lost, and attempts arrive late. */
import { ArchipelagoError, type Prng } from '../../../src/base/index.ts';
import type { IndexCaller, IndexCalls } from '../../../src/objects/calls.ts';
import { IndexRequests } from '../../../src/objects/index-requests.ts';
import { ManualClock } from '../manual-clock.ts';

const RETRIED = ['unavailable', 'stale-epoch', 'timeout', 'no-space', 'io-error'];
/**
 * The result of a request whose receipt has expired before a response arrived. No attempt at it can be applied any
 * more.
 */
export const UNKNOWN = Symbol('unknown');

export interface SimRequestsOptions {
  readonly prng: Prng;
  /** Delivers one attempt to the present owner. */
  readonly deliver: IndexCaller;
  readonly turn: () => Promise<void>;
  /** Fails the run if the work fails. */
  readonly guard: (work: Promise<void>) => void;
}

export class SimRequests {
  readonly clock = new ManualClock();
  readonly counts = { lostResponses: 0, lateAttempts: 0, expiredRequests: 0 };
  /** Late attempts that are still in flight. */
  late = 0;
  private readonly options: SimRequestsOptions;
  private readonly requests: IndexRequests;

  constructor(options: SimRequestsOptions) {
    this.options = options;
    this.requests = new IndexRequests(
      ((name, request) => this.send(name, request as never)) as IndexCaller,
      this.clock,
      'gateway',
    );
  }

  /** Retries until the outcome is known, or can no longer be learned. */
  async attempt<Name extends keyof IndexCalls>(name: Name, request: Parameters<IndexCalls[Name]>[0]) {
    const attempts = this.requests.begin(name, request);
    while (attempts.mayRetry) {
      try {
        return (await attempts.send()) as Awaited<ReturnType<IndexCalls[Name]>>;
      } catch (error) {
        expectRetried(error);
      }
      await this.options.turn();
    }
    this.counts.expiredRequests++;
    return UNKNOWN;
  }

  /**
   * Sends a new request after an unknown outcome, as a client does. That is safe while no other client changes the
   * object.
   */
  readonly ask = (async (name, request) => {
    for (;;) {
      const result = await this.attempt(name, request);
      if (result !== UNKNOWN) return result;
    }
  }) as IndexCaller;

  private async send(name: keyof IndexCalls, request: never): Promise<unknown> {
    const { prng, deliver, guard } = this.options;
    if (name !== 'once' || prng.chance(0.8)) return deliver(name, request);
    if (prng.chance(0.5)) guard(this.deliverLate(request));
    else {
      await deliver(name, request);
      this.counts.lostResponses++;
    }
    throw new ArchipelagoError('timeout', 'the owner has not responded');
  }

  private async deliverLate(request: never): Promise<void> {
    const { prng, deliver, turn } = this.options;
    this.late++;
    this.counts.lateAttempts++;
    for (let turns = prng.below(prng.chance(0.5) ? 30 : 300); turns > 0; turns--) await turn();
    await deliver('once', request).catch(expectRetried);
    this.late--;
  }
}

function expectRetried(error: unknown): void {
  const { code, cause } = ArchipelagoError.from(error, 'a request');
  // The index reports two I/O errors of one page as damage, but a later request must succeed.
  if (code === 'corrupt' && cause instanceof ArchipelagoError && cause.code === 'io-error') return;
  if (!RETRIED.includes(code)) throw error;
}
