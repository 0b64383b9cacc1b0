/**
 * `/healthcheck?ready`, for load balancers. A gateway stays ready during a failover, through which its requests wait:
 * otherwise one node's failure would take all gateways out of service. Concurrent checks share their calls.
 */
import { type Clock, withTimeout } from '../../base/index.ts';
import { type HttpRequest, type HttpResponse, type ProtocolHandler, text } from './exchange.ts';

/** A request waits as long for the index. A slow failover delays all gateways alike. */
const INDEX_GRACE_MS = 30_000;
/** A check waits this long for the lookup that it has started. */
const LOOKUP_WAIT_MS = 250;
const READY_URL = /^\/healthcheck\?(.*&)?ready($|[=&])/;

export interface ReadinessOptions {
  /** Asks the control process why the node cannot serve. */
  readonly nodeProblem: () => Promise<string | null>;
  /** Calls the index owner, with retries. It must read no page, whose damage would make all gateways unready. */
  readonly lookUp: () => Promise<unknown>;
  readonly clock: Clock;
}

export class Readiness implements ProtocolHandler {
  private readonly options: ReadinessOptions;
  private checking: Promise<string | null> | null = null;
  /** The start of the lookup in flight. */
  private lookupSinceMs: number | null = null;
  private hasLookupFailed = false;

  constructor(options: ReadinessOptions) {
    this.options = options;
  }

  accepts({ url }: Pick<HttpRequest, 'url'>): boolean {
    return READY_URL.test(url);
  }

  classify() {
    return { account: null, operation: 'healthcheck' };
  }

  /** Any client can read the cause, so it names no node or path. */
  async handle(): Promise<HttpResponse> {
    this.checking ??= this.check().finally(() => {
      this.checking = null;
    });
    const problem = await this.checking;
    const headers = { 'cache-control': 'no-store' };
    return problem === null ? text(200, 'OK', headers) : text(503, `Not ready: ${problem}.`, headers);
  }

  /** Returns the problem with the index. A failed lookup is repeated, so that it clears without a further check. */
  sample(): string | null {
    if (this.hasLookupFailed) void this.lookUp();
    return this.indexProblem();
  }

  private async check(): Promise<string | null> {
    const problem = await this.options.nodeProblem().catch(() => 'the control process does not respond');
    if (problem !== null) return problem;
    // A slow lookup continues, and counts for later checks.
    await withTimeout(this.lookUp(), LOOKUP_WAIT_MS, this.options.clock).catch(() => undefined);
    return this.indexProblem();
  }

  private indexProblem(): string | null {
    const waitedMs = this.lookupSinceMs === null ? 0 : this.options.clock.nowMs() - this.lookupSinceMs;
    return this.hasLookupFailed || waitedMs >= INDEX_GRACE_MS ? 'the object index is unavailable' : null;
  }

  private async lookUp(): Promise<void> {
    if (this.lookupSinceMs !== null) return;
    this.lookupSinceMs = this.options.clock.nowMs();
    const [{ status }] = await Promise.allSettled([this.options.lookUp()]);
    this.hasLookupFailed = status === 'rejected';
    this.lookupSinceMs = null;
  }
}
