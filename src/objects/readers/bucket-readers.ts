/**
 * Decides whether the ACLs or the policy of a bucket would give a deleted object a new reader. The *record* is what a
 * delete marker stores: a digest of each reader that they admitted at the deletion, with its right and its limits.
 *
 * Invariant: a reader counts as new unless the record is certain to cover it, so an absent record covers none.
 */
import { hash } from 'node:crypto';
import type { ListedReader } from '../../base/index.ts';
import type { ObjectAttributes } from '../core/attributes.ts';
import { type BucketAccess, readersOfObject } from './reader-list.ts';

/** Keeps a marker below 1 KiB. Further readers count as new. */
const MAX_RECORDED = 100;

interface Settings extends Omit<BucketAccess, 'find'> {
  readonly policyRevision: string | undefined;
}

type Reader = Pick<ListedReader, 'kind' | 'name' | 'limits'>;

/** Returns the empty text for an object without such readers. */
export function recordBucketReaders(bucket: Settings, name: string, attributes?: ObjectAttributes): string {
  const digests = new Set(
    readersOf(bucket, name, attributes).map((reader) => digestOf(bucket, reader, rightOf(reader))),
  );
  return [...digests].slice(0, MAX_RECORDED).join();
}

/** A restored object has its tags, but no public ACL. */
export function addsBucketReader(record: string, bucket: Settings, name: string, attributes?: ObjectAttributes) {
  const recorded = new Set(record.split(','));
  const isCovered = (reader: ListedReader) =>
    [reader, { ...reader, limits: [] }, { kind: 'anyone', name: '' } as const].some(
      (wider) =>
        recorded.has(digestOf(bucket, wider, 'read')) || recorded.has(digestOf(bucket, wider, rightOf(reader))),
    );
  return !readersOf(bucket, name, { tags: attributes?.tags ?? [] }).every(isCovered);
}

/** A key for temporary URLs admits no reader by itself. */
function readersOf(bucket: Settings, name: string, attributes: ObjectAttributes | undefined): ListedReader[] {
  return readersOfObject({ ...bucket, find: () => null }, name, attributes).filter(
    ({ kind, rights }) => kind !== 'temporary-url' && (rights.includes('read') || rights.includes('list')),
  );
}

const rightOf = ({ rights }: ListedReader) => (rights.includes('read') ? 'read' : 'list');

/** A limit has the keys of a condition but not its values, so it holds only for the same policy. */
function digestOf({ policyRevision }: Settings, { kind, name, limits = [] }: Reader, right: 'read' | 'list'): string {
  const revision = limits.some((limit) => limit.kind === 'condition') ? [policyRevision] : [];
  return hash('sha256', JSON.stringify([right, kind, name, limits, ...revision]), 'base64url').slice(0, 8);
}
