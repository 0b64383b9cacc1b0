/** The size of a month. A shortened one has fewer days and disks, and a retention that it still reaches. */
import { countFor } from '../soak.ts';

export const FULL_MINUTES = 30;
/** One for each kind of fault, and one with the aftermath of the clock jump. */
const MIN_DAYS = 7;

export interface Plan {
  readonly days: number;
  readonly disks: number;
  /** The disks that are created each day. As many are removed, and twice as many migrate. */
  readonly turnover: number;
  /** The days for which such a disk exists. The other disks exist all month. */
  readonly lifetimeDays: number;
  readonly keptSnapshots: number;
  readonly keptBackups: number;
}

export function planFor(minutes: number): Plan {
  const scale = (full: number, least: number) =>
    Math.max(least, Math.round(full * Math.min(1, minutes / FULL_MINUTES)));
  return {
    days: Math.max(MIN_DAYS, countFor(minutes, 1)),
    disks: scale(200, 16),
    turnover: scale(6, 2),
    lifetimeDays: scale(7, 2),
    keptSnapshots: scale(5, 2),
    keptBackups: scale(6, 2),
  };
}
