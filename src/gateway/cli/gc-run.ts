/** Requests a GC cycle and waits for its end. Each wait that takes long is named. */
import type { GcView } from '../../api/admin.ts';
import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError, type Clock, type ErrorBody, pause, retryUntil } from '../../base/index.ts';

const POLL_MS = 200;
/** A wait is named after this time. */
const NOTICE_MS = 10_000;
/** Covers the restart of a process, and the transfer of the leadership. */
const REPEAT_MS = 3000;

const isOutage = ({ code }: Pick<ErrorBody, 'code'>) => code === 'unavailable' || code === 'timeout';
/** A cycle outlasts an election and the restart of a node, and so does the wait for it. */
const STATUS_RETRY = { timeoutMs: 30_000, intervalMs: 500, retryOn: isOutage };

const INDEX_WAIT = 'waiting for the object index to release deleted objects';

type FinishedCycle = NonNullable<GcView['last']>;

interface GcRunOptions {
  readonly api: AdminRequest;
  readonly clock: Clock;
  readonly now: true | undefined;
  readonly onWait: (notice: string) => void;
}

export class GcRun {
  private readonly options: GcRunOptions;

  constructor(options: GcRunOptions) {
    this.options = options;
  }

  request(signal?: AbortSignal, now = this.options.now === true): Promise<{ cycle: number }> {
    const { api, clock, onWait } = this.options;
    const notice = now ? clock.setTimer(NOTICE_MS, () => onWait(INDEX_WAIT)) : null;
    return api('collect', { query: { now } }, { signal }).finally(() => notice?.cancel());
  }

  /** Throws the error of a failed cycle. One that an outage has ended is repeated once. */
  async complete(signal: AbortSignal, onProgress: (freedBytes: number) => void): Promise<FinishedCycle> {
    const { clock, onWait } = this.options;
    let last = await this.waitFor(await this.request(signal), signal, onProgress);
    if (last.error !== null && isOutage(last.error)) {
      onWait(`cycle ${last.cycle} has failed, waiting for another: ${last.error.message}`);
      await pause(clock, REPEAT_MS, signal);
      const repeated = await this.followUp(last, signal);
      last = await this.waitFor(repeated, signal, onProgress);
    }
    if (last.error !== null) throw ArchipelagoError.fromBody(last.error);
    return last;
  }

  /** Returns the cycle that follows a failed one. The leader may have begun it already. */
  private async followUp(failed: FinishedCycle, signal: AbortSignal): Promise<{ cycle: number }> {
    const { running } = await this.readStatus(signal);
    return running !== null && running.cycle > failed.cycle ? running : this.request(signal, false);
  }

  private async waitFor({ cycle }: { cycle: number }, signal: AbortSignal, onProgress: (freedBytes: number) => void) {
    const { clock, onWait } = this.options;
    let wait = { notice: null as string | null, dueMs: 0 };
    for (; ; await pause(clock, POLL_MS)) {
      const { running, last } = await this.readStatus(signal);
      if (last !== null && last.cycle >= cycle) return last;
      onProgress(running?.freedBytes ?? 0);
      const notice = describeWait(cycle, running);
      if (notice !== wait.notice) wait = { notice, dueMs: clock.nowMs() + NOTICE_MS };
      if (notice === null || clock.nowMs() < wait.dueMs) continue;
      onWait(notice);
      wait.dueMs = Number.POSITIVE_INFINITY;
    }
  }

  private readStatus(signal: AbortSignal): Promise<GcView> {
    const { api, clock } = this.options;
    return retryUntil({ clock, signal, ...STATUS_RETRY }, () => api('collectionStatus', {}, { signal }));
  }
}

/** Returns null while the cycle reports its progress. */
function describeWait(cycle: number, running: GcView['running']): string | null {
  if (running === null) return `waiting for the leader to begin cycle ${cycle}`;
  if (running.cycle < cycle) return `waiting for the end of the earlier cycle ${running.cycle} at ${running.node}`;
  if (running.phase !== 'unknown') return null;
  return `waiting for the index process of ${running.node}, which has not reported on cycle ${running.cycle}`;
}
