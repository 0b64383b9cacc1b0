/** The settings of Ceph's pools, and which pools can hold a store. */
import { ArchipelagoError, type Log } from '../../base/index.ts';
import type { RadosClient } from './client.ts';
import { monitorCommand } from './monitors.ts';

const ERASURE_CODED = 3;

/** An entry of `ceph osd pool ls detail`. */
export interface PoolDetail {
  readonly pool_id: number;
  readonly pool_name: string;
  readonly type: number;
  readonly size: number;
  readonly flags_names: string;
  /** The cache tier that receives the pool's writes, or -1. */
  readonly write_tier: number;
  readonly quota_max_bytes: number;
  readonly quota_max_objects: number;
}

export function poolDetails(client: RadosClient): Promise<readonly PoolDetail[]> {
  return monitorCommand(client, { prefix: 'osd pool ls', detail: 'detail' });
}

export function hasFlag(pool: PoolDetail, flag: string): boolean {
  return pool.flags_names.split(',').includes(flag);
}

export function isErasureCoded(pool: PoolDetail): boolean {
  return pool.type === ERASURE_CODED;
}

/** Such a pool accepts new objects, and fails small writes, appends and discards with ENOTSUP. */
export function lacksOverwrites(pool: PoolDetail): boolean {
  return isErasureCoded(pool) && !hasFlag(pool, 'ec_overwrites') && pool.write_tier < 0;
}

/** Throws `conflict`. It reads the settings and tries no write, so neither a full pool nor a slow OSD affects it. */
export async function requireOverwrites(client: RadosClient, names: readonly string[], log: Log): Promise<void> {
  let details: readonly PoolDetail[];
  try {
    details = await poolDetails(client);
  } catch (error) {
    log.warn({ error: String(error) }, "cannot check the settings of Ceph's pools: starting without the check");
    return;
  }
  const pool = details.find((each) => names.includes(each.pool_name) && lacksOverwrites(each))?.pool_name;
  if (pool !== undefined) throw overwritesMissing(pool);
}

export function overwritesMissing(pool: string): ArchipelagoError {
  return new ArchipelagoError(
    'conflict',
    `Ceph's pool '${pool}' is erasure-coded and lacks allow_ec_overwrites, so small writes would fail`,
    {
      hint: `run \`ceph osd pool set ${pool} allow_ec_overwrites true\``,
    },
  );
}
