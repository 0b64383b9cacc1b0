/** Heartbeats: empty files that an operation rewrites for as long as it runs. */
import { EMPTY, pause } from '../base/index.ts';
import type { TargetContext } from './context.ts';

const HEARTBEAT_MS = 60_000;

/** Rewrites a file during `work`, and then removes it. Both may fail: a write is repeated, and a leftover expires. */
export async function withHeartbeat<Result>(
  key: string,
  { target, clock }: TargetContext,
  work: () => Promise<Result>,
): Promise<Result> {
  const ended = new AbortController();
  const wait = () => pause(clock, HEARTBEAT_MS, ended.signal);
  const renewals = (async () => {
    for (await wait(); !ended.signal.aborted; await wait()) await Promise.allSettled([target.write(key, EMPTY)]);
  })();
  try {
    return await work();
  } finally {
    ended.abort();
    await renewals;
    await Promise.allSettled([target.remove(key)]);
  }
}
