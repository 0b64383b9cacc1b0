/**
 * Commands for cluster membership. The Raft configuration follows their result; see
 * `src/cluster/membership/membership.ts`.
 */

import { z } from 'zod';
import { type LivenessEpoch, PAST_FEATURES, plural, refuseProblem, wasEnabled, zoneProblem } from '../../base/index.ts';
import { command } from '../command.ts';
import { FIRST_LEVEL, supportsLevel, versionOf } from '../levels.ts';
import { refusal } from '../lookup.ts';
import { checkAddresses, checkNodeName, checkPeerId, checkProgramVersion, quote } from '../names.ts';
import { dropStickyHolds } from '../ownership/holds.ts';
import { dropWritersAt } from '../ownership/named-writers.ts';
import { withoutOwner } from '../ownership/ownerships.ts';
import { sealLostVolumes } from '../ownership/seal-requests.ts';
import {
  counter,
  invitation,
  type NodeRecord,
  node,
  nodeAddresses,
  nodeRecord,
  removedNode,
  volumeId,
} from '../records.ts';
import type { State } from '../state.ts';
import { allowManyWriters } from '../volumes/writers.ts';
import { withoutPlainDrain } from './drains.ts';
import { isForgottenName, isForgottenPeer } from './forgotten.ts';

/** Maximum number of open invitations. Each gives non-member peers access to the join protocol. */
const MAX_INVITATIONS = 32;
/** Maximum number of voters and learners together, without and with the feature `largeClusters`. */
export const SMALL_CLUSTER_NODES = 64;
const LARGE_CLUSTER_NODES = 1024;
const HEX_256 = /^[0-9a-f]{64}$/;
const INVITATION_ID = /^[A-Za-z0-9_-]{1,64}$/;
const NEVER_STARTED = 0 as LivenessEpoch;

/** The fields with which a node registers itself. */
const identity = { name: node, peerId: z.string(), ...nodeAddresses, version: z.string() };

export const membershipCommands = {
  /** Registers a start of a node whose previous processes are dead. Voids all of its ownerships and imports. */
  startNode: command(identity, nodeRecord, (state, command) => {
    const { name, peerId, controlAddresses, dataAddresses, version } = command;
    checkIdentity(state, command);
    const known = state.node(name);
    if (known === undefined) checkIdentityIsNew(state, name, peerId);
    if (known !== undefined && known.peerId !== peerId) {
      throw refusal(
        'conflict',
        `node ${quote(name)} has another identity: ${known.peerId}, not ${peerId}`,
        'start it with its own identity.key, or under another name',
      );
    }
    const livenessEpoch = ((known?.livenessEpoch ?? 0) + 1) as LivenessEpoch;
    const started = { name, peerId, controlAddresses, dataAddresses, livenessEpoch, alive: true, version };
    const node = state.putNode(withoutPlainDrain({ ...known, ...started }));
    voidHoldings(state, name);
    return node;
  }),

  /** Records the `zone` and `voter` settings of a node. They outlast its restarts. */
  placeNode: command(
    { name: node, zone: z.string().nullable(), voter: z.boolean() },
    nodeRecord,
    (state, { name, zone, voter }) => {
      if (zone !== null) refuseProblem(`zone ${quote(zone)}`, zoneProblem(zone));
      const known = state.node(name);
      if (known === undefined) throw refusal('not-found', `there is no node ${quote(name)}`);
      const { zone: oldZone = null, voter: oldVoter = true, neverVoted, ...rest } = known;
      if (oldZone === zone && oldVoter === voter) return known;
      // The leader promotes only a node that has started, and then sees this setting too.
      const isNew = known.livenessEpoch === NEVER_STARTED && wasEnabled(state.level, 'forgottenNodes');
      return state.putNode({
        ...rest,
        ...(zone !== null && { zone }),
        ...(!voter && { voter }),
        ...(!voter && (neverVoted || isNew) && { neverVoted: true }),
      });
    },
    PAST_FEATURES.placement,
  ),

  recordHost: command(
    { name: node, host: z.string() },
    nodeRecord,
    (state, { name, host }) => {
      const known = state.node(name);
      if (known === undefined) throw refusal('not-found', `there is no node ${quote(name)}`);
      return known.host === host ? known : state.putNode({ ...known, host });
    },
    PAST_FEATURES.hostNames,
  ),

  invite: command({ invitation, nowMs: counter }, invitation, (state, { invitation, nowMs }) => {
    const { id, secretHash, expiresAtMs } = invitation;
    if (!INVITATION_ID.test(id)) throw refusal('invalid-argument', `${quote(id)} is not the id of an invitation`);
    checkHash(secretHash);
    if (expiresAtMs <= nowMs)
      throw refusal('invalid-argument', 'the invitation would have expired already', 'give it a time to live');
    // Drop expired invitations. This is deterministic because the time comes from the command.
    const open = state.allInvitations().filter((each) => each.expiresAtMs > nowMs);
    const known = state.invitation(id);
    if (known !== undefined && known.secretHash !== secretHash)
      throw refusal('exists', `there is an invitation ${quote(id)} already`);
    if (open.length >= MAX_INVITATIONS) {
      throw refusal(
        'conflict',
        `${open.length} invitations are open, and no more are allowed`,
        'use them, or wait until some have expired',
      );
    }
    for (const each of state.allInvitations()) if (each.expiresAtMs <= nowMs) state.removeInvitation(each.id);
    return state.putInvitation(invitation);
  }),

  revokeInvitation: command(
    { invitationId: z.string() },
    invitation,
    (state, { invitationId: id }) => {
      const found = state.invitation(id);
      if (found === undefined) {
        throw refusal(
          'not-found',
          `there is no invitation ${quote(id)}: it was used, or has expired`,
          '`archipelago cluster invitations` lists the open ones',
        );
      }
      state.removeInvitation(id);
      return found;
    },
    PAST_FEATURES.invitationRevocation,
  ),

  /** Adds a node that presents an invitation. Idempotent for the same node until its first start. */
  redeem: command(
    { invitationId: z.string(), secretHash: z.string(), nowMs: counter, ...identity },
    nodeRecord,
    (state, command) => {
      const { name, peerId, controlAddresses, dataAddresses, version } = command;
      checkIdentity(state, command);
      checkHash(command.secretHash);
      const known = state.node(name);
      const node = {
        name,
        peerId,
        controlAddresses,
        dataAddresses,
        livenessEpoch: NEVER_STARTED,
        alive: false,
        version,
        ...(known?.drained && { drained: known.drained }),
        ...(known?.resumptions !== undefined && { resumptions: known.resumptions }),
      };
      // A retry after a lost response: the invitation is already used, and the addresses may have changed.
      if (known?.peerId === peerId && known.livenessEpoch === NEVER_STARTED) return state.putNode(node);
      checkIdentityIsNew(state, name, peerId);
      const found = state.invitation(command.invitationId);
      if (found === undefined || found.secretHash !== command.secretHash) {
        throw refusal(
          'forbidden',
          'there is no such invitation: it was used, or has expired',
          'make another one with `archipelago cluster invite`',
        );
      }
      if (found.expiresAtMs <= command.nowMs) {
        throw refusal('forbidden', 'the invitation has expired', 'make another one with `archipelago cluster invite`');
      }
      const maxNodes = wasEnabled(state.level, 'largeClusters') ? LARGE_CLUSTER_NODES : SMALL_CLUSTER_NODES;
      if (state.allNodes().length >= maxNodes)
        throw refusal('conflict', `a cluster has at most ${maxNodes} nodes`, 'remove one first');
      state.removeInvitation(found.id);
      return state.putNode(node);
    },
  ),

  /**
   * Removes a node. `peerId` and `controlAddresses` are used only for a bootstrap member that never started and so has
   * no record. A node that owns or imports volumes is refused without `force`. With `force`, the caller guarantees that
   * its processes are dead, and those ownerships and imports are voided.
   */
  removeNode: command(
    { name: node, peerId: z.string(), controlAddresses: nodeAddresses.controlAddresses, force: z.boolean() },
    removedNode,
    (state, command) => {
      const { name, force } = command;
      checkNodeName(name);
      checkPeerId(command.peerId);
      checkAddresses(command.controlAddresses);
      const removed = state.removedNode(name);
      if (removed !== undefined) return removed;
      if (isForgottenName(state, name))
        return { name, peerId: command.peerId, controlAddresses: command.controlAddresses };
      const record = state.node(name);
      if (record !== undefined && state.allNodes().length === 1) {
        throw refusal('conflict', `node ${quote(name)} is the last one`, '`archipelago down` stops it');
      }
      const held = state.volumesOf(name).length;
      // Check even after a drain: the node may have acquired another volume since.
      if (held > 0 && !force)
        throw refusal('in-use', `node ${quote(name)} holds ${plural(held, 'volume')}`, 'drain it first');
      // Until its lease expires, the node may still serve clients, so its volumes must not be taken over.
      if (held > 0 && record?.alive) {
        throw refusal(
          'in-use',
          `node ${quote(name)} holds ${plural(held, 'volume')}, and its lease is not over`,
          'wait until it has expired',
        );
      }
      voidHoldings(state, name);
      dropStickyHolds(state, name);
      dropWritersAt(state, name);
      sealLostVolumes(state, name);
      const { peerId, controlAddresses } = record ?? command;
      const neverVoted =
        wasEnabled(state.level, 'forgottenNodes') && (record?.neverVoted || record?.livenessEpoch === NEVER_STARTED);
      return state.removeNode({ name, peerId, controlAddresses, ...(neverVoted && { neverVoted }) });
    },
  ),

  /**
   * Raises the feature level once all members support it. There is no downgrade afterwards. The command's version byte
   * is the new level, so an older program that reads it reports the right error. From level 8, the volumes in
   * `manyWriters` get that setting in the same step, so that none of their clients is refused in between. The same
   * holds for the plain targets of the schedules in `plainSchedules`, and their runs.
   */
  raiseLevel: command(
    {
      level: z.int().min(FIRST_LEVEL + 1),
      manyWriters: z.array(volumeId).optional(),
      plainSchedules: z.array(z.string()).optional(),
    },
    counter,
    (state, { level, manyWriters = [], plainSchedules = [] }) => {
      checkRaise(state, level);
      const exempt = () => {
        allowManyWriters(state, manyWriters);
        allowPlainTargets(state, plainSchedules);
      };
      if (level > state.level) return state.raiseLevel(level, exempt);
      exempt();
      return state.level;
    },
  ),
};

function allowPlainTargets(state: State, scheduleIds: readonly string[]): void {
  for (const schedule of scheduleIds.map((id) => state.schedules.get(id)))
    if (schedule?.target && !schedule.target.encrypted)
      state.putSchedule({ ...schedule, target: { ...schedule.target, allowPlain: true } });
}

/** Throws if any member, running or not, does not support the level. */
export function checkRaise(state: State, level: number): void {
  const older = state.allNodes().filter(({ version }) => !supportsLevel(version, level));
  if (older.length === 0) return;
  const named = older.map(({ name, version }) => `${quote(name)} (${version})`).sort();
  const hint = 'upgrade and start them first, or remove those that are gone: archipelago cluster remove NAME';
  throw refusal(
    'conflict',
    `feature level ${level} needs version ${versionOf(level)} on all nodes; older: ${named.join(', ')}`,
    hint,
  );
}

function checkIdentity(
  state: State,
  { name, peerId, controlAddresses, dataAddresses, version }: Omit<NodeRecord, 'livenessEpoch' | 'alive'>,
): void {
  checkNodeName(name);
  checkPeerId(peerId);
  checkAddresses(controlAddresses);
  checkAddresses(dataAddresses);
  checkProgramVersion(version);
  if (state.level === FIRST_LEVEL || supportsLevel(version, state.level)) return;
  const message = `node ${quote(name)} runs version ${version}, and the cluster is at feature level ${state.level}`;
  throw refusal('unsupported-version', message, `install version ${versionOf(state.level)} or later there`);
}

/** Throws if the name or the identity was ever used in this cluster. */
function checkIdentityIsNew(state: State, name: string, peerId: string): void {
  if (state.node(name) !== undefined)
    throw refusal('exists', `there is a node ${quote(name)} already`, 'choose another name');
  if (state.removedNode(name) !== undefined) {
    throw refusal(
      'removed',
      `node ${quote(name)} was removed from the cluster, and its name is not used again`,
      'let it join as a new node, under another name and with an empty directory',
    );
  }
  if (isForgottenName(state, name) || isForgottenPeer(state, peerId)) {
    throw refusal(
      'removed',
      `the name ${quote(name)} or the identity ${peerId} matches a node that was removed from the cluster`,
      'let it join as a new node, under another name and with an empty directory',
    );
  }
  const former = state.removedNodes().find((each) => each.peerId === peerId);
  if (former !== undefined) {
    const hint = 'join with an empty directory, which gets an identity of its own';
    throw refusal('removed', `the identity ${peerId} belonged to node ${quote(former.name)}, which was removed`, hint);
  }
  const other = state.allNodes().find((each) => each.peerId === peerId);
  if (other === undefined) return;
  throw refusal(
    'exists',
    `the identity ${peerId} belongs to node ${quote(other.name)}`,
    'join with an empty directory',
  );
}

/** Leaves the node's volumes unowned and unclean, and removes its unfinished imports. */
function voidHoldings(state: State, name: string): void {
  for (const id of state.volumesOf(name)) {
    const volume = state.volume(id);
    if (volume === undefined) continue;
    if (volume.record.importer === name) state.removeVolume(id);
    else state.putVolume(withoutOwner(volume.record));
  }
}

function checkHash(hash: string): void {
  if (!HEX_256.test(hash)) throw refusal('invalid-argument', 'the hash of an invitation has 64 hexadecimal digits');
}
