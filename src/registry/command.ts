/**
 * How a command is said: its fields, what its proposer learns, and what it does, in one place. `commands.ts` lists them
 * all.
 *
 * It first checks all that it names and throws a typed error, which becomes its answer; only then does it change
 * anything. Its outcome depends on its fields and on the state alone, which is the same on every node: never on the
 * program's version, on tables of Unicode or on a clock.
 */
import type { z } from 'zod';
import { FIRST_LEVEL } from './levels.ts';
import type { Frozen } from './records.ts';
import type { State } from './state.ts';

type Fields = Readonly<Record<string, z.ZodType>>;
type Values<Of extends Fields> = { readonly [Key in keyof Of]: Frozen<z.output<Of[Key]>> };

export interface Definition<Of extends Fields, Value extends z.ZodType> {
  /** The feature level from which it may be proposed. */
  readonly level: number;
  readonly fields: Of;
  /** What its proposer learns. */
  readonly value: Value;
  /** `term` is the log entry's: that of the leader that took the command. */
  readonly execute: (state: State, command: Values<Of>, term: number) => Frozen<z.output<Value>>;
}

export function command<Of extends Fields, Value extends z.ZodType>(
  fields: Of,
  value: Value,
  execute: Definition<Of, Value>['execute'],
  level: number = FIRST_LEVEL,
): Definition<Of, Value> {
  return { level, fields, value, execute };
}
