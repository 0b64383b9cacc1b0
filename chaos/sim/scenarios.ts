/** All scenarios. */

import { CLASSES } from './classes/scenario.ts';
import { FILE, FILE_AGED } from './file/scenario.ts';
import { FLEET } from './fleet/scenario.ts';
import { MODEL_AGED } from './model/aged.ts';
import { MODEL_BACKUPS, MODEL_RETENTION } from './model/backups/scenario.ts';
import { MODEL_IDLE } from './model/idle.ts';
import { MODEL_KEYS } from './model/keys.ts';
import { MODEL_LIMITS } from './model/limits.ts';
import { MODEL_LOGGED } from './model/logged.ts';
import { MODEL_PROTECTION } from './model/protection.ts';
import { MODEL } from './model/scenario.ts';
import { MODEL_STALLS } from './model/stalls.ts';
import { MODEL_STANDBY } from './model/standby/scenario.ts';
import { MULTIPART } from './multipart/scenario.ts';
import { OWNERSHIP_AGED } from './ownership/aged.ts';
import { OWNERSHIP_CACHED } from './ownership/cached.ts';
import { OWNERSHIP_LOGGED } from './ownership/logged.ts';
import { LOST_MAJORITY } from './ownership/lost-majority.ts';
import { OWNERSHIP } from './ownership/scenario.ts';
import { PIECES } from './pieces/scenario.ts';
import { RAFT } from './raft/scenario.ts';
import type { Scenario } from './scenario.ts';
import { TABLE } from './table/scenario.ts';
import { VOLUME_AGED } from './volume/aged.ts';
import { VOLUME_LOGGED } from './volume/logged.ts';
import { VOLUME } from './volume/scenario.ts';
import { WRITE_LOG } from './write-log/scenario.ts';
import { WRITERS } from './writers/scenario.ts';

export const SCENARIOS: readonly Scenario[] = [
  RAFT,
  OWNERSHIP,
  VOLUME,
  FILE,
  TABLE,
  PIECES,
  MULTIPART,
  MODEL,
  MODEL_PROTECTION,
  MODEL_BACKUPS,
  MODEL_RETENTION,
  MODEL_STALLS,
  MODEL_IDLE,
  LOST_MAJORITY,
  FLEET,
  VOLUME_AGED,
  FILE_AGED,
  OWNERSHIP_AGED,
  MODEL_AGED,
  MODEL_KEYS,
  MODEL_LIMITS,
  OWNERSHIP_CACHED,
  MODEL_STANDBY,
  WRITERS,
  WRITE_LOG,
  VOLUME_LOGGED,
  OWNERSHIP_LOGGED,
  MODEL_LOGGED,
  CLASSES,
];

export function scenarioOf(name: string): Scenario {
  const found = SCENARIOS.find((scenario) => scenario.name === name);
  if (found === undefined) throw new Error(`no scenario ${name}`);
  return found;
}
