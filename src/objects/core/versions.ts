/**
 * Object versions, with the rules of S3. Every version has a number, which orders the versions of a name. A version
 * that is written while versioning is not enabled is the `null` version, and replaces the previous `null` version.
 */
import { FIRST_VERSION_NUMBER } from '../../base/index.ts';
import type { ContainerRecord, ObjectRecord, VersionFields } from './records.ts';

/** Selects a version. The `null` version can also be selected by its number. */
export type VersionId = number | 'null';

const NUMBERS_PER_EPOCH = 1e9;
const NUMBERS_PER_INCARNATION = 1e14;
/** A recovery advances the epochs to the next multiple of this. */
const EPOCHS_PER_INCARNATION = 2 ** 32;
/** Numbers must be exact in JSON. After 90 recoveries only the counter advances. */
const LAST_START = 9e15;

export const numberOf = ({ version }: VersionFields): number => version ?? FIRST_VERSION_NUMBER;

export const idOf = (record: VersionFields): VersionId => (record.isVersioned ? numberOf(record) : 'null');

export const hasId = (record: VersionFields, id: VersionId): boolean => id === idOf(record) || id === numberOf(record);

/**
 * Each account has a counter. A repair or a recovery may take the counter back, but both lead to a new epoch, whose
 * numbers start above all that were issued before.
 */
export function nextNumber(lastNumber: number | undefined, epoch: number): number {
  const incarnation = Math.floor(epoch / EPOCHS_PER_INCARNATION);
  const start = incarnation * NUMBERS_PER_INCARNATION + (epoch % EPOCHS_PER_INCARNATION) * NUMBERS_PER_EPOCH;
  return Math.max(lastNumber ?? FIRST_VERSION_NUMBER, Math.min(start, LAST_START)) + 1;
}

/** The time of a version's content, which a change of metadata does not renew. */
export const writtenAt = ({ writtenAtMs, modifiedAtMs }: ObjectRecord): number => writtenAtMs ?? modifiedAtMs;

/** Whether a current object stays as an old version when it is overwritten or deleted. */
export function isKept(record: VersionFields, container: ContainerRecord | null): boolean {
  return record.isVersioned === true || container?.versioning === 'enabled';
}
