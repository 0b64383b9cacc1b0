/** `gc adopt`, and what an operator does with its result. */
import { isDeepStrictEqual } from 'node:util';
import { blocksOf } from '../../../../src/recovery/log-inspection.ts';
import { doubtOf, isBackupSnapshot } from '../../../../src/registry/index.ts';
import { checkDisk, withDevice } from '../checks.ts';
import { type RegistryState, registryOf } from '../cluster/registry-log.ts';
import type { Rollback } from '../rollback.ts';
import { FAILED, type Run } from '../run.ts';
import { endStoreFaults } from './store-faults.ts';
import { purge, restore, toggleProtection } from './trash.ts';
import { remove, resize } from './volumes.ts';

/** Kills the only node after one of the first commands of the adoption, and starts it again. */
export async function interruptAdoption(run: Run): Promise<void> {
  const { cluster } = run;
  const node = run.anyNode();
  const { name } = node;
  const killed = Promise.withResolvers<void>();
  let commands = 1 + run.random.below(3);
  run.note('interrupted gc adopt', `after ${commands} commands`);
  cluster.log.afterCommit = () => {
    if (--commands > 0) return;
    cluster.kill(name);
    killed.resolve();
  };
  await run.succeed(Promise.race([node.adopt({ dryRun: false, acceptLoss: true }), killed.promise]));
  cluster.log.afterCommit = null;
  await run.succeed(cluster.restart(name));
}

/** Returns whether the store had a registry backup that a leader wrote. */
export async function adopt(run: Run): Promise<boolean> {
  const node = run.anyNode();
  run.note('gc adopt');
  const before = [...run.registry.volumes(), ...run.registry.users()];
  const plan = await run.succeed(node.adopt({ dryRun: true, acceptLoss: false }));
  const after = [...run.registry.volumes(), ...run.registry.users()];
  if (!isDeepStrictEqual(before, after)) run.violate('dry-run-is-the-plan', 'the dry run has changed the registry');
  // The command itself decides whether there is a loss to accept. What it then gives up is checked like everything
  // else.
  let adoption = await run.attempt(node.adopt({ dryRun: false, acceptLoss: false }), true);
  if (adoption === FAILED) {
    run.note('gc adopt --i-accept-loss');
    adoption = await run.succeed(node.adopt({ dryRun: false, acceptLoss: true }));
  }
  for (const list of ['adopted', 'changed', 'gone', 'doubtful'] as const) {
    for (const entry of adoption[list] ?? [])
      run.remark(`${list}: ${entry.name} (id ${entry.id})${'reason' in entry ? `: ${entry.reason}` : ''}`);
  }
  if (!isDeepStrictEqual({ ...plan, collects: true }, adoption))
    run.violate('dry-run-is-the-plan', `the dry run printed ${JSON.stringify(plan)}`);
  const gone = before.filter((record) => 'id' in record && run.registry.recordById(record.id) === null);
  const unreported = gone.find(({ name }) => !plan.gone.some((entry) => entry.name === name));
  if (unreported !== undefined)
    run.violate('dry-run-is-the-plan', `the adoption has removed ${unreported.name}, which its plan does not list`);
  await releaseTemporaryRecords(run);
  return plan.copy !== null;
}

/** Unprotects the snapshots of backups, and removes what the adoption has kept of restores that never finished. */
async function releaseTemporaryRecords(run: Run): Promise<void> {
  for (const record of [...run.registry.volumes()]) {
    const { id, epoch } = record;
    if (isBackupSnapshot(record) && record.protected)
      await run.succeed(run.anyNode().propose({ type: 'protect', id, isProtected: false }));
    else if (doubtOf(record)?.includes('may not have finished') && !run.model.contents.has(id))
      await run.succeed(run.anyNode().propose({ type: 'remove', id, epoch }));
  }
}

/**
 * Removes again what users had removed or reverted, accepts other doubtful disks, and grows volumes to the size that
 * they had.
 */
export async function finishRecovery(run: Run, { live }: Rollback): Promise<void> {
  for (const [id, entry] of [...run.model.trash]) {
    const sizeBytes = live.get(entry.disk.logId)?.sizeBytes;
    if (sizeBytes === undefined) await purge(run, entry);
    else if (sizeBytes !== entry.disk.sizeBytes || doubtOf(run.registry.recordById(id)!) !== null)
      await restore(run, entry, `restored-${run.uniqueNumber()}`);
  }
  for (const disk of [...run.model.disks.values()]) {
    const isDoubtful = doubtOf(run.registry.byId(disk.id)!) !== null;
    const sizeBytes = live.get(disk.logId)?.sizeBytes;
    if (isDoubtful) {
      const attaching = withDevice(run.anyNode(), disk, async () =>
        run.violate('correct-or-error', `${disk.name} is doubtful, but served`),
      );
      await run.attempt(attaching, true, 'available', `attaching ${disk.name}`);
    }
    if (isDoubtful || sizeBytes !== disk.sizeBytes) await endStoreFaults(run);
    if (sizeBytes === undefined) {
      if (run.random.chance(0.5)) await checkDisk(run, disk);
      if (disk.isProtected) await toggleProtection(run, disk);
      await remove(run, disk);
      continue;
    }
    if (isDoubtful) {
      run.note('volume accept', disk.name);
      await run.succeed(run.anyNode().admin.request('acceptVolume', { name: disk.name, body: { acceptLoss: false } }));
    }
    if (disk.sizeBytes < sizeBytes) await resize(run, disk, sizeBytes);
  }
  run.damaged.clear();
}

/**
 * Allowance: a recovery can bring back a removed backup snapshot without its data. It blocks GC until its removal. The
 * snapshot is doubtful, unless the newest registry backup has vanished from the store without a trace.
 */
export async function removeIncompleteBases(run: Run, lostState: RegistryState, lacksBackup: boolean): Promise<void> {
  for (const record of [...run.registry.volumes()].filter(isBackupSnapshot)) {
    const { id, name, root } = record;
    const report = lacksBackup ? await blocksOf(run.cluster.faults.plaintext, { id: null, root }) : null;
    const problem = doubtOf(record) ?? report?.problem ?? null;
    if (problem === null) continue;
    if (registryOf(lostState).byId(id) !== null)
      run.violate('nothing-removed', `${name} (id ${id}) was never removed, but is incomplete: ${problem}`);
    await endStoreFaults(run);
    run.note('remove incomplete backup base', name);
    // The sweeper may be removing it, because its volume was just removed.
    const query = { permanent: true, ifExists: true };
    await run.succeed(run.anyNode().admin.request('removeVolume', { name, query }));
  }
}
