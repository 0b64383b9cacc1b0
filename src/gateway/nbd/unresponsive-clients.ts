/**
 * Detects TCP clients whose host became unreachable while data for it was in flight. The kernel retransmits that data
 * for 15 minutes and sends no keep-alive probes meanwhile.
 */
import type { Clock, Log, Timer } from '../../base/index.ts';
import type { SocketHandle } from './adopt.ts';
import { inodeOf, readTcpTable } from './tcp-table.ts';

/** The same time that keep-alive takes to drop a client. */
const TIMEOUT_MS = 15_000;
const POLL_MS = 3_000;

interface Watched {
  readonly disconnect: () => void;
  /** The unacknowledged attempts at the last poll, and the time since which there have been any. */
  attempts: number;
  sinceMs: number;
}

export class UnresponsiveClients {
  private readonly clock: Clock;
  private readonly log: Log;
  /** The watched clients, by socket inode. */
  private readonly watched = new Map<string, Watched>();
  private timer: Timer | null = null;

  constructor(clock: Clock, log: Log) {
    this.clock = clock;
    this.log = log;
  }

  /** Calls `disconnect` once if the client becomes unresponsive. Returns a function that ends the watch. */
  watch(handle: SocketHandle | null, disconnect: () => void): () => void {
    const inode = inodeOf(handle);
    if (inode === null) return () => undefined;
    this.watched.set(inode, { disconnect, attempts: 0, sinceMs: 0 });
    this.schedulePoll();
    return () => {
      this.watched.delete(inode);
      if (this.watched.size > 0) return;
      this.timer?.cancel();
      this.timer = null;
    };
  }

  private schedulePoll(): void {
    this.timer ??= this.clock.setTimer(POLL_MS, () => {
      void this.poll().finally(() => {
        this.timer = null;
        if (this.watched.size > 0) this.schedulePoll();
      });
    });
  }

  private async poll(): Promise<void> {
    const table = await readTcpTable();
    if (table === null) return;
    const nowMs = this.clock.nowMs();
    for (const [inode, { attempts }] of table) {
      const client = this.watched.get(inode);
      if (client === undefined) continue;
      // A lower count than before means that the client acknowledged something in between.
      if (attempts === 0 || client.attempts === 0 || attempts < client.attempts) client.sinceMs = nowMs;
      client.attempts = attempts;
      if (nowMs - client.sinceMs < TIMEOUT_MS) continue;
      this.log.warn(
        { silentMs: nowMs - client.sinceMs },
        'an NBD client does not acknowledge TCP data: its host is gone',
      );
      this.watched.delete(inode);
      client.disconnect();
    }
  }
}
