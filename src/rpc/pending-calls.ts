/** The calls that await a response, on any transport: their timeouts, their cancellation and their limit. */
import { ArchipelagoError, type Clock } from '../base/index.ts';
import type { MethodTable } from './methods.ts';

/** Far above one call for each volume of a node, so only a stalled peer lets this many accumulate. */
export const MAX_PENDING_CALLS = 65_536;

interface PendingCall {
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: ArchipelagoError) => void;
  /** Rejects the call with an unknown outcome. */
  readonly abandon: (reason: string) => void;
}

/** Removes a call from its transport's queue. Returns false if it has been sent. */
type Withdraw = () => boolean;

export class PendingCalls {
  private readonly methods: MethodTable;
  private readonly clock: Clock;
  /** An abandoned call stays here until its response arrives: it still occupies the peer. */
  private readonly calls = new Map<number, PendingCall>();
  private nextId = 1;

  constructor(methods: MethodTable, clock: Clock) {
    this.methods = methods;
    this.clock = clock;
  }

  /**
   * Registers a call and passes its id to `send`. Rejects with `unavailable`, or with the signal's reason, only if
   * nothing was sent or ever will be. After that, a timeout or an abort rejects with `timeout`, because the handler
   * keeps running and may still succeed.
   */
  start<Result>(
    peer: string,
    name: string,
    timeoutMs: number | undefined,
    signal: AbortSignal | undefined,
    send: (id: number) => Withdraw | undefined,
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      const method = this.methods[name]!;
      signal?.throwIfAborted();
      if (this.calls.size >= MAX_PENDING_CALLS && !method.essential) {
        const message = `cannot call '${name}' on ${peer}: ${this.calls.size} calls are pending`;
        throw new ArchipelagoError('unavailable', message, { hint: 'try again later' });
      }
      const id = this.nextId++;
      const limitMs = timeoutMs ?? method.timeoutMs;
      let withdraw: Withdraw | undefined;
      const expire = () => {
        if (withdraw?.()) this.take(id)?.reject(queueTimeout(peer, name, limitMs));
        else abandon(`no response to '${name}' from ${peer} within ${limitMs} ms`);
      };
      const cancel = () => {
        if (withdraw?.()) this.take(id)?.reject(signal!.reason);
        else if (!method.stoppable) abandon(`the call of '${name}' on ${peer} was cancelled`);
      };
      const timer = Number.isFinite(limitMs) ? this.clock.setTimer(limitMs, expire) : null;
      const settle = <Value>(finish: (value: Value) => void, value: Value) => {
        timer?.cancel();
        signal?.removeEventListener('abort', cancel);
        finish(value);
      };
      const hint = method.idempotent ? 'try again' : 'check whether it took effect';
      const abandon = (reason: string) => settle(reject, new ArchipelagoError('timeout', reason, { hint }));
      signal?.addEventListener('abort', cancel);
      this.calls.set(id, {
        resolve: (value) => settle(resolve, value as Result),
        reject: (error) => settle(reject, error),
        abandon,
      });
      try {
        withdraw = send(id);
      } catch (error) {
        this.take(id);
        settle(reject, error);
      }
    });
  }

  /** Removes a call whose response has arrived. */
  take(id: number): PendingCall | undefined {
    const call = this.calls.get(id);
    this.calls.delete(id);
    return call;
  }

  abandonAll(reason: string): void {
    for (const id of [...this.calls.keys()]) this.take(id)?.abandon(reason);
  }
}

function queueTimeout(peer: string, name: string, limitMs: number): ArchipelagoError {
  const message = `'${name}' was not sent to ${peer}: it waited ${limitMs} ms behind earlier calls`;
  return new ArchipelagoError('unavailable', message, {
    hint: 'try again; `archipelago cluster status` shows the state of the node',
  });
}
