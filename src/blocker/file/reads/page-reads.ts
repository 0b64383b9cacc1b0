/**
 * Reads map pages. Most are in the page cache, where a synchronous read costs an eighth of one through libuv's thread
 * pool. So a process that may block reads a few pages per event loop iteration synchronously, while they are fast.
 */
import { nextTurn } from '../../../base/index.ts';
import type { FileStoreParts } from '../parts.ts';
import { StallBackoff } from '../system/stall-backoff.ts';

/** The time budget per event loop iteration. */
const BUDGET_MS = 1;
const SLOW_MS = 4;
const BACK_OFF_MS = 200;

export class PageReads {
  private readonly parts: Pick<FileStoreParts, 'clock' | 'files' | 'mayBlock'>;
  private readonly backoff = new StallBackoff(SLOW_MS, BACK_OFF_MS);
  private spentMs = 0;
  /** Resolves at the end of the event loop iteration in which a page was read. */
  private turn: Promise<void> | null = null;

  constructor(parts: Pick<FileStoreParts, 'clock' | 'files' | 'mayBlock'>) {
    this.parts = parts;
  }

  async read(path: string): Promise<Uint8Array> {
    const { clock, files, mayBlock } = this.parts;
    while (this.turn !== null && this.spentMs >= BUDGET_MS) await this.turn;
    const startedMs = clock.nowMs();
    if (!mayBlock || this.backoff.isSlow(startedMs)) return files.promises.readFile(path);
    this.turn ??= nextTurn().then(() => {
      this.turn = null;
      this.spentMs = 0;
    });
    const bytes = files.readFileSync(path);
    const endedMs = clock.nowMs();
    this.backoff.took(startedMs, endedMs);
    this.spentMs += endedMs - startedMs;
    return bytes;
  }
}
