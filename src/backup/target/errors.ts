/** The errors that several backup operations share. */
import { ArchipelagoError, type ErrorCode } from '../../base/index.ts';
import type { Transport } from './transport.ts';

/** The key of an encrypted target is wrong or missing. */
export class KeyError extends ArchipelagoError {}

/** A file exists, but its storage class serves no reads. It never counts as lost. */
export class ArchivedError extends ArchipelagoError {
  constructor(what: string) {
    super('forbidden', `${what}: the file is in an archive storage class, such as GLACIER`, {
      hint: "remove the bucket's rule that archives files, and retrieve them, as with `aws s3api restore-object`",
    });
  }
}

/** Unlike a file system, a bucket may go on refusing even empty files after some were removed. */
export class FullBucketError extends ArchipelagoError {
  constructor({ name }: Pick<Transport, 'name'>) {
    super('no-space', `the target ${name} is full`, {
      hint:
        "raise the bucket's quota, or free space with a lower retention, `archipelago backup rm` or `backup prune`; " +
        'the server may take minutes to count freed space',
    });
  }
}

export function hasCode(error: unknown, ...codes: ErrorCode[]): error is ArchipelagoError {
  return error instanceof ArchipelagoError && codes.includes(error.code);
}

/** Returns true if a file was read, but is damaged or has a newer format. */
export const isUnreadable = (error: unknown) => hasCode(error, 'corrupt', 'unsupported-version');

export function fullTarget({ name }: Pick<Transport, 'name'>, cause: unknown): ArchipelagoError {
  return new ArchipelagoError('no-space', `the target ${name} is full`, {
    cause,
    hint: 'enlarge it, or free space with `archipelago backup rm` or `backup prune`',
  });
}

export function noSuchBackup({ name }: Transport, id: string): ArchipelagoError {
  return new ArchipelagoError('not-found', `there is no backup '${id}' in ${name}`, {
    hint: 'list them with `archipelago backup ls`',
  });
}

export function notATarget({ name }: Transport): ArchipelagoError {
  return new ArchipelagoError('not-found', `${name} is not a backup target`, {
    hint: 'check the path or the prefix, and that the file system is mounted',
  });
}
