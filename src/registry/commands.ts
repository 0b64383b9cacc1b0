/**
 * The table of all commands and the types derived from it. Add a new command to the table for its subject, with the
 * feature level that introduces it.
 */

import type { z } from 'zod';
import { type ErrorBody, FEATURES } from '../base/index.ts';
import { accessCommands } from './access.ts';
import { accountCommands } from './accounts.ts';
import { adoptionCommands } from './adoption.ts';
import { type Basis, type BoundType, hasBasis } from './basis.ts';
import { clientNodeCommands } from './client-nodes.ts';
import { damageCommands } from './damage.ts';
import { drainCommands } from './drains.ts';
import { exportSnapshotCommands } from './export-snapshots.ts';
import { gcCommands } from './gc.ts';
import { groupSnapshotCommands } from './group-snapshots.ts';
import { healthMuteCommands } from './health-mutes.ts';
import { holdCommands } from './holds.ts';
import { ioLimitCommands } from './io-limits.ts';
import { logCommands } from './logs.ts';
import { membershipCommands } from './membership.ts';
import { namedWriterCommands } from './named-writers.ts';
import { imageCommands, objectIndexCommands } from './object-index.ts';
import { ownershipCommands } from './ownerships.ts';
import type { Frozen } from './records.ts';
import { recoveryCommands } from './recovery.ts';
import { removalCommands } from './removals.ts';
import { restoreCommands } from './restores.ts';
import { hasScheduleOptions } from './schedule-records.ts';
import { scheduleCommands } from './schedules.ts';
import { scrubCommands } from './scrub.ts';
import { siteRestoreCommands } from './site-restore.ts';
import { tokenCommands } from './tokens.ts';
import { trashCommands } from './trash.ts';
import { userCommands } from './users.ts';
import { volumeCommands } from './volumes.ts';

export const COMMANDS = {
  ...volumeCommands,
  ...membershipCommands,
  ...drainCommands,
  ...gcCommands,
  ...removalCommands,
  ...trashCommands,
  ...ownershipCommands,
  ...holdCommands,
  ...clientNodeCommands,
  ...namedWriterCommands,
  ...groupSnapshotCommands,
  ...exportSnapshotCommands,
  ...restoreCommands,
  ...ioLimitCommands,
  ...accessCommands,
  ...recoveryCommands,
  ...adoptionCommands,
  ...userCommands,
  ...objectIndexCommands,
  ...imageCommands,
  ...logCommands,
  ...scheduleCommands,
  ...scrubCommands,
  ...damageCommands,
  ...tokenCommands,
  ...healthMuteCommands,
  ...accountCommands,
  ...siteRestoreCommands,
};

type Commands = typeof COMMANDS;

/**
 * A command in the Raft log. Commands carry their preconditions, such as a volume's id and epoch, so an entry that
 * commits late is harmless.
 */
export type Command = {
  readonly [Type in keyof Commands]: { readonly type: Type } & {
    readonly [Key in keyof Commands[Type]['fields']]: Frozen<z.output<Commands[Type]['fields'][Key]>>;
  } & (Type extends BoundType ? { readonly basis?: Basis } : unknown);
}[keyof Commands];

/** The result type of each command. */
export type CommandValues = { readonly [Type in keyof Commands]: Frozen<z.output<Commands[Type]['value']>> };

export type CommandResult<Value = unknown> = { readonly ok: Value } | { readonly error: ErrorBody };

/** Returns the feature level that a command requires. */
export function levelOf(command: Command): number {
  if (hasBasis(command)) return FEATURES.basis;
  if (command.type === 'createSchedule' && hasScheduleOptions(command.schedule)) return FEATURES.scheduleOptions;
  if (command.type === 'finishRun' && ('verification' in command.outcome || 'bases' in command.outcome))
    return FEATURES.scheduleOptions;
  return command.type === 'raiseLevel' ? command.level : COMMANDS[command.type].level;
}
