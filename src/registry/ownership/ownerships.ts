/**
 * Commands for volume ownership and node liveness. If an ownership ends involuntarily, or without draining to the
 * store, the volume is unclean and the next owner must fence.
 */
import { z } from 'zod';
import { type LivenessEpoch, PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { withOpen } from '../generations.ts';
import { liveNode, nextEpoch, ownableVolume, ownedVolume, refusal, staleEpoch } from '../lookup.ts';
import { quote } from '../names.ts';
import {
  counter,
  epoch,
  generation,
  livenessEpoch,
  type NodeRecord,
  node,
  nodeRecord,
  type StoredVolume,
  type VolumeRecord,
  volumeId,
  volumeRecord,
} from '../records.ts';
import type { State } from '../state.ts';
import { setClientNode } from './client-nodes.ts';
import { checkLock } from './holds.ts';
import { lostWriteCommands } from './lost-writes.ts';
import { expiringOwner, withOwnersStopped } from './seal-requests.ts';

export const ownershipCommands = {
  ...lostWriteCommands,

  acquire: acquisition(true),

  /** Like `acquire`, even if another node holds the lock. The owner still refuses the writes that the lock excludes. */
  acquireForGc: acquisition(false, PAST_FEATURES.gcPreparation),

  handOver: command(
    { id: volumeId, epoch, to: node, toLivenessEpoch: livenessEpoch },
    volumeRecord,
    (state, command) => {
      const { record } = ownedVolume(state, command.id, command.epoch);
      liveNode(state, command.to, command.toLivenessEpoch);
      checkImporter(record, command.to);
      checkLock(record, command.to);
      if (record.owner?.node === command.to)
        throw refusal('invalid-argument', `volume ${quote(record.name)} is with node ${quote(command.to)} already`);
      const epoch = nextEpoch(record);
      return state.putVolume({
        record: { ...withOwnersStopped(record), owner: { node: command.to, epoch }, epoch, revoked: false },
        acquired: null,
      });
    },
  ),

  release: command({ id: volumeId, epoch }, volumeRecord, (state, { id, epoch }) => {
    const { record } = ownedVolume(state, id, epoch);
    return state.putVolume({
      record: { ...withoutOwner(withOwnersStopped(record)).record, clean: true, openGenerations: [] },
      acquired: null,
    });
  }),

  /** Releases a volume whose state in the store is unknown to the owner. */
  releaseUnclean: command({ id: volumeId, epoch }, volumeRecord, (state, { id, epoch }) =>
    state.putVolume(withoutOwner(ownedVolume(state, id, epoch).record)),
  ),

  /**
   * Expires a liveness epoch after the leader has waited out its last lease. `term` is the term in which the leader
   * waited. The command is valid only in an entry of that term, because a newer leader may have renewed the lease.
   */
  expireNode: command({ node, livenessEpoch, term: counter }, nodeRecord, (state, command, term) => {
    checkTerm(command.term, term);
    const node = nodeOf(state, command.node, command.livenessEpoch);
    if (!node.alive) return node;
    for (const id of state.volumesOf(node.name)) {
      const record = state.volume(id)?.record;
      // Imports stay with the node: only its processes can continue them, and its next start removes them.
      if (record?.owner?.node !== node.name) continue;
      state.putVolume(withoutOwner({ ...record, ...expiringOwner(state, record, node.name) }));
      // An isolated owner accepts new clients, and cannot record them.
      if (record.kind === 'volume') setClientNode(state, id, node.name, true);
    }
    return state.putNode({ ...node, alive: false });
  }),

  /** Gives a new liveness epoch to a node whose processes survived its expiry. They have dropped all their volumes. */
  reviveNode: command({ node, livenessEpoch }, nodeRecord, (state, command) => {
    const node = nodeOf(state, command.node, command.livenessEpoch);
    if (node.alive) throw refusal('conflict', `node ${quote(node.name)} has not expired`);
    return state.putNode({ ...node, livenessEpoch: (node.livenessEpoch + 1) as LivenessEpoch, alive: true });
  }),

  /**
   * Ends a revoked ownership after the leader has waited out all leases granted before the revocation. `term` is as in
   * `expireNode`.
   */
  grant: command({ id: volumeId, epoch, term: counter }, volumeRecord, (state, command, term) => {
    checkTerm(command.term, term);
    const { record } = ownedVolume(state, command.id, command.epoch);
    if (!record.revoked) throw staleEpoch(record, command.epoch);
    return state.putVolume(withoutOwner(record));
  }),
};

/**
 * Makes a node the owner. The result has the new epoch in its record, and the generation in which the owner names new
 * objects. A retry by the owner with the previous epoch returns the same result.
 */
function acquisition(respectsLock: boolean, level?: number) {
  return command(
    { id: volumeId, node, livenessEpoch, epoch },
    z.strictObject({ record: volumeRecord, generation, clean: z.boolean() }),
    (state, command) => {
      const volume = ownableVolume(state, command.id);
      const { record, acquired } = volume;
      liveNode(state, command.node, command.livenessEpoch);
      checkImporter(record, command.node);
      if (respectsLock) checkLock(record, command.node);
      // A start or an expiry voids all of a node's ownerships, so the recorded owner acquired the volume in its current
      // liveness epoch. This is therefore a retry by the same owner.
      const again = record.owner?.node === command.node && command.epoch === record.epoch - 1;
      if (again && acquired !== null) return { record, ...acquired };
      if (record.owner !== null || command.epoch !== record.epoch) throw staleEpoch(record, command.epoch);
      const epoch = nextEpoch(record);
      const generation = state.takeGeneration();
      const result = { generation, clean: record.clean };
      const owned = {
        ...record,
        owner: { node: command.node, epoch },
        epoch,
        clean: false,
        openGenerations: withOpen(record, generation),
      };
      return { record: state.putVolume({ record: owned, acquired: result }), ...result };
    },
    level,
  );
}

/** Returns the volume without an owner. It stays unclean. */
export function withoutOwner(record: VolumeRecord): StoredVolume {
  return { record: { ...record, owner: null, revoked: false }, acquired: null };
}

function checkImporter({ name, importer }: VolumeRecord, node: string): void {
  if (importer === null || importer === node) return;
  throw refusal(
    'in-use',
    `volume ${quote(name)} is being imported by node ${quote(importer)}`,
    'wait until the import has ended',
  );
}

/** Rejects a deposed leader's proposal that was forwarded to its successor, which may have granted new leases. */
function checkTerm(named: number, term: number): void {
  if (named !== term)
    throw refusal('stale-epoch', `a leader of term ${named} has waited for leases to end, and this is term ${term}`);
}

function nodeOf(state: State, name: string, livenessEpoch: LivenessEpoch): NodeRecord {
  const node = state.node(name);
  if (node === undefined) throw refusal('not-found', `there is no node ${quote(name)}`);
  if (node.livenessEpoch === livenessEpoch) return node;
  throw refusal('stale-epoch', `node ${quote(name)} has liveness epoch ${node.livenessEpoch}, not ${livenessEpoch}`);
}
