/**
 * Starts a new incarnation of a cluster with a single node. It can be repeated after a crash at any step. The store
 * gets the new incarnation number first. From then on no other node can start, and this node cannot start until its own
 * log has the single-member configuration.
 */
import { randomBytes, randomInt } from 'node:crypto';
import type { Epoch } from '../base/index.ts';
import type { BlockStore, NodeStore } from '../blocker/index.ts';
import { startFile } from '../cluster/status-records/start-file.ts';
import { encodeStatusRecord, voteOf } from '../cluster/status-records/status-record.ts';
import type { NodeConfig } from '../daemon/config.ts';
import type { Survivor } from '../raft/index.ts';
import {
  allDoubtsOf,
  type Command,
  doubtLabel,
  hadLog,
  INCARNATION_RANGE,
  joinDoubts,
  LOG_IS_MISSING,
  logOf,
  MAX_DROP_ID,
  type NodeRecord,
  propose,
  type Registry,
  shrinkDoubtOf,
} from '../registry/index.ts';
import { sealLogs } from '../volume/index.ts';
import { listAllLogs, listLogs } from './log-inspection.ts';
import type { StatusRecords } from './other-nodes.ts';

/** The surviving node's identity. It need not have been a member. */
export type SurvivorIdentity = Pick<NodeRecord, 'name' | 'peerId' | 'controlAddresses' | 'dataAddresses' | 'version'>;
export type OtherNode = Pick<NodeRecord, 'name' | 'peerId' | 'controlAddresses'>;

export interface SurvivingNode {
  readonly config: Pick<NodeConfig, 'raftDirectory'>;
  readonly self: SurvivorIdentity;
  /** The other members, which are removed permanently. */
  readonly others: readonly OtherNode[];
  /** Status records of this node and the others. None of them may be running. */
  readonly statusRecords: StatusRecords;
  readonly store: NodeStore;
  readonly registry: Registry;
  /** The node's Raft log, with `registry` as its state machine. */
  readonly survivor: Survivor;
  /** The commands that revoke the credentials that must not survive. */
  readonly revocations: readonly Command[];
  /** The feature level of the new incarnation. It must not be below that of `registry`. */
  readonly level: number;
}

/** Returns the number of the new incarnation. */
export async function startIncarnation({
  config,
  self,
  others,
  statusRecords,
  store,
  registry,
  survivor,
  revocations,
  level,
}: SurvivingNode): Promise<number> {
  const { name } = self;
  const incarnation = (await store.incarnation()) + 1;
  for (const record of statusRecords.values()) survivor.passTerm(record?.term ?? 0);
  await stopAllOwners(store, incarnation);
  const apply = (command: Command) => propose(survivor, command);
  const { grants = [], others: credentials = [] } = Object.groupBy(revocations, ({ type }) =>
    type === 'revokeAccess' ? 'grants' : 'others',
  );
  // Must precede the changes of nodes, which remove unfinished imports: one of those may have a grant.
  for (const revocation of grants) await apply(revocation);
  // Register this node first: the last node cannot be removed, and this voids its ownerships. Unfinished imports
  // leave the registry with their nodes, and `gc adopt` takes them from the recovery's base.
  await apply({ type: 'startNode', ...self });
  for (const other of others) {
    const record = registry.node(other.name);
    if (record?.alive)
      await apply({ type: 'expireNode', node: other.name, livenessEpoch: record.livenessEpoch, term: survivor.term });
    await apply({ type: 'removeNode', ...other, force: true });
  }
  // Must follow the removals, because a member of an older version blocks it. The commands below may need the level.
  if (registry.level < level) await apply({ type: 'raiseLevel', level });
  for (const revocation of credentials) await apply(revocation);
  // Must precede `recover`, which erases the records' evidence of earlier owners and of pending shrinks.
  for (const mark of await planMarks(registry, store)) await apply(mark);
  // The lost history may have used or revoked an invitation, and no registry backup records that.
  for (const { id } of registry.openInvitations(0)) await apply({ type: 'revokeInvitation', invitationId: id });
  // A store that was rolled back repeats incarnation numbers, so they alone do not invalidate the disk caches.
  await apply({ type: 'dropCaches', dropId: randomInt(MAX_DROP_ID) });
  await apply({ type: 'recover', incarnation });
  // Below level 8, that command leaves the schedules running.
  for (const { scheduleId, paused } of [...registry.schedules.values()])
    if (!paused) await apply({ type: 'pauseSchedule', scheduleId });

  const own = statusRecords.get(name) ?? null;
  const record = startFile(config.raftDirectory);
  const starts = Math.max(own?.starts ?? 0, (await record.read())?.starts ?? 0) + 1;
  const start = { starts, run: randomBytes(8).toString('hex'), incarnation };
  await record.write({ ...start, isRecovering: true });
  await store.beginIncarnation(incarnation);
  await survivor.goOnAlone(name);
  const place = { term: survivor.term, vote: voteOf(null), index: 0, indexTerm: 0 };
  await store.writeStatusRecord(
    name,
    encodeStatusRecord({ node: name, starts, run: start.run, ...place, writes: (own?.writes ?? 0) + 1, stopped: true }),
  );
  await record.write(start);
  return incarnation;
}

/**
 * Seals every log, including those of volumes that this registry lacks. A paused owner would otherwise serve its guests
 * again when it resumes.
 * @public The simulator's recovery calls it.
 */
export async function stopAllOwners(store: BlockStore, incarnation: number): Promise<void> {
  const below = (incarnation * INCARNATION_RANGE) as Epoch;
  const seals = (await listAllLogs(store)).map((log) => ({ log, below }));
  await sealLogs(store, seals);
}

/**
 * Returns the commands that mark doubtful volumes. One whose log is missing was removed or reverted after this state,
 * or the store lost the log. Unless marked, it could be served as empty.
 */
async function planMarks(registry: Registry, store: NodeStore): Promise<Command[]> {
  const logs = new Set(await listLogs(store));
  const marks: Command[] = [];
  for (const record of registry.records()) {
    const reason = hadLog(record) && !logs.has(logOf(record)) ? LOG_IS_MISSING : shrinkDoubtOf(record);
    const doubt = reason && joinDoubts(allDoubtsOf(record), shrinkDoubtOf(record), reason);
    // An import leaves the registry in the recovery.
    if (doubt === null || record.importer !== null) continue;
    marks.push({ type: 'label', id: record.id, labels: doubtLabel(doubt) });
  }
  return marks;
}
