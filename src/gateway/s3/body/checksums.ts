/** The checksums that S3 clients can declare for a body or an object. A value is the digest in base64. */
import { createHash } from 'node:crypto';
import { firstHeader, type HttpRequest } from '../../object-http/exchange.ts';
import { S3Error } from '../errors.ts';
import { CRCS, Crc32, Crc32c, Crc64Nvme, concatenate, type Hasher } from './crc.ts';

const HASHERS = {
  CRC32: () => new Crc32(),
  CRC32C: () => new Crc32c(),
  CRC64NVME: () => new Crc64Nvme(),
  MD5: () => createHash('md5'),
  SHA1: () => createHash('sha1'),
  SHA256: () => createHash('sha256'),
  SHA512: () => createHash('sha512'),
} satisfies Record<string, () => Hasher>;

export type ChecksumAlgorithm = keyof typeof HASHERS;
export const CHECKSUM_ALGORITHMS = Object.keys(HASHERS) as readonly ChecksumAlgorithm[];
const NOT_IMPLEMENTED = ['XXHASH3', 'XXHASH64', 'XXHASH128'];

export interface BodyChecksum {
  readonly algorithm: ChecksumAlgorithm;
  readonly value: string;
}

export const CHECKSUM_PREFIX = 'x-amz-checksum-';
export const checksumHeader = (algorithm: string): string => `${CHECKSUM_PREFIX}${algorithm.toLowerCase()}`;
const VALUE_HEADERS = [...CHECKSUM_ALGORITHMS, ...NOT_IMPLEMENTED].map((name) => ({
  name,
  header: checksumHeader(name),
}));

/** Accepts the name in any case. */
export function parseAlgorithm(text: string): ChecksumAlgorithm {
  const name = text.toUpperCase();
  if (Object.hasOwn(HASHERS, name)) return name as ChecksumAlgorithm;
  const remedy = `Use one of ${CHECKSUM_ALGORITHMS.join(', ')}.`;
  if (NOT_IMPLEMENTED.includes(name)) throw new S3Error('NotImplemented', `${name} is not implemented. ${remedy}`);
  throw new S3Error('InvalidRequest', `The checksum algorithm is unknown. ${remedy}`);
}

/** Returns the checksum in an `x-amz-checksum-ALGORITHM` header. Its value may be any text. */
export function declaredChecksum(headers: HttpRequest['headers']): BodyChecksum | undefined {
  let declared: BodyChecksum | undefined;
  for (const { name, header } of VALUE_HEADERS) {
    const value = firstHeader(headers, header);
    if (value === undefined) continue;
    if (declared !== undefined) throw tooManyChecksums();
    declared = { algorithm: parseAlgorithm(name), value };
  }
  return declared;
}

export const tooManyChecksums = (): S3Error =>
  new S3Error('InvalidRequest', 'The request has several x-amz-checksum-* values. Send only one.');

export interface RunningChecksum {
  update(bytes: Uint8Array): void;
  /** Can be called once. */
  digest(): string;
}

export function createChecksum(algorithm: ChecksumAlgorithm): RunningChecksum {
  const hasher: Hasher = HASHERS[algorithm]();
  return { update: (bytes) => void hasher.update(bytes), digest: () => hasher.digest().toString('base64') };
}

export const isCrc = (algorithm: ChecksumAlgorithm): algorithm is keyof typeof CRCS => algorithm in CRCS;

/** Returns the full-object checksum of a multipart object, from the checksums and sizes of its parts. */
export function combineCrcs(algorithm: keyof typeof CRCS, parts: readonly { value: string; bytes: number }[]): string {
  const parameters = CRCS[algorithm];
  const whole = concatenate(
    parameters,
    parts.map(({ value, bytes }) => ({ crc: BigInt(`0x${Buffer.from(value, 'base64').toString('hex')}`), bytes })),
  );
  return Buffer.from(whole.toString(16).padStart(parameters.bits / 4, '0'), 'hex').toString('base64');
}

/** Returns the composite checksum of a multipart object: the checksum of its parts' digests, and their count. */
export function compositeChecksum(algorithm: ChecksumAlgorithm, values: readonly string[]): string {
  const checksum = createChecksum(algorithm);
  for (const value of values) checksum.update(Buffer.from(value, 'base64'));
  return `${checksum.digest()}-${values.length}`;
}
