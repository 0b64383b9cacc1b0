/** Schedules the settling of a new owner's log (`settling.ts`). */
import type { ArchipelagoError } from '../../../base/index.ts';
import type { FileStoreParts } from '../parts.ts';
import { settle } from './settling.ts';
import type { TakenLog } from './takeover.ts';

/**
 * A log is settled as soon as an operation needs it to be durable. Otherwise settling starts this long after the
 * takeover, and yields to the takeovers of other volumes: the first guest I/O follows immediately, and a syncing file
 * system stalls writers.
 */
const SETTLE_AFTER_MS = 50;

export class LogSettling {
  /** Resolves to null once the log is durable, or to the error that prevented that. */
  readonly ended: Promise<ArchipelagoError | null>;
  /** Starts settling now, unless it has started. */
  readonly hurry: () => void;
  /** The logs that settling removes. Null once their removal has started. */
  private leftovers: readonly string[] | null;
  private readonly isCopy: boolean;

  constructor(parts: FileStoreParts, log: TakenLog, failed: (error: unknown) => ArchipelagoError) {
    const { promise: due, resolve } = Promise.withResolvers<void>();
    const timer = parts.clock.setTimer(SETTLE_AFTER_MS, () => void parts.takeovers.whenIdle().then(resolve));
    this.hurry = () => {
      timer.cancel();
      resolve();
    };
    // Do not capture the whole log: its journal would stay in memory as long as the volume is open.
    const { logDirectory, copies } = log;
    this.leftovers = log.leftovers;
    this.isCopy = log.isCopy;
    const settling = due.then(() => {
      const leftovers = this.leftovers ?? [];
      if (leftovers.length > 0) this.leftovers = null;
      return settle(parts, { logDirectory, leftovers, copies });
    });
    this.ended = settling.then(() => null, failed);
  }

  /** Keeps the log from which this one was copied. Returns false if there is none, or if its removal has started. */
  keepSource(): boolean {
    if (!this.isCopy || this.leftovers === null) return false;
    this.leftovers = [];
    return true;
  }
}
