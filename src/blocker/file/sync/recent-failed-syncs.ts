/**
 * The number of failed syncfs calls, as a volume reads it before each sync. The directory listing costs a quarter of a
 * small flush, so a volume that flushes very often reuses the last count.
 *
 * An old count is safe, because counts only grow: it can cause a needless report of lost writes, but never hide a loss.
 */
import type { FileStoreParts } from '../parts.ts';
import { readFailedSyncs } from './syncfs.ts';

const WINDOW_MS = 100;
const LISTINGS_PER_WINDOW = 8;

export class RecentFailedSyncs {
  private readonly parts: FileStoreParts;
  private count = 0;
  private listings = 0;
  private windowEndMs = Number.NEGATIVE_INFINITY;

  constructor(parts: FileStoreParts) {
    this.parts = parts;
  }

  async read(): Promise<number> {
    const nowMs = this.parts.clock.nowMs();
    if (nowMs >= this.windowEndMs) {
      this.windowEndMs = nowMs + WINDOW_MS;
      this.listings = 0;
    }
    if (this.listings < LISTINGS_PER_WINDOW) {
      this.count = await readFailedSyncs(this.parts);
      this.listings++;
    }
    return this.count;
  }
}
