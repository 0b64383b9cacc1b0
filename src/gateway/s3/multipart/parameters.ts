/** The numbers, ranges and part lists in the requests of multipart uploads. */
import * as core from '../../../objects/index.ts';
import { CHECKSUM_ALGORITHMS } from '../body/checksums.ts';
import { S3Error } from '../errors.ts';
import type { S3Request } from '../request.ts';
import { malformed, type XmlElement } from '../xml-input.ts';

/** The most rows in one response. */
export const MAX_ROWS = 1000;
const CHECKSUM_ELEMENTS = CHECKSUM_ALGORITHMS.map((algorithm) => `Checksum${algorithm}`);

export const uploadIdOf = ({ query }: S3Request): string => query.get('uploadId') ?? '';

export function parseCount(name: string, text: string | undefined, fallback: number): number {
  if (!text) return fallback;
  if (!/^\d{1,15}$/.test(text)) throw new S3Error('InvalidArgument', `${name} must be a whole number, 0 or more.`);
  return Number(text);
}

export function parsePartNumber(text: string | undefined): number {
  const number = /^\d{1,15}$/.test(text ?? '') ? Number(text) : 0;
  if (number < 1 || number > core.MULTIPART_LIMITS.parts) throw new core.ObjectError('part-number');
  return number;
}

/** Unlike `Range`, `x-amz-copy-source-range` has only one form. */
export function parseCopyRange(text: string | undefined): core.ByteRange | undefined {
  if (text === undefined) return undefined;
  const [, first, last] = /^bytes=(\d{1,15})-(\d{1,15})$/.exec(text) ?? [];
  if (first === undefined || Number(first) > Number(last))
    throw new S3Error('InvalidArgument', 'x-amz-copy-source-range must be bytes=FIRST-LAST, with FIRST up to LAST.');
  return { start: Number(first), end: Number(last) + 1 };
}

export interface RequestedPart {
  readonly number: number;
  /** In lower case, without quotes. */
  readonly etag: string;
  readonly checksums: readonly core.Checksum[];
}

export function parsePartList(document: XmlElement): RequestedPart[] {
  const parts = document.only('Part').children;
  if (parts.length === 0 || parts.length > core.MULTIPART_LIMITS.parts)
    throw malformed(`The request must list between 1 and ${core.MULTIPART_LIMITS.parts} parts.`);
  return parts.map((part) => {
    part.only('PartNumber', 'ETag', ...CHECKSUM_ELEMENTS);
    const checksums = CHECKSUM_ALGORITHMS.flatMap((algorithm) => {
      const value = part.textOf(`Checksum${algorithm}`)?.trim();
      return value ? { algorithm, value } : [];
    });
    const etag = part.requiredText('ETag').trim().replaceAll('"', '').toLowerCase();
    return { number: parsePartNumber(part.requiredText('PartNumber').trim()), etag, checksums };
  });
}
