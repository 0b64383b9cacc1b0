/** The events of storage classes and of moves. */
import { classOf, type VolumeRecord } from '../../registry/index.ts';
import type { Describers } from './description.ts';

/** A move ends after its volume has gone to the trash. */
const visible = (record: VolumeRecord) => ({ ...record, name: record.trashed?.name ?? record.name });

export const CLASS_EVENTS = {
  addClass: ({ value: { name, pool } }) => ({
    type: 'class.created',
    message: `Class ${name} was created on the pool ${pool}`,
    details: { class: name, pool },
  }),
  closeClass: null,
  removeClass: ({ changes, command: { name } }) =>
    changes.some(({ kind }) => kind === 'class')
      ? { type: 'class.removed', message: `Class ${name} was removed`, details: { class: name } }
      : null,
  beginMove: ({ changes, value: record }) => {
    const change = changes.find((each) => each.kind === 'volume' && each.volume.id === record.id);
    const previous = change?.kind === 'volume' ? change.previous : null;
    if (previous === null || previous.move?.id === record.move?.id) return null;
    return {
      type: 'volume.moveStarted',
      message: `The move of ${record.kind} ${record.name} to class ${classOf(record)} has started`,
      volumes: [record],
      details: { class: classOf(record), previousClass: classOf(previous) },
    };
  },
  moveSnapshot: null,
  beginMoveRun: null,
  recordMove: null,
  endMove: ({ value, command: { result } }) => {
    const record = visible(value);
    const move = `The move of ${record.kind} ${record.name} to class ${classOf(record)}`;
    return {
      type: result ? 'volume.moveFinished' : 'volume.moveCancelled',
      message: `${move} ${result ? 'has finished' : 'was cancelled'}`,
      volumes: [record],
      details: { class: classOf(record), ...(result && { movedBytes: result.report.movedBytes }) },
    };
  },
  dropMoveSnapshots: null,
  adoptClasses: null,
  adoptClass: null,
} satisfies Partial<Describers>;
