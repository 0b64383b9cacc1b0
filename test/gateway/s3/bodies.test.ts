/** The decoding and verification of request bodies, and the checksums. */
import { hash } from 'node:crypto';
import { Readable } from 'node:stream';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { HttpRequest } from '../../../src/gateway/object-http/exchange.ts';
import {
  CHECKSUM_ALGORITHMS,
  type ChecksumAlgorithm,
  checksumHeader,
  combineCrcs,
  compositeChecksum,
  createChecksum,
} from '../../../src/gateway/s3/body/checksums.ts';
import { ChunkDecoder } from '../../../src/gateway/s3/body/chunk-decoder.ts';
import { runsInTier } from '../../support/long-only.ts';
import { codeOf, Signing, type Unsigned } from './signing.ts';

const SIGNED = 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD';
const UNSIGNED = 'STREAMING-UNSIGNED-PAYLOAD-TRAILER';
const DATA = Buffer.from('123456789');
const CRC32 = 'y/Q5Jg==';

const signing = new Signing();

function checksumOf(algorithm: ChecksumAlgorithm, ...parts: Uint8Array[]): string {
  const checksum = createChecksum(algorithm);
  for (const part of parts) checksum.update(part);
  return checksum.digest();
}

/** Returns the decoded body with its checksum, or the error code. */
function receive(request: HttpRequest, ...parts: (Uint8Array | string)[]) {
  const read = async () => {
    const { body } = await signing.authenticate({
      ...request,
      body: Readable.from(parts.map((part) => Buffer.from(part))),
    });
    return { data: Buffer.concat(await Readable.from(body.chunks).toArray()), checksum: body.checksum()?.value };
  };
  return codeOf(read());
}

const put = (headers: Unsigned['headers'] = {}) => signing.sign({ method: 'PUT', headers });

describe('checksums', () => {
  const crcs = fc.constantFrom('CRC32' as const, 'CRC32C' as const, 'CRC64NVME' as const);

  it.each([
    ['CRC32', 'cbf43926'],
    ['CRC32C', 'e3069283'],
    ['CRC64NVME', 'ae8b14860a799888'],
  ] as const)('%s has its standard check value', (algorithm, value) => {
    expect(Buffer.from(checksumOf(algorithm, DATA), 'base64').toString('hex')).toBe(value);
  });

  it('gives one CRC for single bytes, for any split, and for the CRCs of the parts', () =>
    fc.assert(
      fc.property(
        crcs,
        fc.array(fc.uint8Array({ maxLength: 300, size: 'max' }), { maxLength: 5 }),
        (algorithm, parts) => {
          const expected = checksumOf(algorithm, ...Array.from(Buffer.concat(parts), (byte) => Uint8Array.of(byte)));
          const unaligned = parts.map((part) => Uint8Array.of(0, ...part).subarray(1));
          expect(checksumOf(algorithm, ...unaligned, new Uint8Array())).toBe(expected);
          const values = parts.map((part) => ({ value: checksumOf(algorithm, part), bytes: part.length }));
          expect(combineCrcs(algorithm, values)).toBe(expected);
        },
      ),
      { numRuns: runsInTier(150) },
    ));

  it('combines the CRCs of parts above 4 GiB', () => {
    const mebibyte = { value: checksumOf('CRC64NVME', Buffer.alloc(1 << 20, 7)), bytes: 1 << 20 };
    const repeated = (count: number) => combineCrcs('CRC64NVME', Array(count).fill(mebibyte));
    expect(combineCrcs('CRC64NVME', [mebibyte, { value: repeated(4097), bytes: 4097 * 2 ** 20 }])).toBe(repeated(4098));
  });

  it('makes a composite checksum of the digests of the parts', () => {
    const digest = hash('sha1', DATA, 'buffer');
    const value = digest.toString('base64');
    expect(compositeChecksum('SHA1', [value, value])).toBe(
      `${hash('sha1', Buffer.concat([digest, digest]), 'base64')}-2`,
    );
  });
});

describe('a plain body', () => {
  it.each(CHECKSUM_ALGORITHMS)('is verified against its %s', async (algorithm) => {
    const checksum = checksumOf(algorithm, DATA);
    const declared = { [checksumHeader(algorithm)]: checksum };
    const withHash = await put({ ...declared, 'x-amz-content-sha256': hash('sha256', DATA) });
    expect(await receive(withHash, '1234', '56789')).toEqual({ data: DATA, checksum });
    expect(await receive(withHash, '123456788')).toBe('XAmzContentSHA256Mismatch');
    expect(await receive(await put(declared), '123456788')).toBe('BadDigest');
  });

  it('is verified against the checksum in a presigned URL, unless that is the checksum of no bytes', async () => {
    const url = (value: string) =>
      signing.sign({ method: 'PUT', query: { 'x-amz-checksum-crc32': value } }, { expiresIn: 9 });
    expect(await receive(await url('AAAAAA=='), DATA)).toEqual({ data: DATA, checksum: CRC32 });
    expect(await receive(await url(CRC32), 'other')).toBe('BadDigest');
    expect(await receive(await put({ 'x-amz-checksum-crc32': 'AAAAAA==' }), DATA)).toBe('BadDigest');
  });

  it('is not verified against the checksum of the object that it completes', async () => {
    const headers = { 'x-amz-checksum-crc32': 'AAAAAA==-2' };
    const completion = await signing.sign({ method: 'POST', query: { uploadId: '1' }, headers });
    expect(await receive(completion, DATA)).toEqual({ data: DATA, checksum: undefined });
  });

  it.each<[Record<string, string>, string]>([
    [{ 'content-length': '10' }, 'IncompleteBody'],
    [{ 'x-amz-content-sha256': 'abc' }, 'InvalidArgument'],
    [{ 'x-amz-checksum-xxhash64': 'AAAAAAAAAAA=' }, 'NotImplemented'],
    [{ 'x-amz-sdk-checksum-algorithm': 'CRC16' }, 'InvalidRequest'],
    [{ 'x-amz-checksum-crc32': CRC32, 'x-amz-checksum-sha1': 'a' }, 'InvalidRequest'],
    [{ 'x-amz-trailer': 'x-amz-checksum-crc32' }, 'InvalidRequest'],
    [{ 'content-length': '9', 'x-amz-decoded-content-length': '1' }, 'InvalidRequest'],
  ])('with %o is refused with %s', async (headers, code) => {
    expect(await receive(await put(headers), DATA)).toBe(code);
  });
});

describe('an aws-chunked body', () => {
  const bytes = fc.oneof(fc.uint8Array({ minLength: 1, maxLength: 40 }), fc.constant(Buffer.from('\r\n0\r\n\r\n')));
  const uploads = fc.record({
    payload: fc.constantFrom(SIGNED, `${SIGNED}-TRAILER`, UNSIGNED),
    algorithm: fc.constantFrom(...CHECKSUM_ALGORITHMS),
    chunks: fc.array(bytes, { maxLength: 4 }),
    hasLength: fc.boolean(),
  });
  type Upload = typeof uploads extends fc.Arbitrary<infer Value> ? Value : never;

  async function encode({ payload, algorithm, chunks, hasLength }: Upload) {
    const data = Buffer.concat(chunks);
    const checksum = payload === SIGNED ? undefined : checksumOf(algorithm, data);
    const request = await put({
      'x-amz-content-sha256': payload,
      ...(hasLength && { 'x-amz-decoded-content-length': String(data.length) }),
      ...(checksum && { 'x-amz-trailer': checksumHeader(algorithm) }),
    });
    const framed = await signing.frame(request, chunks, checksum && `${checksumHeader(algorithm)}:${checksum}`);
    return { request, framed, expected: { data, checksum } };
  }

  it('is decoded however it is split', () =>
    fc.assert(
      fc.asyncProperty(uploads, fc.array(fc.integer({ min: 1, max: 90 }), { minLength: 1 }), async (upload, sizes) => {
        const { request, framed, expected } = await encode(upload);
        const parts: Uint8Array[] = [];
        for (let at = 0; at < framed.length; at += parts.at(-1)!.length)
          parts.push(framed.subarray(at, at + sizes[parts.length % sizes.length]!));
        expect(await receive(request, ...parts)).toEqual(expected);
      }),
      { numRuns: runsInTier(150) },
    ));

  it('is refused if it is truncated, and never yields other data after a flipped bit', () =>
    fc.assert(
      fc.asyncProperty(uploads, fc.array(fc.nat(), { minLength: 5 }), async (upload, places) => {
        const { request, framed, expected } = await encode(upload);
        for (const place of [framed.length - 1, framed.length - 2, ...places]) {
          expect(await receive(request, framed.subarray(0, place % framed.length))).toBe('IncompleteBody');
          const flipped = Buffer.from(framed);
          flipped[place % framed.length]! ^= 1 << (place % 8);
          // A change of case in the framing is harmless.
          expect(await receive(request, flipped)).toBeOneOf([expect.any(String), expected]);
        }
      }),
      { numRuns: runsInTier(80) },
    ));

  it('is refused with reordered chunks, without signatures, or with a replaced trailer', async () => {
    const upload = { payload: SIGNED, algorithm: 'CRC32', chunks: [DATA, DATA], hasLength: true } as const;
    const { request, framed } = await encode({ ...upload, chunks: [DATA, DATA] });
    const [first, , second, , ...rest] = framed.toString().split('\r\n');
    expect(await receive(request, [second, DATA, first, DATA, ...rest].join('\r\n'))).toBe('SignatureDoesNotMatch');
    expect(await receive(request, framed.toString().replace(/;.*/g, ''))).toBe('InvalidRequest');
    const trailed = await encode({ ...upload, payload: `${SIGNED}-TRAILER`, chunks: [DATA] });
    const replaced = (from: string | RegExp, to: string) =>
      receive(trailed.request, trailed.framed.toString().replace(from, to));
    expect(await replaced(CRC32, 'AAAAAA==')).toBe('SignatureDoesNotMatch');
    expect(await replaced(/x-amz-trailer-sig.*\r\n/, '')).toBe('MalformedTrailerError');
    // MinIO's clients send this.
    expect(await replaced(CRC32, `${CRC32}\n`)).toEqual(trailed.expected);
  });

  it.each([
    ['9\r\n123456789\r\n0\r\n\r\n', 'MalformedTrailerError'],
    ['9\r\n123456789\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n', 'BadDigest'],
    [`9\r\n123456789\r\n0\r\nx-amz-checksum-crc32:${CRC32}\r\n\r\n1\r\na\r\n\r\n`, 'MalformedTrailerError'],
    [`8\r\n12345678\r\n0\r\nx-amz-checksum-crc32:${CRC32}\r\n\r\n`, 'IncompleteBody'],
    ['ffffffffffffffff\r\n', 'IncompleteBody'],
    ['8\r\n123456789\r\n', 'InvalidRequest'],
    ['-9\r\n', 'InvalidRequest'],
    ['0'.repeat(129), 'InvalidRequest'],
    [`0\r\n${'a'.repeat(1025)}`, 'InvalidRequest'],
  ])('is refused if it is malformed: %#', async (framed, code) => {
    const declared = { 'x-amz-trailer': 'x-amz-checksum-crc32', 'x-amz-decoded-content-length': '9' };
    expect(await receive(await put({ ...declared, 'x-amz-content-sha256': UNSIGNED }), framed)).toBe(code);
  });

  it('is recognized by its headers without signature version 4, but cannot have signed chunks then', async () => {
    const headers = { 'content-encoding': 'gzip,aws-chunked', 'x-amz-trailer': 'x-amz-checksum-crc32' };
    const anonymous = { method: 'PUT', url: '/b/k', origin: 'http://s3.test', headers };
    const framed = `9\r\n123456789\r\n0\r\nx-amz-checksum-crc32:${CRC32}\r\n\r\n`;
    expect(await receive(anonymous, framed)).toEqual({ data: DATA, checksum: CRC32 });
    expect(await receive({ ...anonymous, headers: { 'x-amz-content-sha256': SIGNED } }, framed)).toBe('InvalidRequest');
  });

  it('passes on the data of a chunk before its end', () => {
    const decoder = new ChunkDecoder({ signatures: null, trailer: null, length: null });
    expect(decoder.decode(Buffer.from('10000000000\r\n123456789'))).toEqual([DATA]);
  });
});
