/** Describes a shortage of space, in the store or in one storage class. */
import type { PoolQuotaView } from '../../cluster.ts';
import { isStoreScarce } from '../health.ts';

/** Below this fraction of free space, the object gateway may already refuse uploads. */
const CRITICAL_SPACE_FRACTION = 0.05;

export interface Scarcity {
  readonly severity: 'warning' | 'critical';
  readonly message: string;
  readonly hint?: string;
}

/** Returns null if enough is free. */
export function describeScarcity(
  subject: string,
  space: { usedBytes: number; availableBytes: number },
): Scarcity | null {
  if (!isStoreScarce(space)) return null;
  const fraction = space.availableBytes / (space.usedBytes + space.availableBytes);
  return {
    severity: fraction < CRITICAL_SPACE_FRACTION ? 'critical' : 'warning',
    message:
      `${subject} is nearly full: ${Math.floor(100 * fraction) || 'less than 1'}% is free. ` +
      'When it is full, writes of new data fail.',
  };
}

/**
 * Describes the fullest quota that is running out, if any. Holes can grow by their own size with the first writes after
 * a snapshot, so they bring the warning forward. `owner` follows the name of the pool.
 */
export function describeQuotas(quotas: readonly PoolQuotaView[], owner = ''): Required<Scarcity> | null {
  const [fullest] = quotas
    .filter(
      ({ limit, used, holeBytes }) =>
        holeBytes > limit - used || isStoreScarce({ usedBytes: used, availableBytes: limit - used }),
    )
    .sort((a, b) => b.used / b.limit - a.used / a.limit);
  if (fullest === undefined) return null;
  const { pool, setting, limit, used, holeBytes } = fullest;
  const percent = (amount: number) => `${Math.floor((100 * amount) / limit)}%`;
  const holes = holeBytes >= limit / 100 ? `, ${percent(holeBytes)} for holes, which grow after each snapshot` : '';
  return {
    severity: limit - used < CRITICAL_SPACE_FRACTION * limit ? 'critical' : 'warning',
    message:
      `Ceph's pool '${pool}'${owner} has used ${percent(used)} of its quota ${setting}${holes}. ` +
      'At the quota, writes of new data fail.',
    hint: `Remove snapshots, or raise the quota: \`ceph osd pool set-quota ${pool} ${setting} ${2 * limit}\`.`,
  };
}
