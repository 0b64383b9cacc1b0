/**
 * All operations of the model scenario. A new feature adds a file with its operations here, its state to `Model`, and
 * its comparison to `checks.ts`.
 */
import type { Operation } from '../run.ts';
import { DISASTERS } from './disasters.ts';
import { HASHMAP_OPERATIONS } from './hashmaps.ts';
import { INDEX_REPAIRS } from './index-repair.ts';
import { LOG_DAMAGE } from './log-damage.ts';
import { MAINTENANCE } from './maintenance.ts';
import { MULTIPART_OPERATIONS } from './multipart.ts';
import { OBJECT_RACES } from './object-races.ts';
import { OBJECT_OPERATIONS } from './objects.ts';
import { STORE_FAULTS } from './store-faults.ts';
import { USER_OPERATIONS } from './users.ts';
import { VERSION_OPERATIONS } from './versions.ts';
import { VOLUME_OPERATIONS } from './volumes.ts';

export const OPERATIONS: readonly Operation[] = [
  ...VOLUME_OPERATIONS,
  ...OBJECT_OPERATIONS,
  ...OBJECT_RACES,
  ...VERSION_OPERATIONS,
  ...MULTIPART_OPERATIONS,
  ...HASHMAP_OPERATIONS,
  ...USER_OPERATIONS,
  ...MAINTENANCE,
  ...STORE_FAULTS,
  ...LOG_DAMAGE,
  ...INDEX_REPAIRS,
  ...DISASTERS,
];
