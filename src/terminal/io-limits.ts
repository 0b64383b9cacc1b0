/** Formatting of a volume's I/O limits. */
import { formatSize } from './sizes.ts';

/** Returns, for example, "500 IOPS, 20M/s, burst 10s". */
export function formatLimits(limits: { iops: number; bandwidth: number; burstSeconds: number }): string {
  const { iops, bandwidth, burstSeconds } = limits;
  return [iops && `${iops} IOPS`, bandwidth && `${formatSize(bandwidth)}/s`, burstSeconds && `burst ${burstSeconds}s`]
    .filter(Boolean)
    .join(', ');
}
