/** The trash and protection. The operations in `volumes.ts` check that a protected disk refuses them. */
import { checkDisk, withDevice } from '../checks.ts';
import type { TrashedDisk } from '../model.ts';
import { FAILED, type Operation, type Run } from '../run.ts';
import { mayHaveExpired } from '../trash.ts';
import { nameForNewDisk, write } from './volumes.ts';

const RETENTIONS_MS = [100_000, 600_000, 86_400_000];

async function setRetention(run: Run, retentionMs = run.pick([0, ...RETENTIONS_MS])!): Promise<void> {
  run.note('trash retention', `${retentionMs / 1000} s`);
  await run.succeed(run.anyNode().admin.request('setTrashRetention', { body: { retentionMs } }));
  run.model.retentionMs = retentionMs;
}

async function moveToTrash(run: Run): Promise<void> {
  const { model, cluster } = run;
  if (model.retentionMs === 0) await setRetention(run, run.pick(RETENTIONS_MS));
  const disk = run.pick(model.disks.values());
  if (disk === undefined) return;
  run.note('move to trash', disk.name);
  const keptUntilMs = cluster.time.scheduler.nowMs + model.retentionMs - 1;
  const removal = run.anyNode().admin.request('removeVolume', { name: disk.name });
  if (disk.isProtected) return run.expectRefusal(removal, 'conflict');
  if ((await run.attempt(removal, run.mayFail('read'))) === FAILED && run.registry.byId(disk.id) !== null) return;
  model.disks.delete(disk.id);
  model.trash.set(disk.id, { disk, keptUntilMs });
  if (!run.registry.recordById(disk.id)?.clean) run.count('trashed with a journal');
  await run.expectRefusal(
    withDevice(run.anyNode(), disk, async () => undefined),
    'not-found',
  );
}

/** Returns false if the entry has expired meanwhile. */
export async function restore(run: Run, entry: TrashedDisk, name: string): Promise<boolean> {
  const { disk } = entry;
  run.note('trash restore', `${disk.name} (id ${disk.id}) as ${name}`);
  const request = (body: { name?: string }) =>
    run.anyNode().admin.request('restoreFromTrash', { name: `id:${disk.id}`, body });
  const mayFail = mayHaveExpired(run, entry);
  if (run.registry.isTaken(disk.name) && !mayFail) await run.expectRefusal(request({}), 'exists');
  if ((await run.attempt(request({ name }), mayFail)) === FAILED) return false;
  run.model.trash.delete(disk.id);
  run.model.disks.set(disk.id, Object.assign(disk, { name }));
  return true;
}

async function restoreAndUse(run: Run): Promise<void> {
  const [entry, freeName] = [run.pick(run.model.trash.values()), nameForNewDisk(run)];
  if (entry === undefined || freeName === undefined) return;
  const { disk } = entry;
  if (!(await restore(run, entry, run.registry.isTaken(disk.name) ? freeName : disk.name))) return;
  if (run.random.chance(0.7)) await checkDisk(run, disk);
  if (disk.kind === 'volume' && run.random.chance(0.5)) await write(run, disk);
}

export async function purge(run: Run, entry = run.pick(run.model.trash.values())): Promise<void> {
  if (entry === undefined) return;
  const { id, name } = entry.disk;
  run.note('trash rm', `${name} (id ${id})`);
  await run.attempt(run.anyNode().admin.request('purgeFromTrash', { name: `id:${id}` }), mayHaveExpired(run, entry));
  run.model.trash.delete(id);
}

/** No fault of the store excuses a failure. */
async function empty(run: Run): Promise<void> {
  run.note('trash empty');
  await run.succeed(run.anyNode().admin.request('emptyTrash'));
  run.model.trash.clear();
}

export async function toggleProtection(run: Run, disk = run.pick(run.model.disks.values())): Promise<void> {
  if (disk === undefined) return;
  const operation = disk.isProtected ? 'unprotect' : 'protect';
  run.note(operation, disk.name);
  await run.succeed(run.anyNode().admin.request(`${operation}Volume`, { name: disk.name }));
  disk.isProtected = !disk.isProtected;
}

/** Makes the data of everything in the trash checkable. */
export async function restoreAll(run: Run): Promise<void> {
  for (const entry of [...run.model.trash.values()]) await restore(run, entry, `restored-${run.uniqueNumber()}`);
}

export const TRASH_OPERATIONS: readonly Operation[] = [
  { name: 'move to trash', weight: 8, prelude: ['write', 'kill and restart'], perform: moveToTrash },
  { name: 'trash restore', weight: 5, perform: restoreAndUse },
  { name: 'trash rm', weight: 1.5, perform: purge },
  { name: 'trash empty', weight: 0.5, perform: empty },
  { name: 'trash retention', weight: 1, perform: setRetention },
  { name: 'protect', weight: 2.5, perform: toggleProtection },
];
