/**
 * Commands about who belongs to the cluster. Raft's configuration follows what they leave behind; see
 * `src/node/control/membership/membership.ts`.
 */
import { z } from 'zod';
import type { LivenessEpoch } from '../base/index.ts';
import { command } from './command.ts';
import { dropStickyHolds } from './holds.ts';
import { FIRST_LEVEL, knowsLevel, versionOf } from './levels.ts';
import { refusal } from './lookup.ts';
import { checkAddresses, checkNodeName, checkPeerId, checkProgramVersion, quote } from './names.ts';
import { voided } from './ownerships.ts';
import { counter, invitation, type NodeRecord, node, nodeAddresses, nodeRecord, removedNode } from './records.ts';
import type { State } from './state.ts';

/** Open ones at a time. Each lets strangers as far as the join protocol. */
const MAX_INVITATIONS = 32;
/** With voters and learners; a leader sends the log to each. */
const MAX_NODES = 64;
const HEX_256 = /^[0-9a-f]{64}$/;
const INVITATION_ID = /^[A-Za-z0-9_-]{1,64}$/;
const NEVER_STARTED = 0 as LivenessEpoch;

/** A node as it says what it is. */
const identity = { name: node, peerId: z.string(), ...nodeAddresses, version: z.string() };

export const membershipCommands = {
  /** A node's processes have (re)started and the ones before are dead: voids every ownership and import of the node. */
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
    const node = state.putNode({ name, peerId, controlAddresses, dataAddresses, livenessEpoch, alive: true, version });
    voidHoldings(state, name);
    return node;
  }),

  invite: command({ invitation, nowMs: counter }, invitation, (state, { invitation, nowMs }) => {
    const { id, secretHash, expiresAtMs } = invitation;
    if (!INVITATION_ID.test(id)) throw refusal('invalid-argument', `${quote(id)} is not the id of an invitation`);
    checkHash(secretHash);
    if (expiresAtMs <= nowMs)
      throw refusal('invalid-argument', 'the invitation would have expired already', 'give it a time to live');
    // Deterministic, because the time is the command's. What has expired is of no use to anyone.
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
    3,
  ),

  /**
   * A node that holds an invitation becomes a member. The same node asking again is answered the same, until it has
   * been started.
   */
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
      };
      // The answer to the first time was lost, and the invitation went with it. Its addresses may have changed since.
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
      if (state.allNodes().length >= MAX_NODES)
        throw refusal('conflict', `a cluster has at most ${MAX_NODES} nodes`, 'remove one first');
      state.removeInvitation(found.id);
      return state.putNode(node);
    },
  ),

  /**
   * `peerId` and `controlAddresses` count for a first member that has never been started, which the registry does not
   * know. Without `force` it is refused while the node holds volumes; with it they are void, as after the death of the
   * node's processes, which the sender vouches for.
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
      const record = state.node(name);
      if (record !== undefined && state.allNodes().length === 1) {
        throw refusal('conflict', `node ${quote(name)} is the last one`, '`archipelago down` stops it');
      }
      const held = state.volumesOf(name).length;
      // Also where the node was drained a moment ago: it may have become the owner of another volume since.
      if (held > 0 && !force)
        throw refusal('in-use', `node ${quote(name)} holds ${held} volume${held === 1 ? '' : 's'}`, 'drain it first');
      // Until it has expired it may answer its clients, so nobody may take its volumes over.
      if (held > 0 && record?.alive) {
        throw refusal(
          'in-use',
          `node ${quote(name)} holds ${held} volume${held === 1 ? '' : 's'}, and its lease is not over`,
          'wait until it has expired',
        );
      }
      voidHoldings(state, name);
      dropStickyHolds(state, name);
      const { peerId, controlAddresses } = record ?? command;
      return state.removeNode({ name, peerId, controlAddresses });
    },
  ),

  /**
   * All members know the level, and from here on it is used: there is no way back to an older program. Its version byte
   * is the level itself, so that one that comes all the same says what is wrong.
   */
  raiseLevel: command({ level: z.int().min(FIRST_LEVEL + 1) }, counter, (state, { level }) => {
    checkRaise(state, level);
    return level > state.level ? state.raiseLevel(level) : state.level;
  }),
};

/** Throws where a member, running or not, could not go on after a raise to the level. */
export function checkRaise(state: State, level: number): void {
  const older = state.allNodes().filter(({ version }) => !knowsLevel(version, level));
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
  if (state.level === FIRST_LEVEL || knowsLevel(version, state.level)) return;
  const message = `node ${quote(name)} runs version ${version}, and the cluster is at feature level ${state.level}`;
  throw refusal('unsupported-version', message, `install version ${versionOf(state.level)} or later there`);
}

/** A name, and the identity behind it, are members at most once in the life of a cluster. */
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

/** What the node owned has no owner any more, and is not clean; what it imported is gone. */
function voidHoldings(state: State, name: string): void {
  for (const id of state.volumesOf(name)) {
    const volume = state.volume(id);
    if (volume === undefined) continue;
    if (volume.record.importer === name) state.removeVolume(id);
    else state.putVolume(voided(volume.record));
  }
}

function checkHash(hash: string): void {
  if (!HEX_256.test(hash)) throw refusal('invalid-argument', 'the hash of an invitation has 64 hexadecimal digits');
}
