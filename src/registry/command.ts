/**
 * The definition of a command: its fields, its result and its effect. `commands.ts` lists all commands.
 *
 * A command must validate everything before it changes any state. A typed error that it throws becomes its result. The
 * outcome must depend only on the fields and the replicated state, never on the program version, Unicode tables or a
 * clock.
 */
import type { z } from 'zod';
import { FIRST_LEVEL } from './levels.ts';
import type { Frozen } from './records.ts';
import type { State } from './state.ts';

type Fields = Readonly<Record<string, z.ZodType>>;

/** An optional field was added at a later level than its command. `levelOf` must name it. */
export type Values<Schemas> = {
  readonly [Key in keyof Schemas as Schemas[Key] extends z.ZodExactOptional ? never : Key]: Frozen<
    z.output<Schemas[Key]>
  >;
} & {
  readonly [Key in keyof Schemas as Schemas[Key] extends z.ZodExactOptional ? Key : never]?: Frozen<
    z.output<Schemas[Key]>
  >;
};

export interface Definition<Of extends Fields, Value extends z.ZodType> {
  /** The lowest feature level at which the command may be proposed. */
  readonly level: number;
  readonly fields: Of;
  /** Schema of the result. */
  readonly value: Value;
  /** `term` is the term of the log entry, that is, of the leader that appended it. */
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
