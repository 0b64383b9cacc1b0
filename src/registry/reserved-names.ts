/** The former names of a volume that its writers still use; see `named-writers.ts`. */
import { ArchipelagoError } from '../base/index.ts';
import { quote } from './names.ts';
import type { VolumeRecord } from './records.ts';

/** Bounds the size of a record. */
const MAX_FORMER_NAMES = 16;

export function reservedNamesOf({ name, writers }: VolumeRecord): string[] {
  if (writers === undefined) return [];
  return [...new Set(writers.flatMap((writer) => (writer.displaced || writer.name === name ? [] : writer.name)))];
}

/** Returns the writers of a volume that is renamed to `name`. Those that had lost this name get it back. */
export function renamingWriters(record: VolumeRecord, name: string): Pick<VolumeRecord, 'writers'> {
  const { writers } = record;
  if (writers === undefined) return {};
  if (new Set(writers.flatMap((writer) => (writer.name === name ? [] : writer.name))).size > MAX_FORMER_NAMES) {
    const message = `the clients of volume ${quote(record.name)} use more than ${MAX_FORMER_NAMES} names for it`;
    throw new ArchipelagoError('in-use', message, { hint: 'stop some of them first' });
  }
  return { writers: writers.map((writer) => (writer.name === name ? { ...writer, displaced: false } : writer)) };
}

export function reservedNameError(record: VolumeRecord, name: string): ArchipelagoError {
  const { node } = record.writers!.find((writer) => writer.name === name && !writer.displaced)!;
  const cause = `it attached by that name at node ${node}, and would reconnect to the wrong volume`;
  const message = `the name ${quote(name)} is reserved for a client of volume ${quote(record.name)}: ${cause}`;
  return new ArchipelagoError('in-use', message, {
    reason: 'name-reserved',
    hint: `stop the guest; if it has stopped, use --force or \`archipelago volume disconnect id:${record.id}\``,
  });
}
