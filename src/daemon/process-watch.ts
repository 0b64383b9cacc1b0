/**
 * Polls another process of this node, with at most one request in flight. It counts samples instead of time, so that a
 * pause of the whole node is not held against that process.
 */
import type { ProcessProbe } from '../api/probes.ts';
import { isStopped } from './processes.ts';

/** The interval between the samples of all probes. */
export const SAMPLE_MS = 2000;
/** A process that may only be short of CPU time counts as hung after this many samples without a response. */
const BUSY_SAMPLES = 15;

export interface WatchedProcess {
  /** Null without a process, and if its pid is unknown. */
  readonly pid: number | null;
  readonly isStarted: boolean;
  /** The cause while the process keeps exiting or cannot be spawned, and otherwise null. */
  readonly crashLoop: string | null;
}

interface Polls<Value> {
  readonly pid: number | null;
  readonly isStarted: boolean;
  missed: number;
  latest: Value | null;
  hang: string | null;
}

export class ProcessWatch<Value> {
  private readonly watched: WatchedProcess;
  private readonly request: () => Promise<Value>;
  private readonly startSamples: number;
  private polls: Polls<Value> | null = null;

  /** `request` must have no timeout. A start that exceeds `startMs` counts as a hang. */
  constructor(watched: WatchedProcess, request: () => Promise<Value>, startMs = Number.POSITIVE_INFINITY) {
    this.watched = watched;
    this.request = request;
    this.startSamples = startMs / SAMPLE_MS;
  }

  /** The last response of the current process. */
  get latest(): Value | null {
    return this.current().latest;
  }

  get probe(): ProcessProbe {
    const { crashLoop } = this.watched;
    const { hang, isStarted } = this.current();
    if (crashLoop !== null) return { state: 'crash-looping', error: crashLoop };
    if (hang !== null) return { state: 'hung', error: hang };
    return { state: isStarted ? 'serving' : 'starting' };
  }

  /** Must be called every `SAMPLE_MS`. */
  sample(): void {
    const polls = this.current();
    if (polls.missed > 0) polls.hang = this.hangOf(polls);
    else if (polls.isStarted) void this.poll(polls);
    polls.missed++;
  }

  private async poll(polls: Polls<Value>): Promise<void> {
    // An error is no hang: the process has exited, or is of a version that lacks the request.
    polls.latest = await this.request().catch(() => null);
    polls.missed = 0;
    polls.hang = null;
  }

  private hangOf({ pid, isStarted, missed }: Polls<Value>): string | null {
    if (pid !== null && isStopped(pid)) return `process ${pid} is stopped by a signal or a debugger`;
    if (missed < (isStarted ? BUSY_SAMPLES : this.startSamples)) return null;
    return `${pid === null ? 'it' : `process ${pid}`} does not ${isStarted ? 'respond' : 'complete its start'}`;
  }

  private current(): Polls<Value> {
    const { pid, isStarted } = this.watched;
    if (this.polls?.pid !== pid || this.polls.isStarted !== isStarted)
      this.polls = { pid, isStarted, missed: 0, latest: null, hang: null };
    return this.polls;
  }
}
