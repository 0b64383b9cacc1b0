/**
 * The gateway's side of exactly-once requests: it gives each change an id, and sends the same id with every attempt.
 * `receipts.ts` is the owner's side.
 */
import { ArchipelagoError, type Clock } from '../base/index.ts';
import { type CallOrigin, type Change, type IndexCaller, type IndexCalls, isChange } from './calls.ts';
import { receiptExpired } from './index/receipts.ts';

/** How long a stamp is used for new requests. */
const STAMP_MS = 10_000;

/** One request to the owner of the object index, over all of its attempts. */
export interface IndexRequest {
  /** Makes one attempt. */
  send(): Promise<unknown>;
  /** False once another attempt could apply the request twice, or could not learn its outcome. */
  readonly mayRetry: boolean;
}

export class IndexRequests {
  private readonly ask: IndexCaller;
  private readonly ids: RequestIds;

  /** `ask` makes one attempt. `sender` must be unique to this instance. */
  constructor(ask: IndexCaller, clock: Clock, sender: string) {
    this.ask = ask;
    this.ids = new RequestIds(ask, clock, sender);
  }

  begin(name: keyof IndexCalls, request: unknown, origin?: CallOrigin): IndexRequest {
    if (!isChange(name)) return { send: () => this.ask(name, request as never, origin), mayRetry: true };
    return new ChangeRequest(name, request, this.ask, this.ids, origin);
  }
}

class ChangeRequest implements IndexRequest {
  mayRetry = true;
  private readonly name: Change;
  private readonly request: unknown;
  private readonly ask: IndexCaller;
  private readonly ids: RequestIds;
  private readonly origin: CallOrigin | undefined;
  private id: string | null = null;
  /** An earlier attempt may have been applied, or may still be. */
  private isRetry = false;

  constructor(name: Change, request: unknown, ask: IndexCaller, ids: RequestIds, origin?: CallOrigin) {
    this.origin = origin;
    this.name = name;
    this.request = request;
    this.ask = ask;
    this.ids = ids;
  }

  async send(): Promise<unknown> {
    this.id ??= await this.ids.next();
    // A change that has waited for its window or for an owner must not undo what its client has written since it
    // disconnected. A posted block undoes nothing, and serves the resumed upload.
    if (this.name !== 'postBlock') this.origin?.keepAlive();
    const { id, name, request, isRetry } = this;
    this.isRetry = true;
    const response = await this.ask('once', { attempt: { id, isRetry }, name, request }, this.origin);
    if (response !== null) return response.result;
    this.ids.dropStamp();
    if (isRetry) {
      this.mayRetry = false;
      throw receiptExpired();
    }
    this.id = null;
    this.isRetry = false;
    throw new ArchipelagoError('unavailable', 'the request was delayed until its id had expired', {
      hint: 'try again',
    });
  }
}

class RequestIds {
  private readonly ask: IndexCaller;
  private readonly clock: Clock;
  private readonly sender: string;
  private count = 0;
  private stamp: { readonly value: string; readonly requestedAtMs: number } | null = null;
  private asking: Promise<string> | null = null;

  constructor(ask: IndexCaller, clock: Clock, sender: string) {
    this.ask = ask;
    this.clock = clock;
    this.sender = sender;
  }

  dropStamp(): void {
    this.stamp = null;
  }

  async next(): Promise<string> {
    const { stamp: known } = this;
    const stamp =
      known !== null && this.clock.nowMs() - known.requestedAtMs < STAMP_MS ? known.value : await this.newStamp();
    return `${stamp}${this.sender}:${(this.count++).toString(36)}`;
  }

  private newStamp(): Promise<string> {
    const requestedAtMs = this.clock.nowMs();
    this.asking ??= this.ask('stamp', {})
      .then((value) => {
        this.stamp = { value, requestedAtMs };
        return value;
      })
      .finally(() => {
        this.asking = null;
      });
    return this.asking;
  }
}
