/** The loss of the majority or of all nodes, the recovery, clients that attach before `gc adopt`, and the adoption. */
import { reservedNamesOf } from '../../../../src/registry/index.ts';
import { checkEverything, checkRegistry } from '../checks.ts';
import { recoverNode, restoreCluster } from '../cluster/recovery.ts';
import type { RegistryState } from '../cluster/registry-log.ts';
import { Rollback } from '../rollback.ts';
import type { Operation, Run } from '../run.ts';
import { adopt, finishRecovery, interruptAdoption, removeIncompleteBases } from './adoption.ts';
import { collect, wait } from './maintenance.ts';
import { download, upload } from './objects.ts';
import { endStoreFaults } from './store-faults.ts';
import { damageStoredBackups, keepStoredBackups, newestStoredState } from './stored-backups.ts';
import { checkClosedAccounts, noteLostUsers, purgeAccount } from './users.ts';
import { read, write } from './volumes.ts';

/**
 * Starts one node of a new incarnation, and returns the registry state that the operator supplied: a survivor's or a
 * file's.
 */
type Recovery = (run: Run, lostNodes: readonly string[], hasStoredBackup: boolean) => Promise<RegistryState | null>;

const recoverSurvivor: Recovery = async (run, lostNodes) => {
  const name = run.pick(lostNodes)!;
  const state = run.cluster.log.states[Math.max(run.joinedAt, run.position - run.pick([0, 2, 10, 30, 100])!)]!;
  run.note('node recover', `${name}, whose log ends at #${state.position}`);
  await recoverNode(run.cluster, name, state);
  await run.succeed(run.cluster.start(name));
  return state;
};

const restoreOnNewNode: Recovery = async (run, _lostNodes, hasStoredBackup) => {
  const name = run.cluster.newName();
  const file = hasStoredBackup && run.random.chance(0.4) ? null : run.pick(run.backupFiles)!;
  run.note(
    file === null ? 'cluster restore from the store' : 'cluster restore with a file',
    `on ${name}${file ? `, of #${file.state.position}` : ''}`,
  );
  await restoreCluster(run.cluster, name, file?.bytes ?? null);
  await run.succeed(run.cluster.start(name));
  return file?.state ?? null;
};

function killAll(run: Run): string[] {
  const { names } = run.cluster;
  for (const name of names) run.cluster.kill(name);
  return names;
}

async function disaster(run: Run, event: string, recovery: Recovery): Promise<void> {
  const { cluster, random } = run;
  run.note(event);
  const lostNodes = killAll(run);
  const lostState = cluster.log.last;
  cluster.faults.refusesBackups = false;
  const intact = { state: await newestStoredState(run), putBack: await keepStoredBackups(run) };
  while (random.chance(0.45)) await damageStoredBackups(run);
  const stored = await newestStoredState(run);
  run.remark(
    stored === null
      ? 'the store has no registry backup'
      : `the newest registry backup in the store is of #${stored.position}`,
  );
  const supplied = await recovery(run, lostNodes, stored !== null);
  let newest = isNewer(stored, supplied) ? stored : supplied!;
  const recovered = newest;
  const rollback = new Rollback(run, newest);
  checkRegistry(run);

  run.isRecovering = true;
  if (random.chance(0.5)) await attachClients(run, rollback);
  const isLostAgain = cluster.faults.fullFor === null && random.chance(0.15);
  if (isLostAgain) await loseAgain(run, newest);
  if (isNewer(intact.state, newest) && random.chance(0.6)) {
    newest = intact.state;
    run.note('a newer registry backup turns up', `of #${newest.position}`);
    await intact.putBack();
    rollback.turnUp(newest);
  }
  if (random.chance(0.15)) await interruptAdoption(run);
  const hadStoredBackup = await adopt(run);
  run.isRecovering = false;
  rollback.compare();
  const hasOnlyFile =
    recovery === restoreOnNewNode &&
    stored === null &&
    newest === recovered &&
    !isLostAgain &&
    cluster.faults.fullFor === null;
  noteLostUsers(run, [recovered, newest], hadStoredBackup && stored !== null, hasOnlyFile ? recovered : null);

  discardFilesAfter(run, newest);
  await releaseFormerNames(run);
  await finishRecovery(run, rollback);
  await removeIncompleteBases(run, lostState, isNewer(intact.state, newest));
  await run.succeed(cluster.start(cluster.newName()));
  run.joinedAt = run.position;
  await checkClosedAccounts(run);
  if (run.model.mayHaveLostUsers && random.chance(0.5)) await purgeAccount(run);
  if (random.chance(0.5)) await collect(run);
  if (random.chance(0.7)) await checkEverything(run);
}

function isNewer(one: RegistryState | null, other: RegistryState | null): one is RegistryState {
  return one !== null && one.position > (other?.position ?? -1);
}

/** The operator discards the backup files of a history that the cluster has abandoned. */
function discardFilesAfter(run: Run, { position }: RegistryState): void {
  run.backupFiles = run.backupFiles.filter(({ state }) => state.position <= position);
}

/** The recovered state can lack the departure of a guest. The operator then declares that the guest has stopped. */
async function releaseFormerNames(run: Run): Promise<void> {
  for (const { id, name } of run.model.disks.values()) {
    if (reservedNamesOf(run.registry.byId(id)!).length === 0) continue;
    await endStoreFaults(run);
    run.note('disconnect', name);
    await run.succeed(run.anyNode().admin.request('disconnectClients', { name, body: { client: null } }));
  }
}

async function attachClients(run: Run, { attached }: Rollback): Promise<void> {
  run.note('clients attach before gc adopt');
  for (const disk of run.model.disks.values()) {
    if (run.random.chance(0.4)) continue;
    attached.set(disk.id, false);
    if (disk.kind === 'volume' && run.random.chance(0.5)) attached.set(disk.id, await write(run, disk));
    else await read(run, disk);
  }
  // Without the object index, a request is retried for half a minute, which is slow to simulate.
  if (!run.model.hasContainer || (run.registry.table() === null && run.random.chance(0.8))) return;
  await (run.random.chance(0.5) ? upload(run) : download(run));
}

/** The store has a backup of the recovered registry by then, so this loses no more of it. */
async function loseAgain(run: Run, newest: RegistryState): Promise<void> {
  await wait(run, 1);
  run.note('lost again before gc adopt');
  run.joinedAt = run.position;
  discardFilesAfter(run, newest);
  await run.pick([recoverSurvivor, restoreOnNewNode])!(run, killAll(run), true);
  checkRegistry(run);
}

/** Changes that the newest registry backup may lack, between the events that bring a backup up to date. */
const prelude = [
  'elect',
  'snapshot',
  'cluster backup',
  'wait',
  'clone',
  'revert',
  'write',
  'snapshot to object',
  'remove',
  'resize',
  'rename',
  'label',
  'change user',
  'gc run',
];

export const DISASTERS: readonly Operation[] = [
  { name: 'lost majority', weight: 1.5, prelude, perform: (run) => disaster(run, 'lost majority', recoverSurvivor) },
  { name: 'all nodes lost', weight: 1.5, prelude, perform: (run) => disaster(run, 'all nodes lost', restoreOnNewNode) },
];
