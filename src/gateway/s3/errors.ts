/** S3's error codes, and their mapping from the errors of the object core. */
import { ArchipelagoError, type ErrorCode } from '../../base/index.ts';
import { MAX_NAME_BYTES, ObjectError, type ObjectErrorReason, SegmentError } from '../../objects/index.ts';
import type { HttpResponse } from '../object-http/exchange.ts';
import { LIMIT_MESSAGES } from '../object-http/limit-messages.ts';
import { type XmlTree, xmlResponse } from './xml-output.ts';

/** The status and the default message of each code, in alphabetical order. */
const CODES = {
  AccessDenied: [403, 'Access to this resource is denied.'],
  AccessForbidden: [403, 'The CORS rules of the bucket do not allow this origin, method or header.'],
  AmbiguousBucketName: [409, 'Several other accounts have a bucket with this name.'],
  AuthorizationHeaderMalformed: [400, 'The Authorization header is malformed.'],
  AuthorizationQueryParametersError: [400, 'The parameters of the presigned URL are malformed.'],
  BadDigest: [400, 'The Content-MD5 of the request does not match its body.'],
  BadRequest: [400, 'The request is malformed.'],
  BucketAlreadyExists: [409, 'Another account has a bucket with this name. Choose another name.'],
  BucketAlreadyOwnedByYou: [409, 'Your account has this bucket already, and its settings are unchanged.'],
  BucketNotEmpty: [409, 'The bucket has objects or old versions. Delete them first.'],
  ConditionalRequestConflict: [409, 'Another request changed the object meanwhile. Send the request again.'],
  EntityTooLarge: [400, 'An object must not exceed 5 TiB, and a part 5 GiB.'],
  EntityTooSmall: [400, 'The upload is smaller than allowed.'],
  IncompleteBody: [400, 'The body does not have its declared length.'],
  InsufficientStorage: [507, 'The store has no free space.'],
  InternalError: [500, 'The request failed on the server. The log of the node has the cause.'],
  InvalidAccessKeyId: [403, 'The access key does not exist. `archipelago account s3` prints the keys of a user.'],
  InvalidArgument: [400, 'An argument of the request is invalid.'],
  InvalidBucketName: [400, 'The bucket name is invalid.'],
  InvalidBucketState: [409, 'Object lock needs versioning, which must be enabled first and cannot be suspended.'],
  InvalidDigest: [400, 'Content-MD5 must be 16 bytes in base64.'],
  InvalidLocationConstraint: [400, 'A location must have at most 64 letters, digits, dots and hyphens.'],
  InvalidPolicyDocument: [400, 'The policy of the form is invalid.'],
  InvalidPart: [400, 'A listed part has not been uploaded, or has another ETag. Upload it again.'],
  InvalidPartOrder: [400, 'The parts must be listed once each, in ascending order.'],
  InvalidRange: [416, 'The range is outside the object.'],
  InvalidRequest: [400, 'The request is invalid.'],
  InvalidRetentionPeriod: [400, 'The default retention is invalid.'],
  InvalidStorageClass: [400, 'This cluster has no such storage class.'],
  InvalidTag: [400, 'A tag is invalid.'],
  InvalidURI: [400, 'The URL must be percent-encoded UTF-8 without a zero byte.'],
  KeyTooLongError: [400, `A key must not exceed ${MAX_NAME_BYTES} bytes.`],
  MalformedPOSTRequest: [400, 'The body is not well-formed multipart/form-data.'],
  MalformedTrailerError: [400, 'The trailers of the body differ from what x-amz-trailer announces.'],
  MalformedPolicy: [400, 'The policy is invalid.'],
  MalformedXML: [400, 'The body is not the XML document that this operation takes.'],
  MaxMessageLengthExceeded: [400, 'The body of the request is too long.'],
  MaxPostPreDataLengthExceededError: [400, 'The fields of the form are too large.'],
  MetadataTooLarge: [400, 'The metadata of the object is too large.'],
  MethodNotAllowed: [405, 'The method is not allowed for this resource.'],
  MissingContentLength: [411, 'The request needs Content-Length or chunked transfer encoding.'],
  NoSuchBucket: [404, 'The bucket does not exist.'],
  NoSuchBucketPolicy: [404, 'The bucket has no policy.'],
  NoSuchCORSConfiguration: [404, 'The bucket has no CORS configuration.'],
  NoSuchKey: [404, 'The object does not exist.'],
  NoSuchObjectLockConfiguration: [404, 'The version has no retention.'],
  NoSuchLifecycleConfiguration: [404, 'The bucket has no lifecycle configuration.'],
  NoSuchTagSet: [404, 'The bucket has no tags.'],
  NoSuchUpload: [404, 'The multipart upload does not exist. It may have been completed or aborted.'],
  NoSuchVersion: [404, 'The version does not exist.'],
  NotImplemented: [501, 'This server does not implement the request.'],
  OwnershipControlsNotFoundError: [404, 'The bucket has no ownership controls. Its account owns all objects.'],
  ObjectLockConfigurationNotFoundError: [404, 'The bucket does not have object lock.'],
  OperationAborted: [409, 'The request conflicts with the state of the resource.'],
  PreconditionFailed: [412, 'A precondition of the request failed.'],
  QuotaExceeded: [403, 'The upload would exceed the quota of the account or the bucket.'],
  RequestTimeout: [400, 'The body of the request arrived too slowly.'],
  RequestTimeTooSkewed: [403, "The time of the request is more than 15 minutes from the server's."],
  ServiceUnavailable: [503, 'The cluster is unavailable. Send the request again.'],
  SignatureDoesNotMatch: [403, 'The signature does not match. Check the secret key, and what a proxy changes.'],
  SlowDown: [503, 'The account has exceeded its request rate. Send the request again later.'],
  TooManyBuckets: [400, LIMIT_MESSAGES['container-limit']],
  XAmzContentSHA256Mismatch: [400, 'The body does not match x-amz-content-sha256. Send it again.'],
} as const satisfies Record<string, readonly [status: number, message: string]>;

export type S3ErrorCode = keyof typeof CODES;

export interface S3ErrorDetails {
  /** Further elements of the error document. */
  readonly fields?: XmlTree;
  readonly headers?: HttpResponse['headers'];
}

export class S3Error extends Error {
  readonly code: S3ErrorCode;
  readonly details: S3ErrorDetails;

  constructor(code: S3ErrorCode, message: string = CODES[code][1], details: S3ErrorDetails = {}) {
    super(message);
    this.code = code;
    this.details = details;
  }
}

type Failure = readonly [code: S3ErrorCode, message?: string];

/** The other reasons need requests that only Swift has. */
const REFUSALS: Readonly<Partial<Record<ObjectErrorReason, Failure>>> = {
  'access-remains': ['OperationAborted', 'Objects in this folder have links of their own. Revoke those first.'],
  'bad-part': ['InvalidPart'],
  'account-name': ['InvalidArgument'],
  'bad-range': ['InvalidRange'],
  closed: ['ServiceUnavailable', 'The upload expired before it was committed. Send it again.'],
  'container-limit': ['TooManyBuckets'],
  'container-name': ['InvalidBucketName'],
  forbidden: ['AccessDenied'],
  'restricted-key': ['AccessDenied', LIMIT_MESSAGES['restricted-key']],
  'lock-needs-versioning': ['InvalidBucketState'],
  'trash-needs-versioning': [
    'InvalidBucketState',
    'A bucket with a trash must keep versioning enabled. Turn the trash off first.',
  ],
  'needs-confirmation': ['InvalidBucketState'],
  'lock-on-manifest': ['InvalidRequest', 'A Swift large object cannot be locked. Copy it, and lock the copy.'],
  locked: ['AccessDenied', 'Object lock protects this version with a retention or a legal hold.'],
  'md5-mismatch': ['BadDigest'],
  'move-exposes': [
    'AccessDenied',
    'A share hides the source, and the request would open it to more readers. ' +
      'Choose another destination, or use `archipelago objects cp --expose`.',
  ],
  'sharing-limit': [
    'InvalidRequest',
    'The bucket has reached its limit of shared paths, and one more would be needed to keep the object hidden.',
  ],
  'name-taken': ['BucketAlreadyExists'],
  'no-class': [
    'InvalidStorageClass',
    'The storage class of the bucket or the upload has been removed. Name another one, or ask the operator.',
  ],
  'no-container': ['NoSuchBucket'],
  'no-lock': ['InvalidRequest', 'The bucket does not have object lock. Enable it first.'],
  'no-object': ['NoSuchKey'],
  'no-upload': ['NoSuchUpload'],
  'not-empty': ['BucketNotEmpty'],
  'object-name': ['KeyTooLongError'],
  'over-quota': ['QuotaExceeded'],
  'part-number': ['InvalidArgument', 'A part number must be a whole number from 1 to 10000.'],
  'part-order': ['InvalidPartOrder'],
  'rate-limited': ['SlowDown'],
  'policy-changed': ['ServiceUnavailable', 'The bucket policy changed during the request. Send it again.'],
  'read-only': ['MethodNotAllowed', 'This bucket is read-only.'],
  revoked: ['AccessDenied', 'Access was revoked during the request.'],
  'small-part': ['EntityTooSmall', 'Each part but the last must have at least 5 MiB.'],
  'snapshot-limit': ['QuotaExceeded', LIMIT_MESSAGES['snapshot-limit']],
  'stale-source': ['ServiceUnavailable', 'The source of the data changed during the request. Send it again.'],
  'too-large': ['EntityTooLarge'],
  'too-many-headers': ['MetadataTooLarge'],
  unauthenticated: ['AccessDenied'],
  unmet: ['PreconditionFailed'],
  'upload-limit': ['QuotaExceeded', LIMIT_MESSAGES['upload-limit']],
};

const BAD_SEGMENT: Failure = ['InternalError', 'A segment of this Swift large object is missing, changed or denied.'];
const DAMAGED: Failure = ['InternalError', 'Stored data is missing or damaged. The log of the node has the cause.'];
/** An absent object is an `ObjectError`. `not-found` is about a page or block that should exist, and is never 404. */
const FAILURES: Partial<Record<ErrorCode, Failure>> = {
  unavailable: ['ServiceUnavailable'],
  timeout: ['ServiceUnavailable', 'The cluster did not respond in time. Send the request again.'],
  'no-space': ['InsufficientStorage'],
  'not-found': DAMAGED,
  corrupt: DAMAGED,
};

/** The message of a server error may name paths and hosts, so it is only in `cause`, which is logged. */
export function toS3Error(thrown: unknown): { readonly error: S3Error; readonly cause?: ArchipelagoError } {
  if (thrown instanceof S3Error) return { error: thrown };
  if (thrown instanceof ObjectError) {
    const [code, message] = REFUSALS[thrown.reason] ?? ['InvalidRequest', `The request is refused: ${thrown.reason}.`];
    return { error: new S3Error(code, message) };
  }
  const cause = ArchipelagoError.from(thrown, 'handling the request');
  if (thrown instanceof SegmentError) return { error: new S3Error(...BAD_SEGMENT), cause };
  if (cause.code === 'invalid-argument') return { error: new S3Error('InvalidArgument', cause.message) };
  return { error: new S3Error(...(FAILURES[cause.code] ?? ['InternalError'])), cause };
}

export function errorResponse(thrown: unknown, requestId: string): HttpResponse {
  const { error, cause } = toS3Error(thrown);
  const { code, message, details } = error;
  const [status] = CODES[code];
  const response = xmlResponse('Error', { Code: code, Message: message, ...details.fields, RequestId: requestId });
  const headers = { ...response.headers, ...(status === 503 && { 'retry-after': 1 }), ...details.headers };
  return { ...response, status, headers, ...(cause && { error: cause }) };
}

export const isRefusal = (error: unknown, reason: ObjectErrorReason): boolean =>
  error instanceof ObjectError && error.reason === reason;
