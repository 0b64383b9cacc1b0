/** The handlers that list an account's buckets and objects. A page costs the same in a bucket of any size. */
import type { ObjectEntryView } from '../../api/buckets.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { ACCOUNT_LABEL, ArchipelagoError, withTimeout } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import {
  containersIn,
  type IndexCaller,
  type ListedObject,
  type ListQuery,
  listInParts,
  type ObjectKey,
  objectsIn,
  type Subdirectory,
} from '../../objects/control-process.ts';
import { publicFlags } from './public-buckets.ts';

/** Allows for a failover of the object index. */
const INDEX_TIMEOUT_MS = 10_000;
const LOOKUPS_IN_FLIGHT = 16;

export function bucketHandlers(cluster: ClusterAccess, files: IndexCaller) {
  const { registry, clock } = cluster;
  const flagsOf = publicFlags(files, cluster, INDEX_TIMEOUT_MS);

  /** Returns null if the cluster has no object index: a request would create it. */
  async function readIndex<Result>(subject: string, read: () => Promise<Result>): Promise<Result | null> {
    await cluster.barrier();
    if (registry.table() === null) return null;
    const reading = read();
    await withTimeout(reading, INDEX_TIMEOUT_MS, clock).catch((error: unknown) => {
      if (!(error instanceof ArchipelagoError) || error.code !== 'timeout') throw error;
      throw new ArchipelagoError('unavailable', `cannot list ${subject}: the object index does not respond`, {
        hint: 'try again, or look for the cause with `archipelago health`',
      });
    });
    return reading;
  }

  /** Listings have neither links nor ACLs, so each object needs a lookup. */
  async function markPublic(bucket: Omit<ObjectKey, 'name'>, entries: readonly ObjectEntryView[]): Promise<void> {
    const objects = entries.filter((entry) => entry.kind === 'object');
    const mark = async (entry: (typeof objects)[number]) => {
      const { object, sharing } = await files('lookShared', { ...bucket, name: entry.name, reader: null });
      if (object?.attributes?.isPublic || sharing?.link || sharing?.folderLinks?.length) entry.public = true;
    };
    while (objects.length > 0) await Promise.all(objects.splice(0, LOOKUPS_IN_FLIGHT).map(mark));
  }

  const isRegistered = (account: string) =>
    registry.hasUsers(account) || registry.indexes.byLabel(ACCOUNT_LABEL).count(account) > 0;

  return {
    async listBuckets({ account, query }) {
      const found = await readIndex(`the buckets of '${account}'`, async () => {
        if (!(await files('look', { account, container: null, name: null })).account?.containers) return null;
        return containersIn(
          await listInParts(withLookahead(query), (query) => files('containers', { account, query })),
        );
      });
      if (found === null && !isRegistered(account))
        throw new ArchipelagoError('not-found', `there is no account '${account}'`, {
          hint: 'list them with `archipelago account ls`',
        });
      const { rows, next } = pageOf(found ?? [], query.limit);
      const buckets = rows.filter((row) => 'name' in row).map(({ name, objects, bytes }) => ({ name, objects, bytes }));
      const flags = await flagsOf(buckets.map(({ name }) => ({ account, name })));
      return { buckets: buckets.map((bucket, place) => ({ ...bucket, public: flags[place] ?? null })), next };
    },
    async listObjects({ account, query }) {
      const key = { account, container: query.bucket };
      const found = await readIndex(`bucket '${query.bucket}'`, async () => {
        if ((await files('look', { ...key, name: null })).container === null) return null;
        const listed = withLookahead(query, query.delimiter);
        return objectsIn(await listInParts(listed, (query) => files('objects', { ...key, query })));
      });
      if (found === null)
        throw new ArchipelagoError('not-found', `account '${account}' has no bucket '${query.bucket}'`, {
          hint: "check the name in the list of the account's buckets",
        });
      const { rows, next } = pageOf(found, query.limit);
      const entries = rows.filter((row) => !hasExpired(row, clock.wallMs())).map(entryOf);
      await readIndex(`bucket '${query.bucket}'`, () => markPublic(key, entries));
      return { entries, next };
    },
  } satisfies Partial<AdminHandlers>;
}

/** One more row shows whether another page follows. */
function withLookahead({ prefix, after, limit }: Input<'listBuckets'>['query'], delimiter = ''): ListQuery {
  return { prefix, delimiter, marker: after, endMarker: '', limit: limit + 1, reverse: false };
}

function pageOf<Row extends { name: string } | Subdirectory>(found: readonly Row[], limit: number) {
  return { rows: found.slice(0, limit), next: found.length > limit ? nameOf(found[limit - 1]!) : null };
}

const nameOf = (row: { name: string } | Subdirectory) => ('subdir' in row ? row.subdir : row.name);

function hasExpired(row: ListedObject | Subdirectory, wallMs: number): boolean {
  return 'name' in row && row.deleteAt !== undefined && row.deleteAt * 1000 <= wallMs;
}

function entryOf(row: ListedObject | Subdirectory): ObjectEntryView {
  if ('subdir' in row) return { kind: 'prefix', name: row.subdir };
  const { name, bytes, isDynamic, contentType, modifiedAtMs } = row;
  const modifiedAt = new Date(modifiedAtMs).toISOString();
  return { kind: 'object', name, bytes: isDynamic ? null : bytes, contentType, modifiedAt };
}
