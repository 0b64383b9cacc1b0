/**
 * Detects TCP clients whose host became unreachable while data for it was in flight. The kernel retransmits that data
 * for 15 minutes and sends no keep-alive probes meanwhile. Node has no TCP_USER_TIMEOUT, so this polls the kernel's TCP
 * connection table (ADR 10).
 */
import { readlinkSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Clock, Log, Timer } from '../../base/index.ts';
import type { SocketHandle } from './adopt.ts';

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
    // The second file is missing without IPv6.
    const tables = await Promise.all(
      ['tcp', 'tcp6'].map((name) => readFile(`/proc/self/net/${name}`, 'latin1').catch(() => '')),
    );
    const nowMs = this.clock.nowMs();
    for (const [inode, attempts] of unansweredAttempts(tables.join('\n'))) {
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

/** Yields, by inode, the number of consecutive unacknowledged retransmissions and zero-window probes. */
function* unansweredAttempts(table: string): Generator<[string, number]> {
  for (const line of table.split('\n')) {
    const [, , , , , , retransmits, , probes, inode] = line.trim().split(/\s+/);
    if (inode !== undefined && /^\d+$/.test(inode))
      yield [inode, Number.parseInt(retransmits ?? '', 16) + Number(probes)];
  }
}

/** Returns null if Node does not expose the file descriptor. */
function inodeOf(handle: SocketHandle | null): string | null {
  const fd = handle?.fd;
  return fd === undefined ? null : (/\[(\d+)\]/.exec(readlinkSync(`/proc/self/fd/${fd}`))?.[1] ?? null);
}
