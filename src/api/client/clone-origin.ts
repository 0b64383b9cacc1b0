/** The origin of a clone as the integrations take it: a snapshot, or `object:/ACCOUNT/BUCKET/NAME`. */
import { ArchipelagoError } from '../../base/index.ts';
import type { CloneView } from '../admin.ts';
import type { Input } from '../handlers.ts';
import type { AdminRequest } from './client.ts';

export type CloneOrigin = { readonly snapshot: string } | { readonly file: string; readonly format: 'auto' | 'raw' };

/** Returns null without an origin. A snapshot's name may start with `object:`, but never has a slash. */
export function parseOrigin(text: string | undefined, format: string | undefined): CloneOrigin | null {
  const invalid = (message: string, hint = 'an object has the form object:/ACCOUNT/BUCKET/NAME') =>
    new ArchipelagoError('invalid-argument', message, { hint });
  if (!text?.includes('/')) {
    if (format) throw invalid('a format applies only to an origin that is an object');
    return text ? { snapshot: text } : null;
  }
  const file = /^object:(\/[^/]+\/[^/]+\/.+)$/s.exec(text)?.[1];
  if (file === undefined) throw invalid(`origin '${text}' is neither a snapshot nor an object path`);
  if (format && format !== 'auto' && format !== 'raw') throw invalid(`unknown format '${format}'`, 'use auto or raw');
  return { file, format: format === 'raw' ? 'raw' : 'auto' };
}

export function cloneOrigin(
  api: AdminRequest,
  origin: CloneOrigin,
  body: Input<'cloneSnapshot'>['body'],
  query: { readonly ifMissing?: true } = {},
): Promise<CloneView> {
  return 'snapshot' in origin
    ? api('cloneSnapshot', { name: origin.snapshot, query, body })
    : api('cloneFile', { query, body: { ...body, ...origin } });
}
