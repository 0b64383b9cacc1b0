/** Container ACLs and temporary URL keys. They are stored as metadata, with the names and syntax of Swift's headers. */

import type { Identity } from '../core/identity.ts';
import type { AccessKind, Headers } from '../core/records.ts';
import { GROUP_HEADER } from '../sharing/grants.ts';

export const TEMPORARY_URL_KEY = /-meta-temp-url-key(-2)?$/;
/** The metadata that only owners may read. */
const SECRET = /^x-container-(read|write|canned-acl)$|-meta-temp-url-key(-2)?$/;

export function withoutSecrets(headers: Headers): Headers {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !SECRET.test(name)));
}

/** Whether a change of metadata sets an ACL or a temporary URL key. */
export const grantsAccess = (change: Headers): boolean =>
  Object.entries(change).some(([name, value]) => value !== '' && SECRET.test(name));

/** Returns null for metadata that gives no access. */
export function accessKindOf(header: string): AccessKind | null {
  if (header.startsWith(GROUP_HEADER)) return 'group';
  if (TEMPORARY_URL_KEY.test(header)) return 'urlKey';
  return SECRET.test(header) ? 'acl' : null;
}

export function temporaryUrlKeys(headers: Headers | undefined, level: 'account' | 'container'): string[] {
  return ['', '-2'].flatMap((suffix) => headers?.[`x-${level}-meta-temp-url-key${suffix}`] || []);
}

/** Any client can send any referrer. `.r:-*` cancels the referrer rules before it. */
export const opensToAnyReferrer = (entries: readonly string[]): boolean =>
  entries.slice(entries.lastIndexOf('.r:-*') + 1).some((entry) => /^\.r:[^-]/.test(entry));

/** `*:USER` counts like `*:*`: each account can have a user of that name, and most have `admin`. */
export const namesAnyAccount = (entry: string): boolean => entry.startsWith('*:');

/** Whether an entry is about anonymous clients or about all accounts. */
export const isPublicEntry = (entry: string): boolean => entry.startsWith('.r') || namesAnyAccount(entry);

/** An entry is `ACCOUNT`, or `ACCOUNT:USER` where either part may be `*`. No tenant can create a match of `*:USER`. */
export function namesUser(entries: readonly string[], { account, user, addedByTenant }: Identity): boolean {
  return entries.some((entry) => {
    const [accounts, users = null] = entry.split(':');
    if (users === null) return accounts === account;
    if (addedByTenant && accounts === '*') return users === '*';
    return (accounts === '*' || accounts === account) && (users === '*' || users === user);
  });
}

/** The last entry that matches the host of the referring page decides. */
export function allowsReferrer(entries: readonly string[], referer: string | undefined): boolean {
  const host = URL.canParse(referer ?? '') ? new URL(referer ?? '').hostname : '';
  let allowed = false;
  for (const entry of entries) {
    const [, not, pattern = ''] = /^\.r:(-?)(.+)$/.exec(entry) ?? [];
    if (pattern === '*' || (host !== '' && (pattern === host || (pattern.startsWith('.') && host.endsWith(pattern)))))
      allowed = not === '';
  }
  return allowed;
}

const REFERRER = /^\.(?:r|ref|referer|referrer)\s*:\s*(-?)\s*\*?(.*)$/;

/** Returns an ACL in its stored form, without blanks and long keywords, or null if an entry is invalid. */
export function normalizeAcl(value: string, isForReading: boolean): string | null {
  const entries: string[] = [];
  for (const entry of value.split(',').map((each) => each.trim())) {
    if (entry === '') continue;
    const [, not, host] = REFERRER.exec(entry) ?? [];
    if (host !== undefined) {
      if (!isForReading || host === '.' || (host === '' && !entry.endsWith('*'))) return null;
      entries.push(`.r:${not}${host || '*'}`);
    } else if (entry.startsWith('.') && !(isForReading && entry === '.rlistings')) return null;
    else entries.push(entry);
  }
  return entries.join(',');
}

/** Returns the kinds of access that a change of metadata reduces. */
export function revokedByHeaders(before: Headers, after: Headers): AccessKind[] {
  return Object.entries(before).flatMap(([name, value]) => {
    const kind = accessKindOf(name);
    if (kind === null || after[name] === value) return [];
    const entries = after[name]?.split(',') ?? [];
    const mayOnlyAdd = kind !== 'urlKey' && !entries.some((entry) => entry.startsWith('.r:-'));
    return mayOnlyAdd && value.split(',').every((entry) => entries.includes(entry)) ? [] : kind;
  });
}
