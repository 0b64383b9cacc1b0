/** Backs up many volumes in one process. */
import type { CreatedBackup } from '../../api/backups/views.ts';
import type { ErrorBody } from '../../base/index.ts';
import type { ClusterContext } from '../context.ts';
import { type BackupRequest, createBackup } from './create.ts';

/** The volumes that one process backs up at a time, by default. */
export const PARALLEL_VOLUMES = 4;

interface GroupRequest extends Omit<BackupRequest, 'volume'> {
  /** By name or as `id:42`. */
  readonly volumes: readonly string[];
}

export interface BatchResult {
  /** `volume` is spelled as in the request. */
  readonly failures: { readonly volume: string; readonly error: ErrorBody }[];
}

/** Backs up volumes from one crash-consistent snapshot, in turn. Returns the outcome of each. */
export async function backUpGroup(
  request: GroupRequest,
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
