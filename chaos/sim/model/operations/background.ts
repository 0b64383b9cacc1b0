/** Gives work to the leader workers that no other operation needs, and changes the leader while they do it. */
import { backupSnapshotName } from '../../../../src/base/index.ts';
import { takeSnapshot } from '../../../../src/services/volumes/handlers.ts';
import type { Run } from '../run.ts';

const PATIENCE_MS = 120_000;

/** The store must be free of faults. */
export async function checkBackgroundWork(run: Run): Promise<void> {
  if (run.mayFail('write', ...run.damaged)) return;
  await abandonBackup(run);
  await scrub(run);
}

/** Leaves the snapshot of a backup whose node has died before it could set the session label. */
async function abandonBackup(run: Run): Promise<void> {
  const volume = run.pick(run.model.ofKind('volume'));
  if (volume === undefined) return;
  run.note('abandoned backup', `of ${volume.name}`);
  const name = backupSnapshotName(volume.name, '0'.repeat(16));
  const { id } = await run.succeed(takeSnapshot(run.anyNode().services.cluster, volume.name, name));
  await interruptLeader(run, 30_000);
  await passUntil(run, `the removal of ${name}`, () => run.registry.recordById(id) === null);
}

async function scrub(run: Run): Promise<void> {
  run.note('scrub run');
  const started = await run.succeed(run.anyNode().admin.request('startScrub'));
  await interruptLeader(run, 50);
  await passUntil(run, 'the scrub', () => run.registry.scrub().last?.run === started.run);
  const { bytes, damaged } = run.registry.scrub().last!.findings;
  if (damaged.length > 0) run.violate('available', `the scrub finds damage: ${JSON.stringify(damaged)}`);
  if (bytes > 0) run.count('scrub that verified data');
}

/** After the two elections, the first leader often leads again while its run is still in flight. */
async function interruptLeader(run: Run, withinMs: number): Promise<void> {
  await run.cluster.time.pass(run.random.below(withinMs));
  for (const { name } of [run.anyNode(), run.anyNode()]) run.cluster.elect(name);
}

async function passUntil(run: Run, what: string, hasEnded: () => boolean): Promise<void> {
  for (let passedMs = 0; !hasEnded(); passedMs += 1000) {
    if (passedMs > PATIENCE_MS) run.violate('available', `${what} has not ended after ${PATIENCE_MS / 1000} s`);
    await run.cluster.time.pass(1000);
  }
}
