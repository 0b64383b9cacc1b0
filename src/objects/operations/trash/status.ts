/** The retention of a bucket, the list of its deleted objects, and what the trash takes of a quota. */
import { forEachBounded } from '../../../base/index.ts';
import { readConfiguration } from '../../buckets/configuration-cache.ts';
import { chargedVersions, containerQuota, usageOf } from '../../core/quotas.ts';
import type { AccountRecord, ContainerRecord, Quota } from '../../core/records.ts';
import { decodeLifecycle, noncurrentExpiry } from '../../lifecycle/rules.ts';
import { containersIn } from '../../packed-list.ts';
import { decodeRetention } from '../../trash/retention.ts';
import type { ContainerContext } from '../containers.ts';
import { enforce, type RequestContext } from '../context.ts';
import { unlessRefused } from '../types.ts';
import { openSelection, type TrashSelection, trashBucketOf } from './selection.ts';

const BUCKETS_PER_PAGE = 100;
const PARALLEL_LOOKUPS = 8;

const retentionOf = ({ core, resource, found }: ContainerContext) =>
  readConfiguration(core, resource, found.container, 'lifecycleTrash', decodeRetention);

export const lifecycleRulesOf = async ({ core, resource, found }: ContainerContext) =>
  (await readConfiguration(core, resource, found.container, 'lifecycle', decodeLifecycle)) ?? [];

function usageView(record: AccountRecord | ContainerRecord | null, quota: Quota = {}) {
  const { bytes: usedBytes, objects: usedObjects } = usageOf(record);
  const [trashBytes, trashVersions] = [record?.versionBytes ?? 0, record === null ? 0 : chargedVersions(record)];
  const [quotaBytes, quotaObjects] = [quota.bytes ?? null, quota.objects ?? null];
  const uploadBytes = (record?.postedBytes ?? 0) + (record?.partBytes ?? 0);
  return { usedBytes, usedObjects, trashBytes, trashVersions, uploadBytes, quotaBytes, quotaObjects };
}

export async function getTrash(context: ContainerContext) {
  enforce(context, 'administer', 'read-data');
  enforce(context, 'administer', 's3:GetLifecycleConfiguration');
  const record = trashBucketOf(context);
  const [retentionMs, rules] = await Promise.all([retentionOf(context), lifecycleRulesOf(context)]);
  return {
    retentionSeconds: retentionMs && retentionMs / 1000,
    versioning: record.versioning === 'enabled' ? 'on' : (record.versioning ?? 'off'),
    lifecycleRules: rules.filter(({ isEnabled, noncurrent }) => isEnabled && noncurrent).map(({ id }) => id),
    paused: record.deletionPauses !== undefined,
    ...usageView(record, containerQuota(record)),
    horizon: String(context.found.account?.lastVersion ?? 0),
  };
}

/** Null turns the trash off. A new or shorter retention over existing versions needs `isConfirmed`. */
export async function setTrash(context: ContainerContext, retentionMs: number | null, isConfirmed: boolean) {
  enforce(context, 'administer');
  enforce(context, 'administer', 's3:PutLifecycleConfiguration');
  const { versioning } = trashBucketOf(context);
  if (retentionMs !== null && versioning !== 'enabled') enforce(context, 'administer', 's3:PutBucketVersioning');
  const { account, container } = context.resource;
  unlessRefused(await context.core.index.changeRetention({ account, container, retentionMs, isConfirmed }));
}

export async function listTrash(context: ContainerContext, selection: TrashSelection, isShallow: boolean) {
  enforce(context, 'administer', 'read-data');
  const { range, horizon } = openSelection(context, selection);
  const [retentionMs, rules] = await Promise.all([retentionOf(context), lifecycleRulesOf(context)]);
  const { deletionId: id } = selection;
  const deletions = id !== undefined ? { id } : 'all';
  const { rows, next } = await context.core.index.restorableVersions({ ...range, isShallow, deletions });
  const objects = rows
    .filter((row) => 'name' in row)
    .map((row) => {
      const expiresAtMs = Math.min(
        row.replacedAtMs + (retentionMs ?? Number.POSITIVE_INFINITY),
        noncurrentExpiry(rules, row, row.replacedAtMs, 0)?.atMs ?? Number.POSITIVE_INFINITY,
      );
      return {
        name: row.name,
        bytes: row.size,
        contentType: row.contentType,
        versionId: String(row.version),
        modifiedAt: new Date(row.modifiedAtMs).toISOString(),
        deletedAt: new Date(row.replacedAtMs).toISOString(),
        // Null for an infinite time.
        expiresAt: new Date(expiresAtMs).toJSON() as string | null,
        ...(row.deletion && { deletionId: row.deletion.id, deletedFolder: row.deletion.folder }),
      };
    });
  return { objects, folders: rows.flatMap((row) => ('subdir' in row ? row.subdir : [])), next, horizon };
}

/** Returns what counts towards the account's quota, with a page of the buckets whose names follow `marker`. */
export async function getUsage(context: RequestContext, marker: string) {
  enforce(context, 'administer', 'read-data');
  const { core, resource, found } = context;
  const { account } = resource;
  const query = { limit: BUCKETS_PER_PAGE, marker, prefix: '', delimiter: '', endMarker: '', reverse: false };
  const rows = containersIn(await core.index.containers({ account, query }));
  const names = rows.flatMap((row) => ('name' in row ? row.name : []));
  const records = new Map<string, ContainerRecord | null>();
  await forEachBounded(names, PARALLEL_LOOKUPS, async (container) => {
    records.set(container, (await core.index.look({ account, container, name: null })).container);
  });
  const buckets = names.flatMap((name) => {
    const record = records.get(name);
    return record ? { name, ...usageView(record, containerQuota(record)) } : [];
  });
  const next = names.length === BUCKETS_PER_PAGE ? names.at(-1)! : null;
  return { ...usageView(found.account, found.account?.quota), buckets, next };
}
