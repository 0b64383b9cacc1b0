/** Everything that operators do. A new command joins a file of this directory, or adds one. */

import type { Activities } from './activity.ts';
import { agingActivities } from './aging.ts';
import { discardActivities } from './discards.ts';
import { lockActivities } from './locks.ts';
import { maintenanceActivities } from './maintenance.ts';
import { settingActivities } from './settings.ts';
import { snapshotActivities } from './snapshots.ts';
import { transferActivities } from './transfers.ts';

export const ACTIVITIES: Activities = {
  ...snapshotActivities,
  ...agingActivities,
  ...discardActivities,
  ...lockActivities,
  ...settingActivities,
  ...transferActivities,
  ...maintenanceActivities,
};
