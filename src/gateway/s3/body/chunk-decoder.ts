/**
 * Removes the `aws-chunked` framing from a body. Each chunk is `SIZE[;chunk-signature=HEX]\r\nDATA\r\n`, with the size
 * in hexadecimal digits. A chunk of size 0 without data is the last. Trailers and an empty line follow it.
 *
 * Data is passed on as it arrives, so memory does not depend on the size of a chunk. That is before its signature is
 * verified: the reader must not commit anything until `end` has returned.
 */
import { createHash, type Hash } from 'node:crypto';
import type { ChunkSignatures } from '../auth/signature-v4.ts';
import { S3Error } from '../errors.ts';

const MAX_LINE_BYTES = 128;
const MAX_TRAILER_BYTES = 1024;
const LINE_FEED = 0x0a;
const SIZE_LINE = /^([0-9a-f]{1,16})(?:;chunk-signature=([0-9a-f]{64}))?\r\n$/i;
const TRAILER_SIGNATURE = 'x-amz-trailer-signature';

export interface ChunkedEncoding {
  /** Null if the chunks are unsigned. */
  readonly signatures: ChunkSignatures | null;
  /** The lower-case name of the trailer that the request has announced. */
  readonly trailer: string | null;
  /** The declared size of the decoded body. */
  readonly length: number | null;
}

export class ChunkDecoder {
  private readonly encoding: ChunkedEncoding;
  private expected: 'size' | 'data' | 'separator' | 'trailers' = 'size';
  /** The framing that has arrived of the current line, or of the trailers. */
  private text = '';
  /** The sum of the chunk sizes so far. */
  private size = 0;
  /** The bytes that the current chunk still lacks. */
  private missing = 0;
  private signed: { readonly hash: Hash; readonly signature: string } | null = null;

  constructor(encoding: ChunkedEncoding) {
    this.encoding = encoding;
  }

  /** Returns the data in the next part of the body, as views of `input`. */
  decode(input: Uint8Array): Uint8Array[] {
    const data: Uint8Array[] = [];
    for (let at = 0; at < input.byteLength; ) {
      if (this.expected !== 'data') {
        at = this.readFraming(input, at);
        continue;
      }
      const part = input.subarray(at, at + Math.min(this.missing, input.byteLength - at));
      this.signed?.hash.update(part);
      data.push(part);
      at += part.byteLength;
      this.missing -= part.byteLength;
      if (this.missing === 0) this.finishChunk('separator');
    }
    return data;
  }

  /** Checks that the body is complete, and returns the value of the announced trailer. */
  end(): string | null {
    const { signatures, trailer, length } = this.encoding;
    if (this.expected !== 'trailers' || !`\n${this.text}`.endsWith('\n\r\n'))
      throw new S3Error('IncompleteBody', 'The aws-chunked body ends too early. Send the request again.');
    if (length !== null && this.size !== length) throw wrongLength(length);
    const trailers = parseTrailers(this.text);
    const names = trailer === null ? [] : signatures === null ? [trailer] : [trailer, TRAILER_SIGNATURE];
    if (trailers.length !== names.length || trailers.some(({ name }, index) => name !== names[index]))
      throw new S3Error('MalformedTrailerError');
    const [checksum, signature] = trailers;
    if (checksum === undefined) return null;
    signatures?.verifyTrailer(`${checksum.name}:${checksum.value}\n`, signature!.value);
    return checksum.value;
  }

  /** Consumes input up to the end of a line, and returns the offset after it. */
  private readFraming(input: Uint8Array, start: number): number {
    const isTrailer = this.expected === 'trailers';
    const lineFeed = isTrailer ? -1 : input.indexOf(LINE_FEED, start);
    const end = lineFeed === -1 ? input.byteLength : lineFeed + 1;
    if (this.text.length + end - start > (isTrailer ? MAX_TRAILER_BYTES : MAX_LINE_BYTES))
      throw malformed(isTrailer ? `its trailers exceed ${MAX_TRAILER_BYTES} bytes` : 'a line is too long');
    this.text += Buffer.from(input.buffer, input.byteOffset + start, end - start).toString('latin1');
    if (lineFeed === -1) return end;
    const line = this.text;
    this.text = '';
    if (this.expected === 'size') this.startChunk(line);
    else if (line === '\r\n') this.expected = 'size';
    else throw malformed('a chunk is longer than its size');
    return end;
  }

  private startChunk(line: string): void {
    const { signatures, length } = this.encoding;
    const [, digits, signature] = SIZE_LINE.exec(line) ?? [];
    if (digits === undefined) throw malformed('a chunk does not start with its size');
    if ((signature === undefined) !== (signatures === null))
      throw malformed('its chunks must have signatures exactly if x-amz-content-sha256 announces them');
    this.missing = Number.parseInt(digits, 16);
    this.size += this.missing;
    if (length !== null && this.size > length) throw wrongLength(length);
    this.signed = signature === undefined ? null : { hash: createHash('sha256'), signature };
    if (this.missing === 0) this.finishChunk('trailers');
    else this.expected = 'data';
  }

  private finishChunk(next: 'separator' | 'trailers'): void {
    if (this.signed !== null)
      this.encoding.signatures?.verifyChunk(this.signed.hash.digest('hex'), this.signed.signature);
    this.expected = next;
  }
}

/** Skips empty lines: MinIO's clients end a trailer with `\n\r\n`. */
function parseTrailers(text: string): { name: string; value: string }[] {
  return text
    .split(/\r?\n/)
    .filter((line) => line !== '')
    .map((line) => {
      const [name = '', ...value] = line.split(':');
      return { name: name.toLowerCase(), value: value.join(':').trim() };
    });
}

const malformed = (cause: string) => new S3Error('InvalidRequest', `The aws-chunked body is malformed: ${cause}.`);

const wrongLength = (length: number) =>
  new S3Error('IncompleteBody', `The chunks do not have the ${length} bytes of x-amz-decoded-content-length.`);
