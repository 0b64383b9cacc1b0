/**
 * Notices TCP clients whose host has vanished while bytes for it are under way. The kernel sends those again for a
 * quarter of an hour, and does not ask by keep-alive meanwhile. Node has no TCP_USER_TIMEOUT, so this reads the
 * kernel's table of connections (ADR 10).
 */
import { readlinkSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Clock, Log, Timer } from '../../base/index.ts';
import type { SocketHandle } from './adopt.ts';

/** As long as keep-alive takes to give a client up. */
const SILENCE_MS = 15_000;
const LOOK_MS = 3_000;

interface Watched {
  readonly disconnect: () => void;
  /** Attempts without an answer when it was last looked at, and since when there were some. */
  attempts: number;
  sinceMs: number;
}

export class SilentClients {
  private readonly clock: Clock;
  private readonly log: Log;
  /** By the inodes of their sockets. */
  private readonly watched = new Map<string, Watched>();
  private timer: Timer | null = null;

  constructor(clock: Clock, log: Log) {
    this.clock = clock;
    this.log = log;
  }

  /** Calls `disconnect` once when the client is silent; returns what ends the watch. */
  watch(handle: SocketHandle | null, disconnect: () => void): () => void {
    const inode = inodeOf(handle);
    if (inode === null) return () => undefined;
    this.watched.set(inode, { disconnect, attempts: 0, sinceMs: 0 });
    this.lookLater();
    return () => {
      this.watched.delete(inode);
      if (this.watched.size > 0) return;
      this.timer?.cancel();
      this.timer = null;
    };
  }

  private lookLater(): void {
    this.timer ??= this.clock.setTimer(LOOK_MS, () => {
      void this.look().finally(() => {
        this.timer = null;
        if (this.watched.size > 0) this.lookLater();
      });
    });
  }

  private async look(): Promise<void> {
    // Without IPv6 there is no second one.
    const tables = await Promise.all(
      ['tcp', 'tcp6'].map((name) => readFile(`/proc/self/net/${name}`, 'latin1').catch(() => '')),
    );
    const nowMs = this.clock.nowMs();
    for (const [inode, attempts] of unansweredAttempts(tables.join('\n'))) {
      const client = this.watched.get(inode);
      if (client === undefined) continue;
      // Fewer than before: there was an answer in between.
      if (attempts === 0 || client.attempts === 0 || attempts < client.attempts) client.sinceMs = nowMs;
      client.attempts = attempts;
      if (nowMs - client.sinceMs < SILENCE_MS) continue;
      this.log.warn(
        { silentMs: nowMs - client.sinceMs },
        'an NBD client does not acknowledge what it is sent: its host is gone',
      );
      this.watched.delete(inode);
      client.disconnect();
    }
  }
}

/** By inode: how often in a row something was sent again, or a full client was asked for room, without an answer. */
function* unansweredAttempts(table: string): Generator<[string, number]> {
  for (const line of table.split('\n')) {
    const [, , , , , , retransmits, , probes, inode] = line.trim().split(/\s+/);
    if (inode !== undefined && /^\d+$/.test(inode))
      yield [inode, Number.parseInt(retransmits ?? '', 16) + Number(probes)];
  }
}

/** Null where Node does not say which descriptor it is. */
function inodeOf(handle: SocketHandle | null): string | null {
  const fd = handle?.fd;
  return fd === undefined ? null : (/\[(\d+)\]/.exec(readlinkSync(`/proc/self/fd/${fd}`))?.[1] ?? null);
}
