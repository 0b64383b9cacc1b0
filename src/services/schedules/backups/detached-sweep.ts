/** A sweep that outlasts its run. The registry records it as unfinished, so that a later run repeats a lost one. */
import { ArchipelagoError, type ErrorBody } from '../../../base/index.ts';
import type { Maintenance, Share } from '../../../cluster/backup-worker-methods.ts';
import { MAX_FAILURES, pruningSuspendedError, type ScheduledRun, shortenError } from '../run.ts';
import { type Background, isLasting } from './background.ts';
import { unfinishedSweepOf, verificationOf } from './sweeps.ts';

/** Resolves when the registry has the start of the sweep. Its outcome follows later. */
export async function detachSweep(
  run: ScheduledRun,
  background: Background,
  share: Share | null,
  result: Promise<Maintenance>,
): Promise<void> {
  const { cluster, schedule, id } = run;
  const record = {
    type: 'recordSweep',
    run: id,
    targetId: schedule.target!.id,
    pruned: 0,
    verification: null,
  } as const;
  const earlier = unfinishedSweepOf(run.current)?.errors ?? [];
  const finish = async () => {
    const outcome = await result.catch((error: unknown) => ArchipelagoError.from(error, 'sweeping the target'));
    // The result amends the record of the run.
    await run.ended.promise;
    if (outcome instanceof ArchipelagoError) {
      if (isLasting(outcome)) await cluster.propose({ ...record, errors: [shortenError(outcome)] });
      return;
    }
    const errors: ErrorBody[] = [...(outcome.isSuspended ? [pruningSuspendedError(schedule)] : []), ...outcome.errors];
    await cluster.propose({
      ...record,
      errors: errors.length === 0 ? null : errors.slice(0, MAX_FAILURES).map(shortenError),
      pruned: outcome.pruned,
      verification: verificationOf(run, share, outcome),
    });
  };
  background.isSweeping = true;
  void finish()
    .catch((error: unknown) => {
      cluster.log.warn({ schedule: schedule.name, error: String(error) }, 'a sweep was not recorded, and is repeated');
    })
    .finally(() => {
      background.isSweeping = false;
    });
  await run.retry(() => cluster.propose({ ...record, errors: earlier }));
}
