/**
 * The list of a store's classes, and its pure changes. The store keeps it, so that a recovery finds all pools:
 *
 *     {"format":"archipelago-classes","version":1,"revision":4,"classes":[{"id":2,"name":"cold","pool":"blocks-ec"}]}
 *
 * Each change increments the revision, and so do the start and the end of each run of a move.
 */
import { z } from 'zod';
import { ArchipelagoError, DEFAULT_CLASS, MAX_CLASSES } from '../../base/index.ts';

const FORMAT = 'archipelago-classes';
const VERSION = 1;

const classEntry = z.strictObject({
  /** The revision that has added the class. */
  id: z.int().min(1),
  name: z.string(),
  pool: z.string(),
  s3Name: z.string().exactOptional(),
  /** The revision that has closed the class for its removal. No new object may be left in a closed class. */
  closedAt: z.int().min(1).exactOptional(),
});
const envelope = z.object({ format: z.literal(FORMAT), version: z.int() });
const content = z.object({ revision: z.int().min(1), classes: z.array(classEntry) });

export type ClassEntry = Readonly<z.output<typeof classEntry>>;
export type ClassDefinition = Omit<ClassEntry, 'id' | 'closedAt'>;

export interface ClassList {
  readonly revision: number;
  /** Ascending by id. The default class is not listed. */
  readonly classes: readonly ClassEntry[];
}

/** Stands for a list that has never been stored. */
export const NO_CLASSES: ClassList = { revision: 0, classes: [] };

export function encodeClassList({ revision, classes }: ClassList): Uint8Array {
  return Buffer.from(`${JSON.stringify({ format: FORMAT, version: VERSION, revision, classes })}\n`);
}

export function decodeClassList(bytes: Uint8Array): ClassList {
  try {
    const found: unknown = JSON.parse(Buffer.from(bytes).toString());
    const { version } = envelope.parse(found);
    if (version === VERSION) return content.parse(found);
    const message = `the list of classes has format ${version}; this program supports ${VERSION}`;
    throw new ArchipelagoError('unsupported-version', message, { hint: 'run a newer version of Archipelago' });
  } catch (cause) {
    throw cause instanceof ArchipelagoError ? cause : listDamaged('is damaged', cause);
  }
}

export function listDamaged(problem: string, cause?: unknown): ArchipelagoError {
  return new ArchipelagoError('corrupt', `the store's list of classes ${problem}`, {
    cause,
    hint: 'see "A lost list of classes" in docs/reference/classes.md',
  });
}

export function unknownClass(name: string): ArchipelagoError {
  return new ArchipelagoError('not-found', `there is no class '${name}'`, {
    hint: 'list them with `archipelago class ls`',
  });
}

/** Adds a class. An existing one with the same pool is opened again, and takes the new S3 name. */
export function withClass({ revision, classes }: ClassList, added: ClassDefinition): readonly ClassEntry[] {
  const existing = classes.find(({ name }) => name === added.name);
  if (added.name === DEFAULT_CLASS || (existing !== undefined && existing.pool !== added.pool))
    throw new ArchipelagoError('exists', `there is a class '${added.name}' already, with another pool`, {
      hint: 'choose another name; the pool of a class cannot change',
    });
  const others = classes.filter((entry) => entry !== existing);
  const rival = others.find(({ pool, s3Name }) => pool === added.pool || (s3Name && s3Name === added.s3Name));
  if (rival !== undefined) {
    const taken = rival.pool === added.pool ? `pool '${added.pool}'` : `S3 name ${added.s3Name}`;
    throw new ArchipelagoError('conflict', `the class '${rival.name}' has the ${taken} already`);
  }
  if (others.length >= MAX_CLASSES)
    throw new ArchipelagoError('conflict', `a cluster has at most ${MAX_CLASSES} classes besides '${DEFAULT_CLASS}'`);
  return [...others, { id: existing?.id ?? revision + 1, ...added }].sort((a, b) => a.id - b.id);
}

/** Closes a class again if it is closed, which voids each removal that relies on an earlier closure. */
export function withClosed({ revision, classes }: ClassList, name: string): readonly ClassEntry[] {
  return classes.map((entry) => (entry.name === name ? { ...entry, closedAt: revision + 1 } : entry));
}

export function withReopened({ classes }: ClassList, name: string): readonly ClassEntry[] {
  if (!classes.some((entry) => entry.name === name)) throw unknownClass(name);
  return classes.map((entry) => {
    const { closedAt: _, ...open } = entry;
    return entry.name === name ? open : entry;
  });
}

/** Removes a class that has stayed closed since `closedAt`. Otherwise it may have gained objects. */
export function withoutClass({ classes }: ClassList, name: string, closedAt: number): readonly ClassEntry[] {
  if (classes.some((entry) => entry.name === name && entry.closedAt !== closedAt))
    throw new ArchipelagoError('conflict', `another command has changed the class '${name}' during its removal`, {
      hint: 'the class still exists; repeat the removal',
    });
  return classes.filter((entry) => entry.name !== name);
}
