/** A guest that writes 4 KiB at random offsets, and records its longest waits. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { NbdClient } from '../../src/nbd/client.ts';
import { DATA } from '../support/nbd.ts';

export const WRITE_BYTES = 4096;
const POLL_MS = 5;
const STALL_MS = 60_000;

export interface Waits {
  /** The longest time without an acknowledgement. */
  pauseMs: number;
  /** The longest latency of one write. */
  latencyMs: number;
}

export class RandomWriter {
  writes = 0;
  private waits: Waits = { pauseMs: 0, latencyMs: 0 };
  private acknowledgedMs = performance.now();
  private isStopping = false;
  private failure: { readonly error: unknown } | null = null;
  private readonly workers: Promise<unknown>;

  constructor(client: NbdClient, sizeBytes: number, depth: number) {
    const work = () =>
      this.work(client, sizeBytes / WRITE_BYTES).catch((error: unknown) => {
        this.failure ??= { error };
      });
    this.workers = Promise.all(Array.from({ length: depth }, work));
  }

  private async work(client: NbdClient, pages: number): Promise<void> {
    const page = DATA.subarray(0, WRITE_BYTES);
    while (!this.isStopping) {
      const sentMs = performance.now();
      await client.write(Math.floor(Math.random() * pages) * WRITE_BYTES, page);
      const nowMs = performance.now();
      this.waits.pauseMs = Math.max(this.waits.pauseMs, nowMs - this.acknowledgedMs);
      this.waits.latencyMs = Math.max(this.waits.latencyMs, nowMs - sentMs);
      this.acknowledgedMs = nowMs;
      this.writes++;
    }
  }

  /** Returns the longest waits that have ended since the previous call. */
  takeWaits(): Waits {
    const { waits } = this;
    this.waits = { pauseMs: 0, latencyMs: 0 };
    return waits;
  }

  /** Resolves after this many further acknowledgements. */
  async advance(writes: number, signal: AbortSignal): Promise<void> {
    const end = this.writes + writes;
    while (this.writes < end) {
      if (this.failure !== null) throw this.failure.error;
      if (performance.now() - this.acknowledgedMs > STALL_MS)
        throw new Error(`no write was acknowledged for ${STALL_MS} ms`);
      await sleep(POLL_MS, undefined, { signal });
    }
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    await this.workers;
    if (this.failure !== null) throw this.failure.error;
  }
}
