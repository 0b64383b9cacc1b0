/** The registry's record of a storage class, and the rules that derive from the class of a volume. */
import { z } from 'zod';
import { DEFAULT_CLASS, type Generation } from '../../base/index.ts';
import type { Frozen, VolumeRecord } from '../records.ts';

/** The store has its own list, which finds data. This record only admits new uses of the class. */
export const classRecord = z.strictObject({
  name: z.string(),
  pool: z.string(),
  s3Name: z.string().exactOptional(),
  /** Set while the class is being removed. */
  isClosed: z.literal(true).exactOptional(),
});

export type ClassRecord = Frozen<z.output<typeof classRecord>>;

/** The field of the commands that create a volume, from level 8. */
export const givenClass = z.string().exactOptional();

type Classes = Pick<VolumeRecord, 'class' | 'formerClasses' | 'openGenerations'>;

const MOVE_SNAPSHOT_PREFIX = '/move/';

export const classOf = (record: Pick<VolumeRecord, 'class'>) => record.class ?? DEFAULT_CLASS;

/** Returns true if the class takes new volumes. */
export function isUsableClass({ classes }: { classes: ReadonlyMap<string, ClassRecord> }, name: string): boolean {
  return name === DEFAULT_CLASS || (classes.has(name) && !classes.get(name)!.isClosed);
}

/** Returns the class in which a generation creates its objects. It never changes while the generation is open. */
export function classOfGeneration(record: Classes, generation: Generation): string {
  return record.formerClasses?.find(({ below }) => generation < below)?.class ?? classOf(record);
}

/** Returns the classes in which the volume may create objects, now or later. */
export function classesInUse(record: Classes): string[] {
  if (record.formerClasses === undefined) return [classOf(record)];
  return [...new Set([classOf(record), ...record.openGenerations.map((each) => classOfGeneration(record, each))])];
}

/** `id` is that of the move. */
export const moveSnapshotName = (id: Generation) => `${MOVE_SNAPSHOT_PREFIX}${id}`;

export const isMoveSnapshot = (name: string) => name.startsWith(MOVE_SNAPSHOT_PREFIX);
