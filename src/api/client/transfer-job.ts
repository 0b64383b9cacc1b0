/** Reports the progress of an import, export, backup or restore to the node, which cannot measure it. */

import { ArchipelagoError, type Clock, type Timer } from '../../base/index.ts';
import type { AdminClient, AdminStream } from './client.ts';

const REPORT_MS = 500;
const REQUEST = { timeoutMs: 5000 };

export interface TransferProgress {
  readonly doneBytes: number;
  readonly totalBytes: number | null;
  /** Why the requests to a backup target are being repeated. */
  readonly waiting?: string | undefined;
}

/** A transfer without a job reports nothing. */
export type TransferSession<Value> = Omit<AdminStream<Value>, 'jobId'> & { readonly jobId: string | null };

export class TransferJob {
  private readonly client: AdminClient;
  private readonly clock: Clock;
  private readonly session: Pick<TransferSession<unknown>, 'jobId' | 'lost'>;
  private latest: TransferProgress = { doneBytes: 0, totalBytes: null };
  /** Set from an update until its report has ended. */
  private timer: Timer | null = null;

  constructor(client: AdminClient, clock: Clock, session: Pick<TransferSession<unknown>, 'jobId' | 'lost'>) {
    this.client = client;
    this.clock = clock;
    this.session = session;
  }

  update(progress: TransferProgress): void {
    this.latest = progress;
    this.timer ??= this.clock.setTimer(REPORT_MS, () => {
      // A cancellation also arrives on the session.
      void Promise.allSettled([this.report(false)]).then(() => {
        this.timer = null;
      });
    });
  }

  /** Reports why the transfer waits, or that it no longer does. */
  setWaiting(waiting: string | undefined): void {
    if (waiting !== undefined || this.latest.waiting !== undefined) this.update({ ...this.latest, waiting });
  }

  /** Sends the latest progress. After `isComplete`, the job cannot be cancelled. Throws if it was cancelled before. */
  async report(isComplete: boolean): Promise<void> {
    const { jobId: id } = this.session;
    if (id === null) return;
    const { doneBytes: done, totalBytes: total, waiting } = this.latest;
    const body = { done, total, complete: isComplete, waiting };
    await this.client.request('reportProgress', { id, body }, REQUEST).catch((error: unknown) => {
      // A transfer does not depend on its progress reports.
      if (ArchipelagoError.from(error, 'reporting progress').code === 'cancelled') throw error;
    });
  }

  stop(): void {
    this.timer?.cancel();
  }
}
