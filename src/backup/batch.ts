/** Backs up many volumes in one process. */
import type { CreatedBackup } from '../api/backup-views.ts';
import { ArchipelagoError, type ErrorBody, forEachBounded } from '../base/index.ts';
import { targetKeyOf } from './bases.ts';
import { ChunkIndex } from './chunk-index.ts';
import type { ClusterContext } from './context.ts';
import { type BackupRequest, createBackup } from './create.ts';
import { stepsOf } from './steps.ts';
import { notATarget } from './target/errors.ts';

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

/** The target must be initialized. Continues after a volume has failed, unless the target is gone. */
export async function backUpVolumes(request: BatchRequest, context: ClusterContext): Promise<BatchResult> {
  const { volumes, parallel = PARALLEL_VOLUMES, ...options } = request;
  const { target, chunks = new ChunkIndex(target) } = context;
  options.targetKey ??= await targetKeyOf(target);
  const result: BatchResult = { backups: [], failures: [] };
  const step = stepsOf({ ...context, chunks });
  await forEachBounded(volumes, parallel, async (volume) => {
    try {
      result.backups.push(await createBackup({ ...options, volume }, step()));
    } catch (error) {
      context.signal.throwIfAborted();
      // Each remaining volume would wait for the target again.
      if ((await target.identity.read()) === null) throw notATarget(target);
      result.failures.push({ volume, error: ArchipelagoError.from(error, `backing up ${volume}`).toBody() });
    }
  });
  return result;
}

/** Backs up volumes from one crash-consistent snapshot, in turn. Returns the outcome of each. */
export async function backUpGroup(
  request: Omit<BatchRequest, 'parallel'>,
  context: ClusterContext,
): Promise<PromiseSettledResult<CreatedBackup>[]> {
  const { volumes, ...options } = request;
  const backUp = (volume: string, signal = context.signal) =>
    Promise.allSettled([createBackup({ ...options, volume }, { ...context, signal })]);
  if (volumes.length === 1) return backUp(volumes[0]!);
  const group = await context.client.open('beginBackupGroup', { body: { volumes: [...volumes] } });
  const signal = AbortSignal.any([context.signal, group.lost]);
  const outcomes: PromiseSettledResult<CreatedBackup>[] = [];
  try {
    for (const id of group.value.snapshotIds) {
      signal.throwIfAborted();
      outcomes.push(...(await backUp(`id:${id}`, signal)));
    }
    return outcomes;
  } finally {
    group.close();
  }
}
