/** Heartbeats: empty files that an operation rewrites for as long as it runs. */
import { EMPTY, pause } from '../base/index.ts';
import type { TargetContext } from './context.ts';
import { settleUnlessOutage } from './outages.ts';

const HEARTBEAT_MS = 60_000;

/**
 * Rewrites a file during `work`, and then removes it. Both may fail: a write is repeated, and a leftover expires.
 * `markerOf` may name a file that replaces the heartbeat after a failure. If its write fails, the heartbeat stays.
 */
export async function withHeartbeat<Result>(
  key: string,
  context: TargetContext,
  work: () => Promise<Result>,
  markerOf: (error: unknown) => string | null = () => null,
): Promise<Result> {
  const { target, clock } = context;
  const ended = new AbortController();
  const wait = () => pause(clock, HEARTBEAT_MS, ended.signal);
  const renewals = (async () => {
    for (await wait(); !ended.signal.aborted; await wait()) await Promise.allSettled([target.write(key, EMPTY)]);
  })();
  let marker: string | null = null;
  try {
    return await work();
  } catch (error) {
    marker = markerOf(error);
    throw error;
  } finally {
    ended.abort();
    const replaced = renewals.then(() => (marker === null ? undefined : target.write(marker, EMPTY)));
    const removed = replaced.then(() => target.remove(key));
    await settleUnlessOutage(removed, context);
  }
}
