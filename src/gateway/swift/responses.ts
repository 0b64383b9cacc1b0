/** Swift's statuses and texts for the results and errors of the object core. */
import { ArchipelagoError, type ErrorCode } from '../../base/index.ts';
import {
  MAX_ACCOUNT_NAME_BYTES,
  MAX_CONTAINER_BYTES,
  MAX_NAME_BYTES,
  ObjectError,
  type ObjectErrorReason,
  SegmentError,
  TokenRefusal,
} from '../../objects/index.ts';
import { withCode } from '../object-http/error-codes.ts';
import { type HttpResponse, text } from '../object-http/exchange.ts';
import { LIMIT_MESSAGES } from '../object-http/limit-messages.ts';
import { ACCOUNT_PREFIX } from './parsing.ts';

type Failure = readonly [status: number, message: string];

/** Clients receive each reason as the error code, so a released one must keep its name. */
const REFUSALS: Readonly<Record<ObjectErrorReason, Failure>> = {
  'account-name': [400, `An account name must not exceed ${MAX_ACCOUNT_NAME_BYTES} bytes.`],
  'container-name': [400, `A container name must not exceed ${MAX_CONTAINER_BYTES} bytes.`],
  'object-name': [400, `An object name must not exceed ${MAX_NAME_BYTES} bytes.`],
  'sharing-limit': [400, 'The shares or groups would exceed the limits listed at /info.'],
  'access-remains': [409, 'Shares or links inside the folder give the revoked access. A POST ends it there too.'],
  'public-folder': [400, 'A folder cannot have the link of an object. Use X-Object-Public: folder.'],
  'nothing-to-publish': [404, 'No such object, and a folder cannot have its link. Use X-Object-Public: folder.'],
  'too-many-headers': [400, 'The metadata would exceed the limits listed at /info.'],
  'block-count': [400, 'A hashmap must have one hash for each 4 MiB of "bytes".'],
  'block-length': [400, 'The last block of the hashmap is longer than "bytes" allows.'],
  'bad-manifest': [
    400,
    'X-Object-Manifest must have the form CONTAINER/PREFIX, and a static large object cannot have it.',
  ],
  'manifest-by-url': [400, 'A temporary URL cannot write X-Object-Manifest, a static manifest or its segments.'],
  'too-many-segments': [400, 'One request deletes at most 10000 segments. Delete the nested manifests first.'],
  'manifest-account': [400, 'A large object cannot be moved to another account. Copy it, then delete it.'],
  'other-policy': [409, 'The bucket policy does not protect the target as it protects the source.'],
  'move-exposes': [
    409,
    'The new name would open a hidden object to more readers. Send X-Allow-Exposure: true to confirm that.',
  ],
  'move-occupied': [409, 'Its share or link would also apply to the objects that the destination already has.'],
  'move-conflict': [409, 'Its share or link cannot move: the destination has another one, or cannot have one.'],
  'move-denied': [409, 'The policy of the destination forbids its share or link. Revoke that first.'],
  'move-unfinished': [409, 'It is part of an unfinished move. Repeat that move first.'],
  'move-incomplete': [409, 'It still has objects, so its shares and links have stayed. Repeat the move.'],
  'needed-segment': [409, 'This segment stays, because a large object still needs it.'],
  'own-segment': [409, 'A large object cannot be moved onto one of its segments. Copy it, then delete it.'],
  unauthenticated: [401, 'Authenticate at /auth/v1.0 and send the token in X-Auth-Token.'],
  'bad-signature': [401, 'The temporary URL has expired or its signature does not match.'],
  revoked: [401, 'Access was revoked during the request.'],
  forbidden: [403, 'Access to this resource is denied.'],
  'container-limit': [403, LIMIT_MESSAGES['container-limit']],
  'upload-limit': [403, LIMIT_MESSAGES['upload-limit']],
  'hash-limit': [403, LIMIT_MESSAGES['hash-limit']],
  'snapshot-limit': [403, LIMIT_MESSAGES['snapshot-limit']],
  'restricted-key': [403, LIMIT_MESSAGES['restricted-key']],
  'unrequested-block': [403, 'No open upload of this user needs the block. Send the hashmap first.'],
  'manifest-reach': [403, 'A manifest needs the right to read all its segments, and to list those of a dynamic one.'],
  locked: [403, 'Object lock protects this version until its retention has ended and it has no legal hold.'],
  'no-class': [409, 'The storage class of the container has been removed. An operator must set another one.'],
  'no-lock': [400, 'The container does not have object lock.'],
  'lock-on-manifest': [409, 'The container locks new objects, but cannot lock segments. Upload the object whole.'],
  'lock-needs-versioning': [409, 'A container with object lock must keep versioning enabled.'],
  'trash-needs-versioning': [409, 'A bucket with a trash must keep versioning enabled. Turn the trash off first.'],
  'needs-confirmation': [409, 'The retention would also delete existing old versions. Confirm with confirm=true.'],
  'no-container': [404, 'The container does not exist.'],
  'no-upload': [404, 'The multipart upload does not exist.'],
  'part-number': [400, 'A part number must be between 1 and 10000.'],
  'part-order': [400, 'The parts must be listed in ascending order.'],
  'bad-part': [400, 'A listed part does not exist, or has another ETag.'],
  'small-part': [400, 'Each part but the last must have at least 5 MiB.'],
  'no-object': [404, 'The object does not exist.'],
  'read-only': [405, 'This resource is read-only.'],
  'not-empty': [409, 'The container is not empty: it has objects or old versions, such as those in its trash.'],
  'name-taken': [409, 'Another account has a bucket with this name.'],
  unmet: [412, 'A precondition of the request failed.'],
  'over-quota': [413, 'Upload exceeds quota.'],
  'too-large': [413, 'An object must not exceed 5 TiB.'],
  'too-many-blocks': [413, 'A hashmap or an upload of blocks must not exceed 1 TiB, and its JSON 20 MiB.'],
  'bad-range': [416, 'A copy takes a single range, which must be within the source.'],
  'md5-mismatch': [422, 'The ETag of the request does not match the MD5 of its body.'],
  'hashmap-mismatch': [422, 'The ETag of the request is neither the ETag nor the Merkle hash of the hashmap.'],
  'rate-limited': [429, 'The account has exceeded its request rate. Send the request again later.'],
  'policy-changed': [503, 'The bucket policy changed during the request. Send it again.'],
  'stale-source': [503, 'The source of the data changed during the request. Send it again.'],
  'hashmaps-busy': [503, 'Too many requests with long hashmaps are in flight. Send it again.'],
  closed: [503, 'The upload expired before it was committed. Send it again.'],
};

const BAD_SEGMENT =
  'A segment of this large object is missing, has changed, must not be read, or exceeds the limits listed at /info.';
const DAMAGED: Failure = [500, 'Stored data is missing or damaged. The log of the node has the cause.'];
const INTERNAL: Failure = [500, 'The request failed on the server. The log of the node has the cause.'];
/** An absent object is an `ObjectError`. `not-found` is about a page or block that should exist, and is never 404. */
const FAILURES: Partial<Record<ErrorCode, Failure>> = {
  unavailable: [503, 'The cluster is unavailable. Send the request again.'],
  timeout: [503, 'The cluster did not respond in time. Send the request again.'],
  'no-space': [507, 'The store has no free space.'],
  'not-found': DAMAGED,
  corrupt: DAMAGED,
};

/** The message of a server error may name paths and hosts, so the client gets a fixed text. */
export function errorResponse(thrown: unknown): HttpResponse {
  if (thrown instanceof ObjectError) return withCode(thrown.reason, refusalOf(thrown));
  if (thrown instanceof TokenRefusal)
    return withCode(thrown.code, text(thrown.code === 'forbidden' ? 403 : 503, thrown.message));
  // The message of the error names the segment, which the client may have no right to know.
  if (thrown instanceof SegmentError) return withCode('bad-segment', { ...text(409, BAD_SEGMENT), error: thrown });
  const error = ArchipelagoError.from(thrown, 'handling the request');
  // Swift clients match some of these messages exactly.
  if (error.code === 'invalid-argument') return { ...text(400, ''), body: error.message };
  const failure = FAILURES[error.code] ?? INTERNAL;
  const code = failure === DAMAGED ? 'corrupt' : failure === INTERNAL ? 'internal' : error.code;
  return withCode(code, { ...text(...failure), error });
}

function refusalOf({ reason, account }: ObjectError): HttpResponse {
  const [status, message] = REFUSALS[reason];
  if (status === 401) return unauthorized(`${ACCOUNT_PREFIX}${account ?? 'unknown'}`, message);
  return status === 405 ? notAllowed(['GET', 'HEAD'], message) : text(status, message);
}

/** Swift sends a content type even without a body, and clients are tested against that. */
export function empty(status: number, headers: HttpResponse['headers'] = {}): HttpResponse {
  return { status, headers: { 'content-type': 'text/html; charset=UTF-8', ...headers }, body: '' };
}

export function notAllowed(methods: readonly string[], message = 'The method is not allowed here.'): HttpResponse {
  return text(405, message, { allow: methods.join(', ') });
}

export function unauthorized(realm: string, message: string): HttpResponse {
  return text(401, message, { 'www-authenticate': `Swift realm="${encodeURIComponent(realm)}"` });
}

export const timestamp = (ms: number): string => (ms / 1000).toFixed(5);
