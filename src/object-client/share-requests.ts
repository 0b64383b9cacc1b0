/** The requests that list and change shares, and the syntax of their headers. */
import { ArchipelagoError, forEachBounded } from '../base/portable.ts';
import { parseGrantees, retryUnmet } from './groups.ts';
import { formatLocation, type ObjectLocation } from './location.ts';
import { ACCOUNT_PREFIX, listPages, type Response, type Session, toHeader } from './protocol.ts';
import { expectStatus, GatewayError, headerOf } from './responses.ts';
import { cliOnly, phrase } from './wording.ts';

const PARALLEL_LISTINGS = 16;
/** The entry that admits no user. It keeps the shares and links of the folders above from applying. */
export const NO_USER = '.none';

export interface Share {
  /** As `sync` and `share` take it. */
  readonly path: string;
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly publicUrl: string | null;
  /** The URL serves the names below the path. */
  readonly isFolderLink?: true;
  /** Absent for a permanent link. The time may have passed. */
  readonly publicExpiresAt?: string;
}

export interface ShareRow {
  name: string;
  bytes?: number;
  content_type?: string;
  x_object_sharing?: string;
  x_object_public?: string;
  x_object_public_kind?: string;
  x_object_public_expires?: string;
  x_object_allowed_to?: string;
}

export type Path = Omit<ObjectLocation, 'isFolder'>;

interface ShareUpdate {
  readonly path: Path;
  readonly headers: Readonly<Record<string, string>>;
  /** The share from which the headers were derived. */
  readonly expected?: Share;
}

/** A name sorts before all others that it is a prefix of, so the first row decides. */
export async function getShare(session: Session, path: Path): Promise<Share> {
  const query = { shared: '', prefix: path.name, limit: '1' };
  const page = await listPages<ShareRow>(session, path, [path.account, path.container], query).next();
  const row: ShareRow | undefined = page.value?.rows[0];
  return shareOf(path, row?.name === path.name ? row : { name: path.name });
}

/** Calls `plan` again if another client has changed the expected share. No headers mean no change. */
export const updateShare = (session: Session, plan: () => Promise<ShareUpdate>): Promise<void> =>
  retryUnmet(async () => postShare(session, await plan()));

export async function postShare(session: Session, { path, headers, expected }: ShareUpdate): Promise<void> {
  if (Object.keys(headers).length === 0) return;
  const condition = expected && { 'x-if-sharing': formatEntries(expected.read, expected.write) };
  const resource = [path.account, path.container, path.name];
  const request = { resource, query: { update: '' }, headers: { ...headers, ...condition } };
  const response = await session.send({ method: 'POST', ...request });
  refuseRemainingAccess(path, response);
  expectStatus(path, response, 202);
}

/** Each line of the body after the first names a reader. */
export function refuseRemainingAccess(path: Path, response: Response): void {
  if (headerOf(response, 'x-error-code') !== 'access-remains') return;
  const text = new TextDecoder().decode(response.body ?? undefined);
  throw remainingAccessError(path, text.trim().split('\n').slice(1));
}

export function remainingAccessError(path: Path, readers: readonly string[]): GatewayError {
  return new GatewayError('conflict', phrase`the change was made, but access to ${path} continues:`, {
    details: readers.map((reader) => [reader]),
    hint: ['end that access where it is given', cliOnly('--read .none hides a path from the folders above')],
    gatewayCode: 'access-remains',
  });
}

export const sharingHeader = (read: readonly string[], write: readonly string[]) => ({
  'x-object-sharing': formatEntries(read, write),
});

/** The value is never empty, because a proxy may drop an empty header. */
function formatEntries(read: readonly string[], write: readonly string[]): string {
  const lists = Object.entries({ read, write }).filter(([, list]) => list.length > 0);
  return toHeader(lists.map(([right, list]) => `${right}=${list.join(',')}`).join(';') || 'read=');
}

/** Returns the accounts that share something with the user. */
export async function listSharers(session: Session): Promise<string[]> {
  return (await listRows(session, [])).map(({ name }) => name.replace(ACCOUNT_PREFIX, ''));
}

/** Returns the shared paths of the accounts, as far as the user may see them. */
export async function listShareRows(session: Session, accounts: Iterable<string>) {
  const containers = await listEach(
    session,
    Array.from(accounts, (account) => [account]),
  );
  const paths = await listEach(
    session,
    containers.map(({ resource }) => resource),
  );
  return paths.map(({ resource: [account = '', container = ''], row }) => ({
    path: { account, container, name: row.name },
    row,
  }));
}

/** Lists several accounts or containers concurrently, and returns their rows in order. */
async function listEach(session: Session, parents: readonly (readonly string[])[]) {
  const listings: ShareRow[][] = [];
  await forEachBounded(parents.entries(), PARALLEL_LISTINGS, async ([index, parent]) => {
    listings[index] = await listRows(session, parent).catch(ignoreUnshared);
  });
  return parents.flatMap((parent, index) => listings[index]!.map((row) => ({ resource: [...parent, row.name], row })));
}

export function shareOf(
  path: Path,
  { x_object_sharing: sharing = '', x_object_public: publicUrl, ...row }: ShareRow,
): Share {
  const listOf = (right: string) =>
    parseGrantees(new RegExp(`(?:^|;)\\s*${right}\\s*=([^;]*)`).exec(sharing)?.[1] ?? '');
  return {
    path: formatLocation(path),
    read: listOf('read'),
    write: listOf('write'),
    publicUrl: publicUrl || null,
    ...(row.x_object_public_kind === 'folder' && { isFolderLink: true }),
    ...(row.x_object_public_expires && { publicExpiresAt: row.x_object_public_expires }),
  };
}

/** Lists the accounts, containers or paths that have shares. */
async function listRows(session: Session, resource: readonly string[]): Promise<ShareRow[]> {
  const query = resource.length > 0 ? { shared: '' } : {};
  const subject = { account: resource[0] ?? '', container: resource[1] ?? '', name: '' };
  const rows: ShareRow[] = [];
  for await (const page of listPages<ShareRow>(session, subject, resource, query)) rows.push(...page.rows);
  return rows;
}

/** A member may not read its own account, and a share may end between two listings. */
export function ignoreUnshared(error: unknown): [] {
  if (error instanceof ArchipelagoError && ['forbidden', 'not-found'].includes(error.code)) return [];
  throw error;
}
