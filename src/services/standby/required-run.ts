/**
 * Binds a promotion to the last run of a planned switch. The standby must have the data of that run. The schedule may
 * have started another run before its pause, so a later run with the same data counts too.
 */
import type { RunComparison } from '../../backup/site/run-comparison.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { currentReplicas, type Registry, type Standby } from '../../registry/index.ts';
import type { BackupProcesses } from '../backups/processes.ts';
import { quoteNames } from '../schedules/selection.ts';

export const SYNC_HINT = 'run `archipelago standby sync`, and check `standby status`';

export async function requireRun(
  run: string,
  standby: Standby,
  { registry, backupProcesses, signal }: { registry: Registry; backupProcesses: BackupProcesses; signal: AbortSignal },
): Promise<void> {
  const { applied, target, clusterId, schedule } = standby;
  if (run === applied?.run) return;
  const mismatch = `the standby has applied ${applied ? `run ${applied.run}` : 'no run'}, not ${run}`;
  if (applied === null || clusterId === null || standby.promotion !== null)
    throw new ArchipelagoError('conflict', mismatch, { hint: SYNC_HINT });
  const replicas = currentReplicas(registry.replicas(), standby).values();
  const contents = Object.fromEntries(replicas.map(({ replica }) => [replica.volumeId, replica.content]));
  const request = { target, run, clusterId, schedule, laterRun: applied.run, contents };
  const comparison = await backupProcesses.run('compareRun', request, { signal }).catch((cause: unknown) => {
    signal.throwIfAborted();
    const { message } = ArchipelagoError.from(cause, 'reading the target');
    throw new ArchipelagoError('conflict', `${mismatch}, and cannot compare them: ${message}`, { hint: SYNC_HINT });
  });
  if (comparison.state === 'earlier' && comparison.changed.length === 0) return;
  const [reason, hint] = explain(comparison, run, standby);
  throw new ArchipelagoError('conflict', `${mismatch}; ${reason}`, { hint });
}

function explain(comparison: RunComparison, run: string, { target, schedule }: Standby): [string, string] {
  const info = `\`archipelago schedule info ${schedule}\` at the primary`;
  switch (comparison.state) {
    case 'missing':
      return [
        `${target.location} has no such run of the followed schedule`,
        `compare the target and the run in ${info}`,
      ];
    case 'incomplete':
      return ['that run is unfinished, or lacks some volumes', `see ${info}`];
    case 'newer':
      return ['that run is newer', SYNC_HINT];
    case 'earlier':
      return [
        `that run is older, and ${quoteNames(comparison.changed.map((name) => ({ name })))} changed after it`,
        'if guests are still running, stop them and make another run; a standby has only the newest data, and ' +
          `\`archipelago backup restore --all --run ${run}\` restores the older`,
      ];
  }
}
