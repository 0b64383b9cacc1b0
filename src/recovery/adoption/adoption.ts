/**
 * `gc adopt`: adopts the volumes that earlier incarnations of the cluster left in the store, and resumes garbage
 * collection. It first computes a plan without changing anything, and a dry run stops there. An interrupted run can be
 * repeated. It deletes nothing from the store.
 */

import type { AdoptionView } from '../../api/admin.ts';
import { ArchipelagoError, batchesOf, type Clock } from '../../base/index.ts';
import type { BackupParts } from '../../blocker/index.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import type { RegistryBackupPart } from '../../cluster/recovery-messages.ts';
import { type Command, type CommandValues, logOf, type Registry } from '../../registry/index.ts';
import type { Caller } from '../../rpc/index.ts';
import type { States } from '../fates/merge.ts';
import { listDifferences } from '../fates/merge-rules.ts';
import { baseSetOf, removeBases, withoutBases } from '../registry-backup/base.ts';
import { isNewer, newestState, type SavedState, stateOfBackup } from '../registry-backup/newest-state.ts';
import { findBackups } from '../registry-backup/reader.ts';
import { readCopies } from '../registry-backups.ts';
import type { AdoptionStep, AdoptionSteps } from './draft.ts';
import { AdoptionPlanner, type Backups } from './planner.ts';

/** Maximum number of commands in flight. */
const PARALLEL = 64;

export interface AdoptionOptions {
  readonly clusterId: string;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly propose: <Type extends Command['type']>(
    command: Extract<Command, { type: Type }>,
  ) => Promise<CommandValues[Type]>;
  /** Calls this node's data process. */
  readonly request: Caller<DataMethods>;
  readonly localBases: BackupParts;
}

export interface AdoptionRequest {
  readonly dryRun: boolean;
  /**
   * Continue even if the store has no registry backup, which loses unregistered snapshots, and discard unreadable logs
   * that have no record.
   */
  readonly acceptsLoss: boolean;
}

/** A plan with its report. All lists are at the top level, so that they can be sent in batches. */
export type FlatPlan = Omit<AdoptionSteps, 'outcome'> &
  AdoptionSteps['outcome'] &
  Pick<AdoptionView, 'copy' | 'problems'>;

/** `parts` are all parts of the registry backups in the store. Blocks the event loop for as long as it decodes them. */
export async function computePlan(
  options: Omit<AdoptionOptions, 'propose'>,
  parts: readonly RegistryBackupPart[],
): Promise<FlatPlan> {
  const { copy, problems, ...backups } = backupsIn([...parts, ...(await readCopies(options.localBases))], options);
  const { outcome, ...steps } = await new AdoptionPlanner(options, await options.request('listLogs', {})).plan(backups);
  return { copy, problems, ...outcome, ...steps };
}

/** The caller must first bring the local registry up to date. */
export async function adopt(
  options: AdoptionOptions,
  { dryRun, acceptsLoss }: AdoptionRequest,
  plan = async () => computePlan(options, await options.request('readCopies', {})),
): Promise<AdoptionView> {
  const { registry, propose } = options;
  if (!registry.awaitsAdoption) return { ...NOTHING, ...listUnpruned(registry), collects: true };
  const { ordered, additions, marks, losses, ...outcome } = await plan();
  const view = { ...outcome, ...listUnpruned(registry) };
  if (dryRun) return { ...view, collects: false };
  if (!acceptsLoss && (view.copy === null || losses.length > 0))
    throw lossRefusal(view.copy !== null, view.problems, losses);
  for (const step of ordered) await execute(options, step);
  for (const steps of batchesOf(additions, PARALLEL)) await Promise.all(steps.map((step) => execute(options, step)));
  for (const step of marks) await execute(options, step);
  await propose<'endAdoption'>({ type: 'endAdoption' });
  await removeBases(options.localBases, registry.incarnation);
  return { ...view, collects: true };
}

const NOTHING = {
  copy: null,
  problems: [],
  adopted: [],
  changed: [],
  gone: [],
  doubtful: [],
  users: [],
  secretRotated: false,
  s3SecretChanged: false,
  revokedTokens: [],
} satisfies Partial<AdoptionView>;

/** The end of an adoption suspends the pruning of every schedule. */
function listUnpruned({ schedules, awaitsAdoption }: Registry): Pick<AdoptionView, 'unprunedSchedules'> {
  const unpruned = [...schedules.values()].filter(({ pruningSuspended }) => awaitsAdoption || pruningSuspended);
  return unpruned.length === 0 ? {} : { unprunedSchedules: unpruned.map(({ name }) => name).sort() };
}

function backupsIn(
  parts: readonly RegistryBackupPart[],
  { registry, clusterId }: Pick<AdoptionOptions, 'registry' | 'clusterId'>,
): Backups & Pick<AdoptionView, 'copy' | 'problems'> {
  const earlierIn = (some: readonly RegistryBackupPart[]) => {
    const { backups, problems } = findBackups(some, clusterId);
    return { backups: backups.filter(({ origin }) => origin.incarnation < registry.incarnation), problems };
  };
  const { backups, problems } = earlierIn(parts);
  // A base may come from an old backup file. Only a backup written by a leader is known to be as new as the store.
  const ofLeaders = earlierIn(withoutBases(parts, registry.incarnation)).backups;
  // A base may end with uncommitted entries, so its index can exceed that of a newer backup.
  const states = backups.map((backup) => {
    const ofLeader = ofLeaders.find(({ origin }) => origin.incarnation === backup.origin.incarnation);
    return stateOfBackup(ofLeader && isNewer(ofLeader.origin, backup.origin) ? ofLeader : backup);
  });
  const origin = ofLeaders[0]?.origin;
  let baseSavedAt: string | null = null;
  const since = new Map<number, Omit<States, 'current'>>();
  const withoutBase: SavedState[] = [];
  const unconfirmed: Registry[] = [];
  // Each recovery since the last adoption may have missed a backup.
  const adopted = states.find((state) => !state.registry.awaitsAdoption)?.origin.incarnation ?? 0;
  for (let incarnation = adopted + 1; incarnation <= registry.incarnation; incarnation++) {
    const [base] = earlierIn(parts.filter(({ set }) => set === baseSetOf(incarnation))).backups.map(stateOfBackup);
    baseSavedAt ??= base?.origin.savedAt ?? null;
    const before = states.filter((state) => state.origin.incarnation < incarnation);
    const newer = base && newestState(base, before);
    if (base && newer && newer !== base) since.set(incarnation, { base: base.registry, newer: newer.registry });
    const previous = ofLeaders.find((backup) => backup.origin.incarnation === incarnation - 1);
    if (!base && previous) withoutBase.push(stateOfBackup(previous));
    if (previous === undefined || problems.length > 0) unconfirmed.push(newer?.registry ?? registry);
  }
  return {
    copy: origin === undefined ? null : { savedAt: origin.savedAt, index: origin.index },
    problems: [...problems, ...withoutBase.flatMap((backup) => describeSkipped(backup.registry, registry))],
    backups: states.map((state) => state.registry),
    mayBeOutdated: problems.length > 0 || origin === undefined,
    since,
    withoutBase,
    unconfirmed,
    usersLostSince: origin === undefined ? baseSavedAt : null,
  };
}

function describeSkipped(backup: Registry, current: Registry): string[] {
  const differences = listDifferences(backup, current);
  if (differences.length === 0) return [];
  return [`the recovery's initial state is missing, and a registry backup differs in: ${differences.join(', ')}`];
}

/**
 * Executes one step. A client may have attached since the plan was computed. The registry then refuses a removal, and
 * does not switch the volume to another log.
 */
async function execute({ propose }: AdoptionOptions, { command, expected }: AdoptionStep): Promise<void> {
  const record = await propose<AdoptionStep['command']['type']>(command);
  if (record === null || !('id' in record) || expected === null || logOf(record) === expected) return;
  throw new ArchipelagoError('conflict', `volume '${record.name}' changed during the adoption`, {
    hint: 'run `archipelago gc adopt` again',
  });
}

function lossRefusal(hasBackup: boolean, problems: readonly string[], losses: readonly string[]): ArchipelagoError {
  if (hasBackup) {
    return new ArchipelagoError('conflict', `nothing was adopted: ${losses.join('; ')}`, {
      hint: 'restore the missing or damaged objects to the store, or accept the loss of that data with --i-accept-loss',
    });
  }
  const why =
    problems[0] === undefined
      ? 'the store has no registry backup of the lost cluster'
      : `the store has no readable registry backup: ${problems[0]}`;
  return new ArchipelagoError(
    'conflict',
    [`snapshots that are missing from the registry cannot be recovered: ${why}`, ...losses].join('; '),
    {
      hint:
        'restore from a newer registry backup, or accept the loss of these snapshots with --i-accept-loss; ' +
        'volumes are still recovered from their logs',
    },
  );
}
