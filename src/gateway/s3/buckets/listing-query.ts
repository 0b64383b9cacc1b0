/** The parameters that S3's listings share. */
import { isUtf8 } from 'node:buffer';
import { S3Error } from '../errors.ts';

/** Returns a page size of at most `max`, which is also the default. */
export function parsePageSize(name: string, value: string | undefined, max: number): number {
  if (value === undefined) return max;
  if (!/^\d{1,10}$/.test(value)) throw new S3Error('InvalidArgument', `${name} must be a non-negative integer.`);
  return Math.min(Number(value), max);
}

/** A continuation token is the last name of the previous page. It needs no escaping in XML or in a URL. */
export const encodeToken = (marker: string): string => Buffer.from(marker).toString('base64url');

export function decodeToken(token: string): string {
  const bytes = Buffer.from(token, 'base64url');
  if (bytes.toString('base64url') === token && isUtf8(bytes) && !bytes.includes(0)) return bytes.toString();
  throw new S3Error('InvalidArgument', 'The continuation token is not from a listing. Start the listing again.');
}
