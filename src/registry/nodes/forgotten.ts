/**
 * Forgets removed nodes that never voted (ADR 68). Their names and PeerIds move into a Bloom filter of a fixed size,
 * whose shards are separate entries.
 *
 * Invariant: a node joins only if the filter has neither its name nor its PeerId, and the filter only grows. A replica
 * that has not applied the join therefore finds neither in its filter, and one that has applied it has the node's
 * record until it is forgotten. So for a node that has ever joined, a match without a record proves its removal. A
 * false positive only refuses a new name or identity.
 */
import { hash } from 'node:crypto';
import { z } from 'zod';
import { PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { update } from '../lookup.ts';
import { setClientNode } from '../ownership/client-nodes.ts';
import { node } from '../records.ts';
import type { State } from '../state.ts';

/** These are part of the format. The first byte of a key's SHA-256 selects one of 256 shards. */
const SHARD_BYTES = 1024;
const BITS_PER_KEY = 4;

export const forgettingCommands = {
  /** Skips the names of all but removed nodes that never voted. Returns the others. */
  forgetNodes: command(
    { names: z.array(node) },
    z.array(node),
    (state, { names }) => {
      const forgotten = new Set<string>();
      for (const name of names) {
        const removed = state.removedNode(name);
        if (!removed?.neverVoted) continue;
        addKey(state, `name/${name}`);
        addKey(state, `peer/${removed.peerId}`);
        state.dropRemovedNode(removed);
        for (const id of state.volumesWithClientsAt(name)) setClientNode(state, id, name, false);
        forgotten.add(name);
      }
      if (forgotten.size > 0) dropFromVolumes(state, forgotten);
      return [...forgotten];
    },
    PAST_FEATURES.forgottenNodes,
  ),
};

/** May be true of a name that no node ever had. */
export function isForgottenName(state: State, name: string): boolean {
  return state.node(name) === undefined && state.removedNode(name) === undefined && hasKey(state, `name/${name}`);
}

/** May be true of a PeerId that no node ever had. */
export function isForgottenPeer(state: State, peerId: string): boolean {
  if (!hasKey(state, `peer/${peerId}`)) return false;
  return ![...state.allNodes(), ...state.removedNodes()].some((each) => each.peerId === peerId);
}

/** An owner that applies this has applied the removals, and has therefore closed its links to these nodes. */
function dropFromVolumes(state: State, names: ReadonlySet<string>): void {
  const isForgotten = (name: string) => names.has(name);
  const others = (nodes: readonly string[]) => nodes.filter((name) => !isForgotten(name));
  for (const { id, fenced, expiredOwners } of state.indexes.nameOrder.records()) {
    if (!fenced.some(isForgotten) && !expiredOwners?.some(isForgotten)) continue;
    // An empty `expiredOwners` stays, so that later commands still request their seals.
    update(state, state.volume(id)!, {
      fenced: others(fenced),
      ...(expiredOwners && { expiredOwners: others(expiredOwners) }),
    });
  }
}

function hasKey(state: State, key: string): boolean {
  const { shard, positions } = locate(key);
  const bytes = readShard(state, shard);
  return positions.every((position) => (bytes[position >> 3]! & (1 << (position & 7))) !== 0);
}

function addKey(state: State, key: string): void {
  const { shard, positions } = locate(key);
  const bytes = readShard(state, shard);
  for (const position of positions) bytes[position >> 3]! |= 1 << (position & 7);
  state.putForgottenShard({ shard, bits: bytes.toString('base64') });
}

function locate(key: string): { shard: number; positions: number[] } {
  const digest = hash('sha256', key, 'buffer');
  const positionOf = (place: number) => digest.readUInt16BE(1 + 2 * place) % (8 * SHARD_BYTES);
  return { shard: digest[0]!, positions: Array.from({ length: BITS_PER_KEY }, (_, place) => positionOf(place)) };
}

function readShard(state: State, shard: number): Buffer {
  const bytes = Buffer.alloc(SHARD_BYTES);
  bytes.write(state.forgottenShard(shard)?.bits ?? '', 'base64');
  return bytes;
}
