/** Operations on accounts and containers. In a change of metadata, an empty value removes the entry. */

import { withoutSecrets } from '../auth/acl.ts';
import { allows, type Resource } from '../auth/authorize.ts';
import { LISTED_AT_ONCE, type ListedContainer } from '../calls.ts';
import { type ListQuery, listRows, type Subdirectory } from '../core/listing.ts';
import type { AccountRecord, Headers } from '../core/records.ts';
import { containersIn, objectsIn } from '../packed-list.ts';
import { confinedBucket } from '../policy/restrictions.ts';
import { GROUP_HEADER } from '../sharing/grants.ts';
import { fenceOfHeaders } from './access-fence.ts';
import { enforceAccessChange, visibleHeaders, withCannedAcl } from './container-access.ts';
import {
  baseVerdictOf,
  enforce,
  enforceListing,
  isOwner,
  isVirtual,
  type ObjectCore,
  type RequestContext,
} from './context.ts';
import { checkGroups } from './grantees.ts';
import { type ChargedRequest, readPages } from './pacing.ts';
import { ObjectError, unlessRefused } from './types.ts';

export const MAX_CONTAINER_BYTES = 256;
const EMPTY_ACCOUNT: AccountRecord = { containers: 0, objects: 0, bytes: 0, headers: {}, createdAtMs: 0 };

export type ContainerContext = RequestContext<Resource & { readonly container: string }>;

/**
 * Returns the account's record and a function that lists its containers. Both include the virtual ones. For a confined
 * key, the account consists of that key's bucket.
 */
export async function getAccount(context: RequestContext) {
  enforce(context, 'administer', 's3:ListAllMyBuckets');
  const whole = await describeAccount(context);
  if (isOwner(context)) return whole;
  const bucket = confinedBucket(context.principal.identity);
  if (bucket === null) {
    const visible = Object.entries(withoutSecrets(whole.headers)).filter(([name]) => !name.startsWith(GROUP_HEADER));
    return { ...whole, headers: Object.fromEntries(visible) };
  }
  const rows = await listOnly(bucket, whole.list);
  const { objects = 0, bytes = 0 } = rows[0] ?? {};
  const list = async (query: ListQuery) => listRows(rows, query);
  return {
    containers: rows.length,
    objects,
    bytes,
    headers: {},
    createdAtMs: whole.createdAtMs,
    quota: undefined,
    list,
  };
}

/** Returns the row of one container, if the listing has it. */
export async function listOnly(name: string, list: (query: ListQuery) => Promise<(ListedContainer | Subdirectory)[]>) {
  const rows = await list({ prefix: name, limit: 1, delimiter: '', marker: '', endMarker: '', reverse: false });
  return rows.filter((row): row is ListedContainer => 'name' in row && row.name === name);
}

async function describeAccount(context: RequestContext) {
  const { core, principal, resource, found } = context;
  const { account } = resource;
  // Empty virtual containers are hidden, because a client could not delete them.
  const virtual = (await core.virtual.containers(account, principal.identity!)).filter(({ objects }) => objects > 0);
  const { containers, objects, bytes, versionBytes = 0, headers, createdAtMs, quota } = found.account ?? EMPTY_ACCOUNT;
  return {
    containers: containers + virtual.length,
    objects: virtual.reduce((total, each) => total + each.objects, objects),
    bytes: virtual.reduce((total, each) => total + each.bytes, bytes + versionBytes),
    headers,
    createdAtMs,
    quota,
    async list(query: ListQuery): Promise<(ListedContainer | Subdirectory)[]> {
      const stored = await inPages(context, query, (page) =>
        core.index.containers({ account, query: page }).then(containersIn),
      );
      const more = listRows(virtual, query).filter((row) => !stored.some((each) => nameOf(each) === nameOf(row)));
      if (more.length === 0) return stored;
      const sign = query.reverse ? -1 : 1;
      return [...stored, ...more]
        .sort((a, b) => sign * Buffer.compare(Buffer.from(nameOf(a)), Buffer.from(nameOf(b))))
        .slice(0, query.limit);
    },
  };
}

/** Nothing changes unless the account's headers have the `expected` values. */
export async function updateAccount(context: RequestContext, headers: Headers, expected?: Headers): Promise<void> {
  enforce(context, 'administer');
  await checkGroups(context, headers);
  const fence = await fenceOfHeaders(context, headers);
  const change = { headers, revokes: true, ...fence, ...(expected && { expected }) } as const;
  unlessRefused(await context.core.index.changeAccount({ account: context.resource.account, ...change }));
}

/** Returns the container's counts and a function that lists its objects. A virtual container has no `record`. */
export async function getContainer(context: ContainerContext) {
  const whole = { ...context, resource: { ...context.resource, name: null } };
  enforce(whole, 'read');
  const { core, principal, resource, found } = context;
  const { account, container } = resource;
  const rows = isVirtual(core, resource) ? await core.virtual.objects(account, container, principal.identity!) : null;
  if (rows !== null) {
    const bytes = rows.reduce((total, each) => total + each.bytes, 0);
    return { objects: rows.length, bytes, record: null, list: async (query: ListQuery) => listRows(rows, query) };
  }
  if (found.container === null) throw new ObjectError('no-container');
  const { objects, bytes, versionBytes = 0, headers, ...times } = found.container;
  const list = async (query: ListQuery) => {
    enforceListing(context, 'read', query, 's3:ListBucket');
    return inPages(context, query, (page) => core.index.objects({ account, container, query: page }).then(objectsIn));
  };
  // A policy or a canned ACL opens the listing, perhaps only for a prefix, and nothing else about the container.
  if (!allows(baseVerdictOf(whole, 'read'))) return { objects: 0, bytes: 0, record: { ...times, headers: {} }, list };
  const visible = visibleHeaders(whole, headers);
  return { objects, bytes: bytes + versionBytes, record: { ...times, headers: visible }, list };
}

/** For decisions before authorization, such as parsing a path and CORS. The record must not reach the client. */
export async function peekContainer(core: ObjectCore, account: string, container: string) {
  return core.virtual.has(container) ? null : (await core.index.look({ account, container, name: null })).container;
}

export function checkContainerName(container: string): void {
  if (Buffer.byteLength(container) > MAX_CONTAINER_BYTES) throw new ObjectError('container-name');
}

export async function putContainer(
  context: ContainerContext,
  requested: Headers,
  mayCreate: boolean,
  isVersioning?: boolean,
) {
  enforce(context, 'administer', Object.keys(requested).length === 0 ? 's3:CreateBucket' : undefined);
  const { account, container } = context.resource;
  checkContainerName(container);
  enforceAccessChange(context, requested);
  const headers = withCannedAcl(context, requested);
  if (isVersioning !== undefined) enforce(context, 'administer', 's3:PutBucketVersioning');
  const versioning = isVersioning !== undefined && { isVersioning };
  const fence = await fenceOfHeaders(context, headers);
  return unlessRefused(
    await context.core.index.changeContainer({ account, container, headers, mayCreate, ...versioning, ...fence }),
  );
}

export async function deleteContainer(context: ContainerContext): Promise<void> {
  enforce(context, 'administer', 's3:DeleteBucket');
  const { account, container } = context.resource;
  unlessRefused(await context.core.index.removeContainer({ account, container }));
}

const nameOf = (row: { readonly name: string } | Subdirectory) => ('subdir' in row ? row.subdir : row.name);

export async function inPages<Row extends { readonly name: string } | Subdirectory>(
  request: ChargedRequest,
  query: ListQuery,
  list: (page: ListQuery) => Promise<Row[]>,
  pageRows = LISTED_AT_ONCE,
): Promise<Row[]> {
  const all: Row[] = [];
  if (query.limit === 0) return all;
  await readPages(request, async () => {
    const limit = Math.min(pageRows, query.limit - all.length);
    const page = await list({ ...query, limit, marker: all.length === 0 ? query.marker : nameOf(all.at(-1)!) });
    all.push(...page);
    return page.length >= limit && all.length < query.limit;
  });
  return all;
}
