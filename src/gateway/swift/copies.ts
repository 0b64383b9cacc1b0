/**
 * Copies on the server: `COPY` to a `Destination`, and `PUT` with `X-Copy-From`, which say the same from either end.
 */
import { ArchipelagoError } from '../../base/index.ts';
import {
  type Commit,
  type Committed,
  type Conditions,
  copiedMetadata,
  headersProblem,
  judge,
  type Metadata,
  type MetadataChange,
  type Place,
  type Refused,
} from '../../objects/index.ts';
import {
  ACCOUNT_PREFIX,
  type Answer,
  conditionsOf,
  decoded,
  isTrue,
  nothing,
  one,
  pathOf,
  refused,
  text,
} from '../object-http/exchange.ts';
import { type ByteRange, rangesOf, type StoredObject } from './downloads.ts';
import { deletionOf, keptHeaders } from './metadata.ts';
import type { Visit } from './swift.ts';
import { committedHeaders, type ObjectStore, refusalOf } from './uploads.ts';

/** For a source that other clients keep replacing. */
const MOST_ATTEMPTS = 5;

export interface Source {
  readonly object: StoredObject;
  readonly metadata: Metadata;
  /** False for what has no blocks that another object could have too: its bytes are copied. */
  readonly isStored: boolean;
}

/** Looks at other places on behalf of a request, and answers it where it may not be there. */
export interface Elsewhere {
  source(place: Place): Promise<Answer | Source>;
  target(place: Place): Promise<Answer | Visit>;
}

export async function answerCopy(
  visit: Visit,
  place: Place,
  store: ObjectStore,
  elsewhere: Elsewhere,
): Promise<Answer> {
  const { request } = visit;
  const { headers } = request;
  if (Number(one(headers, 'content-length') ?? 0) > 0) return text(400, 'A copy has no body.');
  const isTo = request.method === 'COPY';
  const [path, account] = isTo ? ['destination', 'destination-account'] : ['x-copy-from', 'x-copy-from-account'];
  const other = otherPlace(place, one(headers, path), one(headers, account));
  if (other === null) return text(412, `${isTo ? 'Destination' : 'X-Copy-From'} is CONTAINER/OBJECT.`);
  const [from, to] = isTo ? [place, other] : [other, place];
  for (let attempt = 0; attempt < MOST_ATTEMPTS; attempt++) {
    const source = await elsewhere.source(from);
    if ('status' in source) return source;
    const target = isTo ? await elsewhere.target(to) : visit;
    const answer = 'status' in target ? target : await copy(target, from, to, source, store);
    if (answer !== null) return answer;
  }
  throw new ArchipelagoError('unavailable', 'the source was replaced during each attempt to copy it', {
    hint: 'try again',
  });
}

/**
 * Returns null if the source changed after it had been read, and the copy must start again. Nothing was changed then.
 */
async function copy(target: Visit, from: Place, to: Place, source: Source, store: ObjectStore): Promise<Answer | null> {
  const { request, wallMs } = target;
  const { headers } = request;
  // That nothing is there yet is asked of the target, all else of the source.
  const { noneMatch, ...others } = conditionsOf(headers);
  const isFirst = noneMatch?.includes('*') === true;
  const wanted: CopyRequest = {
    from,
    to,
    conditions: isFirst ? { noneMatch: ['*'] } : {},
    fromConditions: noneMatch === undefined || isFirst ? others : { ...others, noneMatch },
    headers: keptHeaders('object', headers),
    contentType: one(headers, 'content-type') || null,
    deleteAt: deletionOf(headers, wallMs),
    isFresh: isTrue(one(headers, 'x-fresh-metadata')),
  };
  const refusal = refusalOf(target, to, wanted.conditions);
  if (refusal !== null) return refusal;
  const { object } = source;
  const ranges = rangesOf(object.bytes, one(headers, 'range')) ?? [{ start: 0, end: object.bytes }];
  const [range] = ranges;
  if (range === undefined || ranges.length > 1) return text(416, 'One range can be copied, of what is there.');
  const isWhole = range.start === 0 && range.end === object.bytes;
  const sharesBlocks = isWhole && source.isStored && object.snapshotId === undefined;
  const copied = await (sharesBlocks
    ? copyAtOwner(wanted, store)
    : copyAtGateway(wanted, source, range, store, target.tenant));
  if (copied === null) return null;
  if ('refused' in copied) return refused(copied.refused);
  return nothing(201, {
    ...committedHeaders(copied),
    'x-copied-from': encodeURI(`${from.container}/${from.name}`),
    'x-copied-from-account': encodeURI(`${ACCOUNT_PREFIX}${from.account}`),
    'x-copied-from-last-modified': new Date(object.modifiedAtMs).toUTCString(),
  });
}

interface CopyRequest extends MetadataChange {
  readonly from: Place;
  readonly to: Place;
  /** On the target. */
  readonly conditions: Conditions;
  readonly fromConditions: Conditions;
}

/** The owner reads the source and writes the target in one step. */
async function copyAtOwner(
  { to, ...request }: CopyRequest,
  { objects, data }: ObjectStore,
): Promise<Refused | Committed | null> {
  try {
    return await data.copy((names) => objects.copy({ ...request, ...to, ...names }));
  } catch (error) {
    // The source has become a copy of a snapshot.
    if (error instanceof ArchipelagoError && error.code === 'conflict') return null;
    throw error;
  }
}

/**
 * The owner does not read the source of a range or a snapshot, so the source may have changed by the time of the
 * commit.
 */
async function copyAtGateway(
  { from, to, conditions, fromConditions, ...change }: CopyRequest,
  { object, metadata, isStored }: Source,
  { start, end }: ByteRange,
  { objects, data }: ObjectStore,
  tenant: Visit['tenant'],
): Promise<Refused | Committed | null> {
  const isInPlace = from.account === to.account && from.container === to.container && from.name === to.name;
  if (judge(fromConditions, object) !== 'met' || (isInPlace && judge(conditions, object) !== 'met'))
    return { refused: 'unmet' };
  const copy = {
    ...to,
    ...copiedMetadata(change, metadata),
    conditions,
    ...(isInPlace && inPlaceGuard(object, change, fromConditions)),
  };
  if (headersProblem(copy.headers) !== null) return { refused: 'too-many-headers' };
  const snapshotId = end - start === object.bytes ? object.snapshotId : undefined;
  const copied = await (snapshotId === undefined
    ? data.write<Committed>(
        object.read(start, end),
        end - start,
        (written) => objects.commit({ ...copy, ...written }),
        tenant,
      )
    : data.copy((names) => objects.copySnapshot({ ...copy, ...names, snapshotId })));
  const refusal = 'refused' in copied ? copied.refused : null;
  // The snapshot of a replaced object is dropped with its tombstone.
  return (isInPlace && refusal === 'unmet') || (isStored && refusal === 'no-object') ? null : copied;
}

/** Keeps a copy onto its own source from undoing a concurrent upload or POST. */
function inPlaceGuard(
  { etag, modifiedAtMs }: StoredObject,
  change: MetadataChange,
  fromConditions: Conditions,
): Pick<Commit, 'conditions' | 'inPlace'> {
  // The conditions count below feature level 4. With the fraction, the time is never taken for an HTTP date.
  return {
    inPlace: { ...change, etag, fromConditions },
    conditions: { match: [etag], unmodifiedSinceMs: modifiedAtMs + 0.5 },
  };
}

function otherPlace({ account }: Place, path: string | undefined, other: string | undefined): Place | null {
  const found = pathOf(path ?? '');
  const named = other === undefined ? account : decoded(other)?.replace(ACCOUNT_PREFIX, '');
  return found === null || !named ? null : { account: named, ...found };
}
