/** Backs up many volumes in one process. */
import type { CreatedBackup } from '../api/backup-views.ts';
import type { TransferProgress } from '../api/transfer-job.ts';
import { ArchipelagoError, type ErrorBody, forEachBounded } from '../base/index.ts';
import type { ClusterContext } from './context.ts';
import { type BackupRequest, createBackup } from './create.ts';

/** The volumes that one process backs up at a time, by default. */
export const PARALLEL_VOLUMES = 4;

export interface BatchRequest extends Omit<BackupRequest, 'volume'> {
  /** By name or as `id:42`. */
  readonly volumes: readonly string[];
  readonly parallel?: number | undefined;
}

export interface BatchResult {
  readonly backups: CreatedBackup[];
  /** `volume` is spelled as in the request. */
  readonly failures: { readonly volume: string; readonly error: ErrorBody }[];
}

/** Continues after a volume has failed. The progress is the sum of the backups that have started. */
export async function backUpVolumes(request: BatchRequest, context: ClusterContext): Promise<BatchResult> {
  const { volumes, parallel = PARALLEL_VOLUMES, ...options } = request;
  const result: BatchResult = { backups: [], failures: [] };
  let doneBytes = 0;
  await forEachBounded(volumes, parallel, async (volume) => {
    let ownBytes = 0;
    const onProgress = (progress: TransferProgress) => {
      doneBytes += progress.doneBytes - ownBytes;
      ownBytes = progress.doneBytes;
      context.onProgress?.({ ...progress, doneBytes, totalBytes: null });
    };
    try {
      result.backups.push(await createBackup({ ...options, volume }, { ...context, onProgress }));
    } catch (error) {
      context.signal.throwIfAborted();
      result.failures.push({ volume, error: ArchipelagoError.from(error, `backing up ${volume}`).toBody() });
    }
  });
  return result;
}
