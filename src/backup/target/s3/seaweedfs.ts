/**
 * Recognizes a full SeaweedFS, whose responses name no cause. It makes a bucket over its quota read-only, and then
 * refuses uploads with `InternalError` or `AccessDenied`, depending on its version. Deletions still succeed, which
 * distinguishes that state from an outage, and from a key without write access.
 */
import type { Clock } from '../../../base/index.ts';
import type { RetryOptions } from '../retries.ts';
import type { SdkError } from './bucket.ts';

/** A restarting volume server causes `InternalError` too. */
const PERSISTENT_MS = 30_000;

export class SeaweedFsQuota {
  private readonly clock: Clock;
  private readonly persistentMs: number;
  private readonly deleteMissingFile: () => Promise<unknown>;
  /** The internal errors since the last upload of data. */
  private failures: { readonly firstMs: number; readonly lastMs: number } | null = null;

  constructor({ clock, retryMs = Number.POSITIVE_INFINITY }: RetryOptions, deleteMissingFile: () => Promise<unknown>) {
    this.clock = clock;
    // The check of a target gives up sooner than a backup, and must have the result before that.
    this.persistentMs = Math.min(PERSISTENT_MS, retryMs / 2);
    this.deleteMissingFile = deleteMissingFile;
  }

  /** An empty file needs no volume, so it succeeds even if all volumes are full. */
  recordUpload(bytes: number): void {
    if (bytes > 0) this.failures = null;
  }

  /** Receives the error of each upload. */
  async isReached({ name, $response }: SdkError): Promise<boolean> {
    if (!$response?.headers['server']?.startsWith('SeaweedFS')) return false;
    if (name !== 'AccessDenied' && !(name === 'InternalError' && this.recordFailure())) return false;
    const [deletion] = await Promise.allSettled([this.deleteMissingFile()]);
    return deletion.status === 'fulfilled';
  }

  /** Returns true if the failures are persistent. */
  private recordFailure(): boolean {
    const { failures } = this;
    const lastMs = this.clock.nowMs();
    const firstMs = failures !== null && lastMs - failures.lastMs < PERSISTENT_MS ? failures.firstMs : lastMs;
    this.failures = { firstMs, lastMs };
    return lastMs - firstMs >= this.persistentMs;
  }
}
