/** The canonical form of a path and a query, in which every byte but `A-Z a-z 0-9 - . _ ~` is percent-encoded. */
import type { Parameter, Target } from '../target.ts';

const UNRESERVED = /^[\w.~-]*$/;

const escapeByte = (byte: string) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`;

/**
 * Returns the forms in which a client may have signed a path: as it was sent, and canonical. Both name the same object.
 * Neither is normalized, because `..` and `//` are ordinary in a key.
 */
export function canonicalPaths(rawPath: string): string[] {
  const canonical = rawPath.replace(/%[0-9a-f]{2}|[^\w.~/-]/gi, (match) => {
    const byte = match.length === 1 ? match : String.fromCharCode(Number.parseInt(match.slice(1), 16));
    return UNRESERVED.test(byte) ? byte : escapeByte(byte);
  });
  return canonical === rawPath ? [rawPath] : [rawPath, canonical];
}

export function canonicalQuery({ query, repeated }: Pick<Target, 'query' | 'repeated'>): string {
  if (query.size === 0) return '';
  return [...query, ...repeated]
    .map(([name, value]) => [encode(name), encode(value)] as const)
    .sort((left, right) => byName(left, right) || compare(left[1], right[1]))
    .map(([name, value]) => `${name}=${value}`)
    .join('&');
}

const encode = (text: string) =>
  UNRESERVED.test(text) ? text : encodeURIComponent(text).replace(/[!'()*]/g, escapeByte);

const compare = (left: string, right: string) => (left < right ? -1 : left > right ? 1 : 0);

export const byName = ([left]: Parameter, [right]: Parameter): number => compare(left, right);
