/** What the registry reports about a command that has changed its state. */
import type { Command, CommandValues } from './commands.ts';
import type { ScrubRecord } from './health/scrub.ts';
import type { NodeRecord } from './records.ts';
import type { RegistryChange, State } from './state.ts';

type CommandsByType = { readonly [Each in Command as Each['type']]: Each };

export interface AppliedCommand<Type extends Command['type'] = Command['type']> {
  readonly command: CommandsByType[Type];
  /** The command's result. */
  readonly value: CommandValues[Type];
  readonly index: number;
  readonly changes: readonly RegistryChange[];
  readonly before: PreviousRecords;
}

/** The records that a command may replace, and whose previous values `changes` lacks. */
interface PreviousRecords {
  /** The node that the command registers or resumes. */
  readonly node: NodeRecord | null;
  readonly scrub: ScrubRecord;
}

export function previousRecords(state: State, command: Command): PreviousRecords {
  const hasNode = command.type === 'startNode' || command.type === 'redeem' || command.type === 'resumeNode';
  return { node: hasNode ? (state.node(command.name) ?? null) : null, scrub: state.scrub() };
}
