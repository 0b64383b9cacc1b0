/**
 * The nodes that may have clients of a volume or snapshot. A node that responds counts its clients itself; this state
 * stands in for a node that does not (ADR 36).
 */
import { z } from 'zod';
import { PAST_FEATURES, type VolumeId, wasEnabled } from '../../base/index.ts';
import { command } from '../command.ts';
import { liveNode } from '../lookup.ts';
import { livenessEpoch, node, volumeId } from '../records.ts';
import type { State } from '../state.ts';

export const clientNodeCommands = {
  /** Records the volumes that have gained their first client at a node, and those that have lost their last. */
  noteClients: command(
    { node, livenessEpoch, attached: z.array(volumeId), detached: z.array(volumeId) },
    z.null(),
    (state, { node, livenessEpoch, attached, detached }) => {
      liveNode(state, node, livenessEpoch);
      for (const id of attached) setClientNode(state, id, node, true);
      for (const id of detached) setClientNode(state, id, node, false);
      return null;
    },
    PAST_FEATURES.clientNodes,
  ),
};

/** Ignores a volume that was removed. */
export function setClientNode(state: State, id: VolumeId, node: string, hasClients: boolean): void {
  const before = state.clientNodesOf(id);
  if (!wasEnabled(state.level, 'clientNodes') || before.includes(node) === hasClients) return;
  state.annotateVolume(id, { clientNodes: hasClients ? [...before, node] : before.filter((each) => each !== node) });
}

/** For a disconnect of all clients. A node whose clients reconnect records them again. */
export function clearClientNodes(state: State, id: VolumeId): void {
  if (state.clientNodesOf(id).length > 0) state.annotateVolume(id, { clientNodes: [] });
}
