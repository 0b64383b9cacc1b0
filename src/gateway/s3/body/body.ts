/** The body of an S3 request: decoded, and verified against everything that the request declares about it. */
import { createHash } from 'node:crypto';
import { firstHeader, type HttpRequest } from '../../object-http/exchange.ts';
import type { ChunkSignatures } from '../auth/signature-v4.ts';
import { CONTENT_SHA256, type SignedRequest, UNSIGNED_PAYLOAD } from '../auth/signed-request.ts';
import { S3Error } from '../errors.ts';
import {
  type BodyChecksum,
  CHECKSUM_ALGORITHMS,
  CHECKSUM_PREFIX,
  type ChecksumAlgorithm,
  checksumHeader,
  createChecksum,
  declaredChecksum,
  parseAlgorithm,
  tooManyChecksums,
} from './checksums.ts';
import { ChunkDecoder } from './chunk-decoder.ts';

export interface S3Body {
  /** Can be read once. Throws at its end if the body is not the declared one, so a commit must wait for the end. */
  readonly chunks: AsyncIterable<Uint8Array>;
  /** The declared size of the decoded body. */
  readonly length: number | null;
  /** The checksum algorithm that the client has chosen for the body. */
  readonly algorithm: ChecksumAlgorithm | null;
  /** Returns the checksum by that algorithm, once `chunks` has ended. */
  checksum(): BodyChecksum | undefined;
}

const DECODED_LENGTH = 'x-amz-decoded-content-length';
const TRAILER = 'x-amz-trailer';
const SDK_ALGORITHM = 'x-amz-sdk-checksum-algorithm';
const ALGORITHM = 'x-amz-checksum-algorithm';
/** The headers that this module implements. */
export const BODY_HEADERS: readonly string[] = [
  CONTENT_SHA256,
  DECODED_LENGTH,
  TRAILER,
  SDK_ALGORITHM,
  ALGORITHM,
  ...CHECKSUM_ALGORITHMS.map(checksumHeader),
];

const SIGNED_CHUNKS = ['STREAMING-AWS4-HMAC-SHA256-PAYLOAD', 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER'];
const UNSIGNED_CHUNKS = 'STREAMING-UNSIGNED-PAYLOAD-TRAILER';
const SHA256 = /^[0-9a-f]{64}$/i;

type Headers = HttpRequest['headers'];

/** What a request declares about its body. */
interface Declaration {
  readonly length: number | null;
  readonly decoder: ChunkDecoder | null;
  /** In lower-case hexadecimal digits. */
  readonly sha256: string | null;
  readonly algorithm: ChecksumAlgorithm | null;
  /** The expected checksum, unless it is in a trailer or only wanted. */
  readonly value: string | null;
}

/** `signatures` is null unless the request has a signature of version 4 in its `Authorization` header. */
export function openBody(
  request: Pick<SignedRequest, 'method' | 'headers' | 'allHeaders' | 'query'>,
  source: HttpRequest['body'],
  signatures: (() => ChunkSignatures) | null,
): S3Body {
  const { allHeaders: headers } = request;
  const payload = firstHeader(headers, CONTENT_SHA256) ?? UNSIGNED_PAYLOAD;
  const trailer = firstHeader(headers, TRAILER)?.toLowerCase() ?? null;
  const sha256 = SHA256.test(payload) ? payload.toLowerCase() : null;
  const framing = framingOf(headers, sha256 === null ? payload : null);
  if (framing === 'signed' && signatures === null)
    throw new S3Error('InvalidRequest', 'Signed chunks require signature version 4 in the Authorization header.');
  const length = lengthOf(headers, framing === null ? 'content-length' : DECODED_LENGTH);
  if (framing === null && (trailer !== null || (lengthOf(headers, DECODED_LENGTH) ?? length) !== length))
    throw new S3Error('InvalidRequest', `${TRAILER} and ${DECODED_LENGTH} require a STREAMING ${CONTENT_SHA256}.`);
  const decoder =
    framing && new ChunkDecoder({ signatures: framing === 'signed' ? signatures!() : null, trailer, length });
  // The checksum headers of CompleteMultipartUpload describe the object.
  const isCompletion = request.method === 'POST' && request.query.has('uploadId');
  const { algorithm, value } = checksumOf(isCompletion ? {} : headers, request.headers, trailer);
  return new VerifiedBody(source, { length, decoder, sha256, algorithm, value });
}

/** Returns a body that is only a part of a request, such as the file in a form. `fields` may declare its checksum. */
export function openEmbeddedBody(source: AsyncIterable<Uint8Array>, fields: Headers): S3Body {
  return new VerifiedBody(source, { length: null, decoder: null, sha256: null, ...checksumOf(fields, fields, null) });
}

/** `payload` is null if the request declares the SHA-256 of its body. */
function framingOf(headers: Headers, payload: string | null): 'signed' | 'unsigned' | null {
  if (payload === null) return null;
  if (payload === UNSIGNED_CHUNKS) return 'unsigned';
  if (SIGNED_CHUNKS.includes(payload)) return 'signed';
  if (payload.startsWith('STREAMING-AWS4-ECDSA'))
    throw new S3Error('NotImplemented', 'Signature version 4A is not implemented. Use version 4.');
  if (payload !== UNSIGNED_PAYLOAD) {
    const values = `a SHA-256 in hexadecimal digits, ${UNSIGNED_PAYLOAD} or a STREAMING value`;
    throw new S3Error('InvalidArgument', `${CONTENT_SHA256} must be ${values}.`);
  }
  // Without signature version 4, SDKs frame a body but do not announce that in `x-amz-content-sha256`.
  const hasFramingHeader = headers[TRAILER] !== undefined || headers[DECODED_LENGTH] !== undefined;
  return hasFramingHeader && /\baws-chunked\b/i.test(String(headers['content-encoding'])) ? 'unsigned' : null;
}

function lengthOf(headers: Headers, name: string): number | null {
  const value = firstHeader(headers, name);
  if (value === undefined) return null;
  if (!/^\d{1,20}$/.test(value)) throw new S3Error('InvalidArgument', `${name} must be a number of bytes.`);
  return Number(value);
}

/** `headers` includes the query parameters that count as headers, and `sent` does not. */
function checksumOf(headers: Headers, sent: Headers, trailer: string | null): Pick<Declaration, 'algorithm' | 'value'> {
  const declared = declaredChecksum(headers);
  if (trailer !== null) {
    if (declared !== undefined || trailer.includes(',')) throw tooManyChecksums();
    if (!trailer.startsWith(CHECKSUM_PREFIX))
      throw new S3Error('InvalidRequest', `${TRAILER} must name an ${CHECKSUM_PREFIX}* header.`);
    return { algorithm: parseAlgorithm(trailer.slice(CHECKSUM_PREFIX.length)), value: null };
  }
  if (declared === undefined) {
    const wanted = firstHeader(headers, SDK_ALGORITHM) ?? firstHeader(headers, ALGORITHM);
    return { algorithm: wanted === undefined ? null : parseAlgorithm(wanted), value: null };
  }
  // The JavaScript SDK presigns a PUT before its body exists, and puts the checksum of no bytes into the URL.
  const { algorithm, value } = declared;
  const isPlaceholder = sent[checksumHeader(algorithm)] === undefined && value === createChecksum(algorithm).digest();
  return { algorithm, value: isPlaceholder ? null : value };
}

class VerifiedBody implements S3Body {
  readonly length: number | null;
  readonly algorithm: ChecksumAlgorithm | null;
  private readonly source: HttpRequest['body'];
  private readonly declaration: Declaration;
  private reader: AsyncIterable<Uint8Array> | undefined;
  private computed: BodyChecksum | undefined;

  constructor(source: HttpRequest['body'], declaration: Declaration) {
    this.source = source;
    this.declaration = declaration;
    this.length = declaration.length;
    this.algorithm = declaration.algorithm;
  }

  get chunks(): AsyncIterable<Uint8Array> {
    this.reader ??= this.read();
    return this.reader;
  }

  checksum(): BodyChecksum | undefined {
    return this.computed;
  }

  private async *read(): AsyncGenerator<Uint8Array> {
    const { length, decoder, sha256, algorithm, value } = this.declaration;
    const hash = sha256 === null ? null : createHash('sha256');
    // One pass serves both if the checksum is a SHA-256 too.
    const checksum = algorithm === null || (algorithm === 'SHA256' && hash !== null) ? null : createChecksum(algorithm);
    let size = 0;
    for await (const input of this.source ?? []) {
      for (const chunk of decoder?.decode(input) ?? [input]) {
        hash?.update(chunk);
        checksum?.update(chunk);
        size += chunk.byteLength;
        yield chunk;
      }
    }
    const expected = decoder?.end() ?? value;
    if (length !== null && size !== length)
      throw new S3Error('IncompleteBody', `The body has ${size} bytes instead of the declared ${length}.`);
    const digest = hash?.digest();
    if (digest !== undefined && digest.toString('hex') !== sha256) throw new S3Error('XAmzContentSHA256Mismatch');
    if (algorithm === null) return;
    const actual = checksum?.digest() ?? digest!.toString('base64');
    if (expected !== null && expected !== actual)
      throw new S3Error('BadDigest', `The body does not match ${checksumHeader(algorithm)}. Send it again.`);
    this.computed = { algorithm, value: actual };
  }
}
