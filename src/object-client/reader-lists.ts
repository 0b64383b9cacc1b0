/** Asks the gateway who can read. A node of version 0.7.0 cannot say, and each function then returns null. */
import type { OpenPathPage, ReaderList } from '../base/portable.ts';
import type { Session } from './protocol.ts';
import { expectStatus, jsonOf, unexpectedResponse } from './responses.ts';
import type { Path } from './share-requests.ts';

/** With these, a node that ignores `readers` returns a short JSON listing. */
const AS_LISTING = { format: 'json', limit: '1' };

export type OpenPaths = Required<Omit<OpenPathPage, 'next'>>;

/** A name that is empty or ends with a slash is a folder. */
export async function fetchReaders(session: Session, path: Path): Promise<ReaderList | null> {
  const list = await request<ReaderList>(session, path, { readers: path.name });
  if (list !== null && !(Array.isArray(list.readers) && Array.isArray(list.denied))) throw unexpectedResponse(path);
  return list;
}

/** Lists the places whose own settings add readers. Only `all` scans the account's objects for ACLs. */
export function fetchOpenPaths(session: Session, scope: 'all' | 'shares' | 'groups', account = session.account) {
  return requestPages(session, { account, container: '', name: '' }, { readers: scope === 'all' ? '' : scope });
}

/** Lists the shares and links of a bucket whose paths begin with the name. */
export function fetchOpenPathsBelow(session: Session, prefix: Path): Promise<OpenPaths | null> {
  return requestPages(session, prefix, { readers: prefix.name, below: '' });
}

async function requestPages(session: Session, path: Path, query: Record<string, string>): Promise<OpenPaths | null> {
  const pages: OpenPathPage[] = [];
  for (let marker: string | null = ''; marker !== null; marker = pages.at(-1)!.next) {
    const page: OpenPathPage | null = await request(session, path, { ...query, ...(marker && { marker }) });
    if (page === null) return null;
    const hasNext = page.next === null || (typeof page.next === 'string' && page.next !== marker);
    if (!Array.isArray(page.paths) || !Array.isArray(page.unlisted) || !hasNext) throw unexpectedResponse(path);
    pages.push(page);
  }
  return {
    paths: pages.flatMap(({ paths }) => paths),
    groups: pages.flatMap(({ groups = [] }) => groups),
    hasAdminShares: pages[0]!.hasAdminShares === true,
    unlisted: [...new Set(pages.flatMap(({ unlisted }) => unlisted))],
  };
}

async function request<Body>(session: Session, path: Path, query: Record<string, string>): Promise<Body | null> {
  const resource = [path.account, path.container].filter(Boolean);
  const response = await session.send({ method: 'GET', resource, query: { ...query, ...AS_LISTING } });
  // Only a listing fails for a missing bucket.
  if (response.status === 404) return null;
  const body = jsonOf(path, expectStatus(path, response, 200));
  return Array.isArray(body) ? null : (body as Body | null);
}
