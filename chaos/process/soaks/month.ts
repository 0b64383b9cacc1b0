import { FULL_MINUTES } from '../month/plan.ts';
import { runMonth } from '../month/run.ts';
import type { Soak } from '../soak.ts';

export const soak: Soak = {
  name: 'month',
  summary: '30 compressed days of a cloud on Ceph: an upgrade, a fault each day, and the restore of the lost site',
  minutes: FULL_MINUTES,
  run: runMonth,
};
