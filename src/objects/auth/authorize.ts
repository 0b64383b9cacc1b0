/**
 * Who may do what. A container says by `X-Container-Read` and `X-Container-Write` who may use it beside the users of
 * its account.
 */
import type { Headers } from '../core/records.ts';
import type { Identity, KnownUser } from './authentication.ts';

/** What a signed address allows: one object, and others in its scope as the source of a copy. */
export interface Pass {
  readonly account: string;
  /** Null for all of the account. */
  readonly container: string | null;
}

export interface Asked {
  readonly account: string;
  readonly container: string | null;
  readonly object: string | null;
  readonly method: string;
  /** Null for a stranger. */
  readonly identity: Identity | null;
  readonly pass: Pass | null;
  /** The container's; none where there is no such container. */
  readonly headers: Headers;
  /** From which page the request comes, as the client says. */
  readonly referer: string | undefined;
}

/**
 * `owner` may see and change who else may; `yes` is for this request alone; whoever gets `sign in` has not said who he
 * is.
 */
export type Verdict = 'owner' | 'yes' | 'no' | 'sign in';

const READING = ['GET', 'HEAD'];

export function mayDo({ method, identity, pass, account, container, object, headers, referer }: Asked): Verdict {
  if (pass !== null)
    return object !== null && pass.account === account && (pass.container ?? container) === container
      ? 'yes'
      : 'sign in';
  if (identity?.isOperator || (identity?.account === account && !identity.isMember)) return 'owner';
  const denied = identity === null ? 'sign in' : 'no';
  const isReading = READING.includes(method);
  if (container === null || (object === null && !isReading)) return denied;
  const entries = (headers[isReading ? 'x-container-read' : 'x-container-write'] ?? '').split(',');
  if (identity !== null && entries.some((entry) => isNamed(entry, identity))) return 'yes';
  const isPublic = isReading && isReferrer(entries, referer) && (object !== null || entries.includes('.rlistings'));
  return isPublic ? 'yes' : denied;
}

/**
 * Whether a container's read ACL admits a client outside `account`, now or after an account is created. Operators may
 * read everything, and do not count.
 */
export function isReadableByOthers(
  headers: Headers,
  account: string,
  users: readonly Pick<KnownUser, 'account' | 'name' | 'role'>[],
): boolean {
  const entries = (headers['x-container-read'] ?? '').split(',');
  // Any client can send any referrer. `.r:-*` cancels the referrer rules before it.
  if (entries.slice(entries.lastIndexOf('.r:-*') + 1).some((entry) => /^\.r:[^-]/.test(entry))) return true;
  return entries.some((entry) => {
    const [named = '', name = '*'] = entry.split(':');
    if (named === '' || named.startsWith('.') || named === account) return false;
    const matching = users.filter((user) => user.account === named && (name === '*' || user.name === name));
    return matching.length === 0 || matching.some(({ role }) => role !== 'operator');
  });
}

/** By `ACCOUNT`, or by `ACCOUNT:USER` with `*` for any. */
function isNamed(entry: string, { account, user }: Identity): boolean {
  const [accounts, users = null] = entry.split(':');
  if (users === null) return accounts === account;
  return (accounts === '*' || accounts === account) && (users === '*' || users === user);
}

/** The last entry that speaks of the page's host decides. */
function isReferrer(entries: readonly string[], referer: string | undefined): boolean {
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

/** The value as it is kept, without blanks and long forms; null where something in it means nothing. */
export function accessList(value: string, isForReading: boolean): string | null {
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
