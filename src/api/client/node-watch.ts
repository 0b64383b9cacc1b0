/**
 * Probes a node while a request to it is in flight. Requests have no timeout, because some take hours, but a frozen
 * node accepts connections and never responds.
 */
import { ArchipelagoError, type Clock, pause } from '../../base/index.ts';

/** The limits count ticks instead of time, so that a pause of the client is not held against the node. */
const TICK_MS = 1000;
const NOTICE_TICKS = 3;
/** A change that takes longer is waiting for something, such as another node or the store. */
const SLOW_CHANGE_TICKS = 15;
/** Six default leases: the cluster has long given up on a node that is unresponsive for this long. */
const FAILURE_TICKS = 12;

export interface NodeWatch {
  /** Receives what a request is waiting for, once for each stall. */
  readonly onWait?: ((notice: string) => void) | undefined;
}

interface WatchedRequest extends NodeWatch {
  readonly address: string;
  readonly isChange: boolean;
  /** The method and the path of a request that should end soon. Jobs and transfers have their own progress. */
  readonly shortRequest?: string | undefined;
  readonly clock: Clock;
  /** Settles with any response, and if the connection fails. A node that has exited also ends the request itself. */
  readonly probe: (signal: AbortSignal) => Promise<unknown>;
  /** Aborts when the request has ended. */
  readonly ended: AbortSignal;
}

/** Returns the error for a node that has stopped responding, or null when the request has ended. */
export async function watchNode(request: WatchedRequest): Promise<ArchipelagoError | null> {
  const { address, isChange, shortRequest, clock, probe, ended, onWait } = request;
  let missedTicks: number | null = null;
  for (let ticks = 1; ; ticks++) {
    await pause(clock, TICK_MS, ended);
    if (ended.aborted) return null;
    if (ticks === SLOW_CHANGE_TICKS && shortRequest !== undefined)
      onWait?.(`waiting for the cluster to complete ${shortRequest}; \`archipelago health\` shows what may delay it`);
    if (missedTicks === null) {
      missedTicks = 0;
      void Promise.allSettled([probe(ended)]).then(() => {
        missedTicks = null;
      });
    } else if (++missedTicks === NOTICE_TICKS) onWait?.(`waiting for the node at ${address}, which does not respond`);
    else if (missedTicks === FAILURE_TICKS) return unresponsiveError(address, isChange);
  }
}

function unresponsiveError(address: string, isChange: boolean): ArchipelagoError {
  const message = `the node at ${address} has not responded for ${(FAILURE_TICKS * TICK_MS) / 1000} s`;
  const remedy = 'use another node, or restart this one';
  const hint = isChange ? `the outcome is unknown, so check whether the change took effect; ${remedy}` : remedy;
  return new ArchipelagoError('timeout', message, { hint, reason: 'hung' });
}
