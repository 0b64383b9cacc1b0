/**
 * Free space of the maps pool and the pool of a class, from Ceph's monitors. Statistics reach them through the
 * manager, some seconds late. The `full` flag needs no manager.
 *
 * A quota applies to the logical size of objects, holes included. Only `osd pool get-quota` reports that size; `df`
 * reports what is stored.
 */
import { ArchipelagoError } from '../../base/index.ts';
import type { LogSpace, PoolQuota, StoreStatus } from '../store.ts';
import { headroomBytes, headroomObjects, type SpaceMeasurement } from '../upload-gate.ts';
import type { RadosClient } from './client.ts';
import { monitorCommand } from './monitors.ts';
import { hasFlag, isErasureCoded, type PoolDetail, poolDetails } from './pools.ts';

/**
 * OSDs report to the manager every 5 seconds by default, and the manager to the monitors every 2. This leaves a margin.
 */
export const STATISTICS_LAG_MS = 20_000;

export interface PoolSpace extends SpaceMeasurement {
  /** Null without a manager, unless the pool is full or missing. */
  readonly availableBytes: number | null;
  /** The quotas of a full pool, or of one without statistics, are left out. */
  readonly quotas: PoolQuota[];
  readonly pool?: NonNullable<StoreStatus['pool']>;
}

interface Usage {
  readonly stats: { readonly total_bytes: number };
  readonly pools: readonly {
    readonly name: string;
    readonly stats: { readonly stored: number; readonly objects: number; readonly max_avail: number };
  }[];
}

/** Returns the space of the blocks pool, unless the maps pool has run out. */
export async function poolSpace(client: RadosClient, mapsPool: string, blocksPool: string): Promise<PoolSpace> {
  const details = await poolDetails(client);
  const usage = await monitorCommand<Usage>(client, { prefix: 'df' });
  const blocks = await spaceOf(client, blocksPool, details, usage);
  const name = findPool(client, blocksPool, details)?.pool_name ?? blocksPool;
  const pool = { name, usedBytes: blocks.usedBytes, isLost: blocks.loss !== undefined };
  if (mapsPool === blocksPool) return { ...blocks, pool };
  const maps = await spaceOf(client, mapsPool, details, usage);
  return {
    usedBytes: blocks.usedBytes + maps.usedBytes,
    availableBytes: maps.availableBytes === 0 ? 0 : blocks.availableBytes,
    spareBytes: maps.spareBytes < 0 ? maps.spareBytes : blocks.spareBytes,
    quotas: [...blocks.quotas, ...maps.quotas],
    pool,
    ...(blocks.loss && { loss: blocks.loss }),
  };
}

/** Slots leave the same headroom as uploads, so that journals and pages still fit. */
export async function logSpace(client: RadosClient, mapsPool: string, blocksPool: string): Promise<LogSpace> {
  const details = await poolDetails(client);
  const usage = await monitorCommand<Usage>(client, { prefix: 'df' });
  const maps = await spaceOf(client, mapsPool, details, usage);
  const blocks = mapsPool === blocksPool ? maps : await spaceOf(client, blocksPool, details, usage);
  const objects = maps.quotas.find(({ setting }) => setting === 'max_objects');
  const left = (setting: PoolQuota['setting']) => {
    const quota = blocks.quotas.find((each) => each.setting === setting);
    return quota ? quota.limit - quota.used : Number.POSITIVE_INFINITY;
  };
  const detail = findPool(client, blocksPool, details);
  return {
    slotBytes: maps.availableBytes === null ? 0 : Math.max(0, maps.spareBytes),
    slots: objects ? objects.limit - objects.used - headroomObjects(objects.limit) : Number.POSITIVE_INFINITY,
    blockBytes: blocks.availableBytes ?? 0,
    ...(blocks.quotas.length > 0 && { blockQuota: { bytes: left('max_bytes'), objects: left('max_objects') } }),
    isErasureCoded: detail !== undefined && isErasureCoded(detail),
  };
}

/** A process keeps using an open pool after a rename. */
function findPool(client: RadosClient, name: string, details: readonly PoolDetail[]): PoolDetail | undefined {
  return (
    details.find(({ pool_name }) => pool_name === name) ??
    details.find(({ pool_id }) => pool_id === client.idOpenedAs(name))
  );
}

function poolMissing(pool: string): ArchipelagoError {
  return new ArchipelagoError('io-error', `Ceph's pool '${pool}' does not exist`, {
    reason: 'pool-lost',
    hint: '`archipelago cluster health` names its class and the remedy',
  });
}

async function spaceOf(
  client: RadosClient,
  configuredName: string,
  details: readonly PoolDetail[],
  usage: Usage,
): Promise<PoolSpace> {
  const detail = findPool(client, configuredName, details);
  if (detail === undefined)
    return { usedBytes: 0, availableBytes: 0, spareBytes: -1, quotas: [], loss: poolMissing(configuredName) };
  const pool = detail.pool_name;
  const stats = usage.stats.total_bytes > 0 ? usage.pools.find(({ name }) => name === pool)?.stats : undefined;
  const isFull = hasFlag(detail, 'full');
  const full = { usedBytes: stats?.stored ?? 0, availableBytes: 0, spareBytes: -1, quotas: [] };
  if (stats === undefined)
    return isFull ? full : { usedBytes: 0, availableBytes: null, spareBytes: Number.POSITIVE_INFINITY, quotas: [] };
  const { quota_max_bytes: maxBytes, quota_max_objects: maxObjects } = detail;
  const freeObjects = maxObjects > 0 ? maxObjects - stats.objects : Number.POSITIVE_INFINITY;
  if (isFull || freeObjects <= 0) return full;
  let [usedBytes, availableBytes] = [stats.stored, stats.max_avail];
  const quotas: PoolQuota[] = [];
  if (maxObjects > 0)
    quotas.push({ pool, setting: 'max_objects', limit: maxObjects, used: stats.objects, holeBytes: 0 });
  if (maxBytes > 0) {
    const quota = await monitorCommand<{ readonly current_num_bytes?: number }>(client, {
      prefix: 'osd pool get-quota',
      pool,
    });
    usedBytes = quota.current_num_bytes ?? usedBytes;
    availableBytes = Math.max(0, Math.min(availableBytes, maxBytes - usedBytes));
    const holeBytes = Math.max(0, usedBytes - stats.stored);
    quotas.push({ pool, setting: 'max_bytes', limit: maxBytes, used: usedBytes, holeBytes });
  }
  const isShort = availableBytes === 0 || freeObjects < headroomObjects(maxObjects);
  return {
    usedBytes,
    availableBytes,
    quotas,
    spareBytes: isShort ? -1 : availableBytes - headroomBytes(usedBytes + availableBytes),
  };
}
