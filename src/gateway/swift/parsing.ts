/** Swift's syntax for paths and flags. */
import { decodeName, type HttpRequest, split } from '../object-http/exchange.ts';

export const ACCOUNT_PREFIX = 'AUTH_';

export interface SwiftRequest extends HttpRequest {
  readonly query: URLSearchParams;
}

export const isReading = (method: string): boolean => method === 'GET' || method === 'HEAD';

export const isTrue = (value: string | null | undefined): boolean => /^(true|1|yes|on|t|y)$/i.test(value ?? '');

/** Decodes a path as Swift does: a `%` that starts no escape is a literal character. */
export function decodePath(path: string): string | null {
  return decodeName(path.replace(/%(?![0-9a-f]{2})/gi, '%25'));
}

/** Parses `[/]CONTAINER/OBJECT` from a header. An encoded slash also separates the two. */
export function parseObjectPath(value: string): { readonly container: string; readonly name: string } | null {
  const [container = '', name = ''] = split(decodePath(value)?.replace(/^\//, '') ?? '', '/');
  return container && name ? { container, name } : null;
}

export function isCopy(method: string, headers: SwiftRequest['headers']): boolean {
  return otherEndHeader(method, headers) !== undefined;
}

/** Returns the header that names the other end of a copy or a move. */
export function otherEndHeader(method: string, headers: SwiftRequest['headers']): string | undefined {
  if (method === 'COPY' || method === 'MOVE') return 'destination';
  if (method !== 'PUT') return undefined;
  return headers['x-move-from'] ? 'x-move-from' : headers['x-copy-from'] === undefined ? undefined : 'x-copy-from';
}
