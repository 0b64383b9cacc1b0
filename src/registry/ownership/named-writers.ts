/**
 * The NBD clients that may write, and that would reconnect by a name (ADR 49). While a volume has such a writer, the
 * writer's name leads to that volume and is given to no other, even after a rename.
 */
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import { PAST_FEATURES, type VolumeId } from '../../base/index.ts';
import { command } from '../command.ts';
import { liveNode, update, volumeOf } from '../lookup.ts';
import { isHidden } from '../names.ts';
import { type Frozen, livenessEpoch, type NamedWriter, node, volumeId, volumeRecord } from '../records.ts';
import { reservedNamesOf } from '../reserved-names.ts';
import type { State } from '../state.ts';
import { sealingExpiredOwners } from './seal-requests.ts';

const writerNote = z.strictObject({
  id: volumeId,
  name: z.string(),
  attached: z.boolean(),
  bootId: z.string().nullable(),
  /**
   * - `lost`: a connection has ended, and its client did not close it.
   * - `finished`: a client has written and closed its connection. It is taken for the guest that was awaited.
   * - `gone`: the node awaits its client no longer.
   */
  event: z.enum(['lost', 'finished', 'gone']).nullable(),
});

export type WriterNote = Frozen<z.output<typeof writerNote>>;

export const namedWriterCommands = {
  noteWriters: command(
    { node, livenessEpoch, notes: z.array(writerNote) },
    z.null(),
    (state, { node, livenessEpoch, notes }) => {
      liveNode(state, node, livenessEpoch);
      for (const note of notes) applyNote(state, node, note);
      return null;
    },
    PAST_FEATURES.namedWriters,
  ),

  /** Ends the reservation of a former name. Its writers stay on record, so that their nodes do not reserve it again. */
  releaseName: command(
    { id: volumeId, name: z.string() },
    volumeRecord,
    (state, { id, name }) => {
      const volume = volumeOf(state, id);
      const { record } = volume;
      if (!reservedNamesOf(record).includes(name)) return record;
      const writers = record.writers!.map((writer) => (writer.name === name ? { ...writer, displaced: true } : writer));
      // An isolated owner would serve new clients under that name.
      return update(state, volume, { writers, ...sealingExpiredOwners(record) });
    },
    PAST_FEATURES.namedWriters,
  ),
};

function applyNote(state: State, node: string, { id, name, attached, bootId, event }: WriterNote): void {
  const record = state.volume(id)?.record;
  if (record?.kind !== 'volume' || isHidden(record.name)) return;
  const { writers = [] } = record;
  const before = writers.find((writer) => writer.node === node && writer.name === name);
  const [reserving = id] = state.indexes.byReservedName.ids(name);
  const after: NamedWriter = {
    name,
    node,
    attached,
    awaited: event === null ? before?.awaited === true : event === 'lost',
    displaced: before?.displaced ?? (state.idOfName(name) ?? reserving) !== id,
    bootId: before?.bootId === null ? null : bootId,
  };
  // The guest may have been restarted here after its host failed. A former name needs better evidence.
  const replacesOthers = event === 'finished' && name === record.name;
  const changed = writers.map((writer) => {
    if (writer === before) return after;
    return replacesOthers && writer.name === name ? withoutAbsent(state, writer) : writer;
  });
  putWriters(state, id, before ? changed : [...changed, after]);
}

/** For a disconnect of all clients, with which the operator declares that the absent ones have stopped. */
export function dropAbsentWriters(state: State, id: VolumeId): void {
  const { writers = [] } = volumeOf(state, id).record;
  const remaining = writers.map((writer) => withoutAbsent(state, writer));
  putWriters(state, id, remaining);
}

export function dropWritersAt(state: State, node: string): void {
  for (const id of state.indexes.byWriterNode.ids(node)) {
    const remaining = volumeOf(state, id).record.writers!.filter((writer) => writer.node !== node);
    putWriters(state, id, remaining);
  }
}

/** An expired node that still has the client records it again. */
function withoutAbsent(state: State, writer: NamedWriter): NamedWriter {
  return { ...writer, awaited: false, attached: writer.attached && state.node(writer.node)?.alive === true };
}

function putWriters(state: State, id: VolumeId, all: readonly NamedWriter[]): void {
  const volume = volumeOf(state, id);
  const { writers: before = [], ...record } = volume.record;
  const writers = all.filter(({ attached, awaited }) => attached || awaited);
  if (isDeepStrictEqual(writers, before)) return;
  state.putVolume({ ...volume, record: writers.length > 0 ? { ...record, writers } : record });
}
