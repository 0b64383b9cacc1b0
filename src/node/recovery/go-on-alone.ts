/**
 * A new incarnation of a cluster, in which one node is all there is of it. It can be repeated after a death at any
 * step: the store comes first, and from then on no other node can start, and this one neither until its own log says
 * that it is alone.
 */
import { randomBytes } from 'node:crypto';
import type { NodeStore } from '../../blocker/index.ts';
import type { Survivor } from '../../raft/index.ts';
import {
  type Command,
  canBeMarked,
  doubtLabel,
  hadLog,
  LOG_IS_MISSING,
  levelOf,
  logOf,
  type NodeRecord,
  propose,
  type Registry,
  type VolumeRecord,
} from '../../registry/index.ts';
import type { NodeConfig } from '../config.ts';
import { listLogs } from '../data/left-logs.ts';
import type { Notes } from './other-nodes.ts';
import { encodeNote, voteOf } from './status-records/note.ts';
import { startFile } from './status-records/start-file.ts';

/** Who the node is; it need not have been a member. */
export type Identity = Omit<NodeRecord, 'livenessEpoch' | 'alive'>;
export type Other = Pick<NodeRecord, 'name' | 'peerId' | 'controlAddresses'>;

export interface LastNode {
  readonly config: Pick<NodeConfig, 'raftDirectory'>;
  readonly self: Identity;
  /** They are removed for good. */
  readonly others: readonly Other[];
  /** Of this node and the others. Nobody runs. */
  readonly notes: Notes;
  readonly store: NodeStore;
  readonly registry: Registry;
  /** Has the registry as its state machine. */
  readonly survivor: Survivor;
}

/** Returns the number of the incarnation. */
export async function goOnAlone({ config, self, others, notes, store, registry, survivor }: LastNode): Promise<number> {
  const { name } = self;
  const incarnation = (await store.incarnation()) + 1;
  for (const note of notes.values()) survivor.passTerm(note?.term ?? 0);
  const say = (command: Command) => propose(survivor, command);
  // First: the last node is never removed, and what it owned is void.
  await say({ type: 'startNode', ...self });
  for (const other of others) {
    const record = registry.node(other.name);
    if (record?.alive)
      await say({ type: 'expireNode', node: other.name, livenessEpoch: record.livenessEpoch, term: survivor.term });
    await say({ type: 'removeNode', ...other, force: true });
  }
  const recover = { type: 'recover', incarnation } as const;
  // A raise cannot be undone, so recovery goes no higher than its own command requires.
  if (registry.level < levelOf(recover)) await say({ type: 'raiseLevel', level: levelOf(recover) });
  // Before `recover`, which resets what the records say about their earlier owners.
  for (const { id } of await withMissingLog(registry, store))
    await say({ type: 'label', id, labels: doubtLabel(LOG_IS_MISSING) });
  await say(recover);

  const own = notes.get(name) ?? null;
  const record = startFile(config.raftDirectory);
  const starts = Math.max(own?.starts ?? 0, (await record.read())?.starts ?? 0) + 1;
  const start = { starts, run: randomBytes(8).toString('hex'), incarnation };
  await record.write({ ...start, isRecovering: true });
  await store.beginIncarnation(incarnation);
  await survivor.goOnAlone(name);
  const place = { term: survivor.term, vote: voteOf(null), index: 0, indexTerm: 0 };
  await store.writeNote(
    name,
    encodeNote({ node: name, starts, run: start.run, ...place, writes: (own?.writes ?? 0) + 1, stopped: true }),
  );
  await record.write(start);
  return incarnation;
}

/**
 * Such a volume was removed or reverted after this state, or the store has lost its log. Unmarked, it could be served
 * as empty.
 */
async function withMissingLog(registry: Registry, store: NodeStore): Promise<VolumeRecord[]> {
  const logs = new Set(await listLogs(store));
  return [...registry.records()].filter((record) => hadLog(record) && !logs.has(logOf(record)) && canBeMarked(record));
}
