/** What the backup operations work with. */
import type { AdminClient } from '../api/client/client.ts';
import type { TransferProgress } from '../api/client/transfer-job.ts';
import type { Clock } from '../base/index.ts';
import type { ChunkIndex } from './chunks/chunk-index.ts';
import type { Target } from './target/target.ts';

/** The number of concurrent requests to a target. */
export const PARALLEL_REQUESTS = 16;
/** The same for requests that transfer little data. */
export const PARALLEL_LOOKUPS = 64;
export const MAX_BYTES_IN_FLIGHT = 128 * 1024 ** 2;

export const parallelChunks = (chunkBytes: number, requests = PARALLEL_REQUESTS) =>
  Math.min(requests, MAX_BYTES_IN_FLIGHT / chunkBytes);

export interface TargetContext {
  readonly target: Target;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Shared by the backups or restores of a batch. Without it, each has its own. */
  readonly chunks?: ChunkIndex;
  onProgress?(progress: TransferProgress): void;
  /** Returns why the requests to the target are being repeated, if they are. */
  outage?(): string | undefined;
  /** Receives the warnings that would be too late in the result. */
  onWarning?(message: string): void;
}

export interface ClusterContext extends TargetContext {
  /** A node of this host. */
  readonly client: AdminClient;
}
