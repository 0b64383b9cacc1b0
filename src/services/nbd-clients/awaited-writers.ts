/** The named writers of this node that have lost their connection, and may reconnect (ADR 49). */
import type { Clock, Timer, VolumeId } from '../../base/index.ts';

/** An idle guest reconnects only with its next request. */
export const AWAIT_WRITER_MS = 24 * 3_600_000;
/** Well below the time for which a command waits for a reserved name. */
const POLL_MS = 250;

/** A client's process. Null stands for all clients whose process is unknown. */
type Pid = number | null;

/** A volume, and the name by which clients have attached it. */
export interface NameUse {
  readonly id: VolumeId;
  readonly name: string;
}

export interface WriterProcess extends NameUse {
  pid: Pid;
}

export interface AwaitedWritersOptions {
  readonly clock: Clock;
  readonly processExists: (pid: number) => boolean;
  /** Returns true if the wait must continue beyond its time limit. */
  readonly hasRunningGuest: (id: VolumeId, pids: readonly Pid[]) => boolean;
  /** Called when the last writer has exited, or the time limit has passed. */
  readonly onGone: (use: NameUse) => void;
}

interface Wait extends NameUse {
  readonly pids: Set<Pid>;
  untilMs: number;
}

export class AwaitedWriters {
  private readonly options: AwaitedWritersOptions;
  private readonly waits = new Map<string, Wait>();
  private timer: Timer | null = null;
  private nextCheckMs = Number.POSITIVE_INFINITY;

  constructor(options: AwaitedWritersOptions) {
    this.options = options;
  }

  /** Also starts the time limit again. */
  add({ id, name, pid }: WriterProcess): void {
    const pids = new Set(this.waits.get(keyOf({ id, name }))?.pids).add(pid);
    const untilMs = this.options.clock.nowMs() + AWAIT_WRITER_MS;
    this.waits.set(keyOf({ id, name }), { id, name, pids, untilMs });
    this.checkIn(POLL_MS);
  }

  /** Returns true if this has ended the wait. */
  remove(use: NameUse, pid: Pid): boolean {
    const pids = this.waits.get(keyOf(use))?.pids;
    return pids?.delete(pid) === true && pids.size === 0 && this.waits.delete(keyOf(use));
  }

  has(use: NameUse): boolean {
    return this.waits.has(keyOf(use));
  }

  /** Returns the volumes to which the process has lost a connection by this name. */
  volumesOf(name: string, pid: number): VolumeId[] {
    const ids: VolumeId[] = [];
    for (const wait of this.waits.values()) if (wait.name === name && wait.pids.has(pid)) ids.push(wait.id);
    return ids;
  }

  all(): WriterProcess[] {
    return [...this.waits.values()].flatMap(({ id, name, pids }) => [...pids].map((pid) => ({ id, name, pid })));
  }

  private checkIn(delayMs: number): void {
    const { clock } = this.options;
    const atMs = clock.nowMs() + delayMs;
    if (atMs >= this.nextCheckMs) return;
    this.nextCheckMs = atMs;
    this.timer?.cancel();
    this.timer = clock.setTimer(delayMs, () => this.check());
  }

  private check(): void {
    const { clock, processExists, hasRunningGuest, onGone } = this.options;
    const nowMs = clock.nowMs();
    this.nextCheckMs = Number.POSITIVE_INFINITY;
    for (const [key, wait] of this.waits) {
      for (const pid of wait.pids) if (pid !== null && !processExists(pid)) wait.pids.delete(pid);
      if (nowMs >= wait.untilMs && hasRunningGuest(wait.id, [...wait.pids])) wait.untilMs = nowMs + AWAIT_WRITER_MS;
      if (wait.pids.size === 0 || nowMs >= wait.untilMs) {
        this.waits.delete(key);
        onGone(wait);
      } else this.checkIn([...wait.pids].some((pid) => pid !== null) ? POLL_MS : wait.untilMs - nowMs);
    }
  }
}

export function keyOf({ id, name }: NameUse): string {
  return `${id}/${name}`;
}
