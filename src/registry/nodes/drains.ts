/**
 * Commands for drained nodes. Each carries the number of the node's resumptions that its sender has seen, so a late
 * drain cannot undo a resumption, and a repeated resumption cannot undo a later drain.
 */
import { ArchipelagoError, PAST_FEATURES } from '../../base/index.ts';
import { command } from '../command.ts';
import { refusal } from '../lookup.ts';
import { quote } from '../names.ts';
import { counter, livenessEpoch, type NodeRecord, node, nodeRecord } from '../records.ts';
import type { State } from '../state.ts';

export const resumptionsOf = (record: NodeRecord | null): number => record?.resumptions ?? 0;

export function drainEndedError(name: string): ArchipelagoError {
  return new ArchipelagoError('conflict', `node ${name} was resumed or restarted during its drain`, {
    hint: 'drain it again if that still applies',
  });
}

export const drainCommands = {
  /** Publishes a drain that the node itself keeps. The node's next start clears it. */
  noteDrain: command(
    { name: node, livenessEpoch, resumptions: counter },
    nodeRecord,
    (state, { name, livenessEpoch, resumptions }) => {
      const known = member(state, name);
      if (known.livenessEpoch !== livenessEpoch || resumptionsOf(known) !== resumptions) throw drainEndedError(name);
      return known.drained ? known : state.putNode({ ...known, drained: 'until-restart' });
    },
    PAST_FEATURES.maintenance,
  ),

  beginMaintenance: command(
    { name: node, resumptions: counter },
    nodeRecord,
    (state, { name, resumptions }) => {
      const known = member(state, name);
      if (resumptionsOf(known) !== resumptions) throw drainEndedError(name);
      return known.drained === 'maintenance' ? known : state.putNode({ ...known, drained: 'maintenance' });
    },
    PAST_FEATURES.maintenance,
  ),

  /** Counts even if the record shows no drain, because the node may not have published it yet. */
  resumeNode: command(
    { name: node, resumptions: counter },
    nodeRecord,
    (state, { name, resumptions }) => {
      const known = member(state, name);
      if (resumptionsOf(known) !== resumptions) return known;
      const { drained: _, ...resumed } = known;
      return state.putNode({ ...resumed, resumptions: resumptions + 1 });
    },
    PAST_FEATURES.maintenance,
  ),
};

/** Returns the record as a start of the node leaves it. */
export function withoutPlainDrain(record: NodeRecord): NodeRecord {
  const { drained, ...rest } = record;
  return drained === 'until-restart' ? rest : record;
}

function member(state: State, name: string): NodeRecord {
  const known = state.node(name);
  if (known === undefined) throw refusal('not-found', `there is no node ${quote(name)}`);
  return known;
}
