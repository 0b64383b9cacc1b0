/** Plausible commands for classes and moves, including late ones. */
import type { Command } from '../../../src/registry/commands.ts';
import type { VolumeRecord } from '../../../src/registry/records.ts';
import { generation, id, NOON } from '../harness.ts';

export const CLASS_TYPES = [
  'addClass',
  'closeClass',
  'removeClass',
  'beginMove',
  'moveSnapshot',
  'beginMoveRun',
  'recordMove',
  'endMove',
  'dropMoveSnapshots',
  'adoptClasses',
  'adoptClass',
] as const;

type ClassType = (typeof CLASS_TYPES)[number];

export const isClassType = (type: string): type is ClassType => CLASS_TYPES.includes(type as ClassType);

export function classCommandFor(type: ClassType, flag: boolean, record: VolumeRecord | undefined): Command {
  const ofMove = { id: record?.id ?? id(999), move: record?.move?.id ?? generation(1) };
  switch (type) {
    case 'addClass':
      return { type, name: 'cold', pool: 'ec' };
    case 'closeClass':
    case 'removeClass':
      return { type, name: 'cold' };
    case 'beginMove':
      return {
        type,
        id: ofMove.id,
        class: flag ? 'cold' : 'default',
        inherited: flag,
        bytesPerSecond: 0,
        startedAt: NOON,
      };
    case 'moveSnapshot': {
      const { epoch = 0 as never, generation: reserved = generation(1) } = record?.reservation ?? {};
      return {
        type,
        id: ofMove.id,
        epoch,
        generation: reserved,
        name: `/move/${ofMove.move}`,
        root: null,
        createdAt: NOON,
      };
    }
    case 'beginMoveRun':
      return { type, ...ofMove };
    case 'recordMove':
      return { type, ...ofMove, progress: { doneBlocks: 1, totalBlocks: 2, movedBytes: 3, waiting: null } };
    case 'endMove': {
      const report = { movedBlocks: 1, movedBytes: 2, staying: [], damagedBlocks: 0, clones: 0 };
      const result = flag ? { run: record?.move?.run ?? generation(1), report } : null;
      return { type, ...ofMove, result, finishedAt: NOON };
    }
    case 'adoptClasses':
      return { type, classes: flag ? [{ name: 'cold', pool: 'ec' }] : [] };
    case 'adoptClass':
      return { type, id: ofMove.id, class: flag ? 'cold' : 'default' };
    case 'dropMoveSnapshots':
      return { type };
  }
}
