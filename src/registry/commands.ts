/**
 * All commands, and what the others make of them. A new one goes into the table of its subject, with the feature level
 * that brings it.
 */
import type { z } from 'zod';
import type { ErrorBody } from '../base/index.ts';
import { adoptionCommands } from './adoption.ts';
import { collectionCommands } from './collection.ts';
import { holdCommands } from './holds.ts';
import { logCommands } from './logs.ts';
import { membershipCommands } from './membership.ts';
import { ownershipCommands } from './ownerships.ts';
import type { Frozen } from './records.ts';
import { recoveryCommands } from './recovery.ts';
import { tableCommands } from './tables.ts';
import { userCommands } from './users.ts';
import { volumeCommands } from './volumes.ts';

export const COMMANDS = {
  ...volumeCommands,
  ...membershipCommands,
  ...collectionCommands,
  ...ownershipCommands,
  ...holdCommands,
  ...recoveryCommands,
  ...adoptionCommands,
  ...userCommands,
  ...tableCommands,
  ...logCommands,
};

type Commands = typeof COMMANDS;

/**
 * What Raft replicates. It names what it expects, a volume's id and epoch for instance, so that an entry that commits
 * late does no harm.
 */
export type Command = {
  readonly [Type in keyof Commands]: { readonly type: Type } & {
    readonly [Key in keyof Commands[Type]['fields']]: Frozen<z.output<Commands[Type]['fields'][Key]>>;
  };
}[keyof Commands];

/** What the proposer of each command learns once it was applied. */
export type CommandValues = { readonly [Type in keyof Commands]: Frozen<z.output<Commands[Type]['value']>> };

export type CommandResult<Value = unknown> = { readonly ok: Value } | { readonly error: ErrorBody };

/** The feature level that a command needs. */
export function levelOf(command: Command): number {
  return command.type === 'raiseLevel' ? command.level : COMMANDS[command.type].level;
}
