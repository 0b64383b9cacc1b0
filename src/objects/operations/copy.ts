/** Server-side copies. The principal must be allowed to read the source and to write the target. */
import { ArchipelagoError } from '../../base/index.ts';
import type { Committed, Refused } from '../calls.ts';
import { type Conditions, evaluateConditions, exactTime } from '../core/conditions.ts';
import { type MetadataChange, mergeMetadata } from '../core/copies.ts';
import { headersProblem } from '../core/headers.ts';
import type { ObjectKey } from '../core/keys.ts';
import { isVirtual, openOther } from './context.ts';
import { checkTarget, getObject, type ObjectContext, tenantOf } from './objects.ts';
import { ObjectError, type StoredObject, unlessRefused } from './types.ts';

/** For a source that other clients keep replacing. */
const MAX_ATTEMPTS = 5;

export interface CopyOptions extends MetadataChange {
  /** The conditions on the target. */
  readonly conditions: Conditions;
  readonly fromConditions: Conditions;
  /** The bytes to copy; `end` is exclusive. Null if the client's range cannot be satisfied. */
  readonly range: { readonly start: number; readonly end: number } | null;
}

/** One end is the resource of `context`. `describe` is called for each attempt, once both ends are authorized. */
export async function copyObject(
  context: ObjectContext,
  { from, to }: { from: ObjectKey; to: ObjectKey },
  describe: (source: StoredObject, wallMs: number) => CopyOptions,
): Promise<Committed & { readonly source: StoredObject }> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const source = await getObject(await openOther(context, 'read', from));
    if (isVirtual(context.core, to)) throw new ObjectError('read-only');
    const target = to === context.resource ? context : await openOther(context, 'write', to);
    const copied = await copy(target, from, source, describe(source, target.wallMs));
    if (copied !== null) return { ...unlessRefused(copied), source };
  }
  throw new ArchipelagoError('unavailable', 'the source was replaced during each attempt to copy it', {
    hint: 'try again',
  });
}

/** Returns null, without changing anything, if the source changed after it was read. The copy must then start again. */
async function copy(
  target: ObjectContext,
  from: ObjectKey,
  source: StoredObject,
  { range, ...options }: CopyOptions,
): Promise<Refused | Committed | null> {
  const { core, resource: to } = target;
  const { index, data } = core;
  checkTarget(target, options);
  if (range === null) throw new ObjectError('bad-range');
  const { start, end } = range;
  const { bytes, etag, modifiedAtMs, contentType, metadata } = source;
  const isWhole = end - start === bytes;
  if (isWhole && metadata !== undefined && source.snapshotId === undefined) {
    // The index owner reads the source and writes the target in one step. `conflict` means that the source has become a
    // copy of a snapshot.
    return data
      .copy<Committed>((names) => index.copy({ from, ...options, ...to, ...names }))
      .catch((error: unknown) => {
        if (error instanceof ArchipelagoError && error.code === 'conflict') return null;
        throw error;
      });
  }
  // The owner does not read the source of a range or a snapshot, so the source may change before the commit.
  const { conditions, fromConditions, ...change } = options;
  const isInPlace = from.account === to.account && from.container === to.container && from.name === to.name;
  if (
    evaluateConditions(fromConditions, source) !== 'met' ||
    (isInPlace && evaluateConditions(conditions, source) !== 'met')
  )
    return { refused: 'unmet' };
  // A copy onto its own source must not undo a concurrent change. Below feature level 4 only the conditions ensure
  // that.
  const guard = isInPlace && {
    inPlace: { ...change, etag, fromConditions },
    conditions: { match: [etag], unmodifiedSinceMs: exactTime(modifiedAtMs) },
  };
  const inherited = metadata ?? { headers: {}, contentType, deleteAt: null };
  const commit = { ...to, ...mergeMetadata(change, inherited), conditions, ...guard };
  if (headersProblem(commit.headers) !== null) return { refused: 'too-many-headers' };
  const snapshotId = isWhole ? source.snapshotId : undefined;
  const copied = await (snapshotId === undefined
    ? data.write<Committed>(
        source.read(start, end),
        end - start,
        (written) => index.commit({ ...commit, ...written }),
        tenantOf(target),
      )
    : data.copy((names) => index.copySnapshot({ ...commit, ...names, snapshotId })));
  const refusal = 'refused' in copied ? copied.refused : null;
  // The snapshot of a replaced object is dropped with its tombstone.
  return (isInPlace && refusal === 'unmet') || (metadata !== undefined && refusal === 'no-object') ? null : copied;
}
