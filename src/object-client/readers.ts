/** Asks the gateway which readers an upload, a copy or a move would add, and ends the shares of deleted paths. */
import { plural } from '../base/portable.ts';
import type { Container, Headers } from './container.ts';
import { inRequests, listSharedPaths } from './exposure.ts';
import { ignoreCodes } from './failures.ts';
import { utf8 } from './protocol.ts';
import { expectStatus, GatewayError, jsonOf, unexpectedResponse } from './responses.ts';
import { NO_USER, type ShareRow, sharingHeader } from './share-requests.ts';
import { type Clause, formatPhrase, type Phrase, phrase } from './wording.ts';

const MAX_NAMED = 5;

/** Hides the object that a request stores, in the same step. */
export const HIDING: Headers = sharingHeader([NO_USER], []);

/** The old name is null for a file from outside the account. */
export type Arrival = readonly [from: string | null, to: string];

export interface ArrivalCheck {
  readonly action: 'upload' | 'copy' | 'move';
  /** The prefix of the folder whose readers the user has seen. It must contain all new names. */
  readonly folder: string;
  /** The bucket of the old names, by default the destination. */
  readonly bucket?: string;
}

/** See `ReaderGain` of the gateway. Only an account admin gets the optional fields. */
export interface Gain {
  readonly from: string | null;
  readonly name: string;
  readonly hasNewReaders: boolean;
  readonly isHidden: boolean;
  readonly canHide: boolean;
  readonly entries?: readonly string[];
  readonly hasLink?: boolean;
  readonly isOpenBucket?: boolean;
  readonly paths?: readonly string[];
  readonly isLeftover?: boolean;
  readonly hiddenBy?: string;
}

/** An action needs the user's consent. Nothing was stored. */
export class NewReadersError extends GatewayError {
  readonly gains: readonly Gain[];

  constructor(target: Container, gains: readonly Gain[], hint?: readonly Clause[]) {
    super('conflict', phrase`${plural(gains.length, 'object')} would get more readers: ${listPaths(target, gains)}`, {
      gatewayCode: 'new-readers',
      ...(hint && { hint }),
    });
    this.gains = gains;
  }
}

function listPaths(container: Container, items: readonly { readonly name: string }[]): Phrase {
  const more = items.length > MAX_NAMED ? [`and ${items.length - MAX_NAMED} more`] : [];
  const named = [...items.slice(0, MAX_NAMED).map(({ name }) => container.path(name)), ...more];
  return named.flatMap((each, index) => (index === 0 ? [each] : [', ', each]));
}

export async function findGains(target: Container, check: ArrivalCheck, arrivals: readonly Arrival[]): Promise<Gain[]> {
  const found: Gain[] = [];
  for (const names of inRequests(arrivals)) {
    const response = await post(target, 'check', { ...check, names });
    // A user who cannot write to the bucket stores nothing.
    if (response.status === 403) return found;
    const subject = target.path();
    const gains = (jsonOf(subject, expectStatus(subject, response, 200)) as { gains?: unknown } | null)?.gains;
    if (gains === null) return found;
    if (!Array.isArray(gains) || gains.length !== names.length) throw unexpectedResponse(subject);
    for (const [index, [from, name]] of names.entries()) if (gains[index]) found.push({ ...gains[index], from, name });
  }
  return found;
}

/** Returns a warning if the gains are due to shares whose paths have no object. */
export function describeLeftovers(target: Container, gains: readonly Gain[]): string | null {
  const paths = new Set(gains.flatMap(({ isLeftover, paths = [] }) => (isLeftover ? paths : [])));
  if (paths.size === 0) return null;
  const names = Array.from(paths, (name) => ({ name }));
  return (
    `the shares of these empty paths open the new objects: ${formatPhrase(listPaths(target, names))}; ` +
    '`archipelago share PATH --revoke` ends a share'
  );
}

/** Ends the shares that have no object at a file's name, or at and below a folder's prefix. Returns their number. */
export async function endShares(container: Container, path: string): Promise<number> {
  const subject = container.path(path);
  const response = expectStatus(subject, await post(container, 'end', { path }), 200);
  const ended = (jsonOf(subject, response) as { ended?: unknown } | null)?.ended;
  if (typeof ended !== 'number') throw unexpectedResponse(subject);
  return ended;
}

/** Returns the paths that `endShares` would look at, with a link or a share that admits users. */
export async function listOpenPaths(container: Container, path: string) {
  const [stem, isFolder] = [path.replace(/\/$/, ''), path === '' || path.endsWith('/')];
  const rows = await listSharedPaths(container, stem).catch(ignoreCodes('not-found'));
  return (rows ?? [])
    .filter(({ name }) => (isFolder ? `${name}/`.startsWith(path) : name === path))
    .filter(listsReaders);
}

/** Whether a shared path has a link, or a share that admits users. */
export function listsReaders({ x_object_sharing: share, x_object_public: link }: ShareRow): boolean {
  return link !== undefined || (share !== undefined && share !== HIDING['x-object-sharing']);
}

/** Keeps a restore at or below the path from returning revoked access, which no listing shows. */
export async function revokeEnded(container: Container, path: string, revocation: object): Promise<void> {
  expectStatus(container.path(path), await post(container, 'revoke-ended', { path, ...revocation }), 202);
}

function post({ session, account, name }: Container, shares: string, fields: object) {
  const [headers, body] = [{ 'content-type': 'application/json' }, utf8(JSON.stringify(fields))];
  return session.send({ method: 'POST', resource: [account, name], query: { shares }, headers, body });
}
