/** Proposals whose outcome must be known: a volume stays paused until its handover or snapshot is decided. */
import { ArchipelagoError, type Clock, pause } from '../base/index.ts';
import type { RaftNode } from '../raft/index.ts';
import { type Command, type CommandValues, propose } from '../registry/index.ts';

/**
 * The maximum delay of a timer. Raft retries under one sequence number for that long, so the command is applied once.
 */
const LONGEST_MS = 2 ** 31 - 1;
const RETRY_MS = 100;

/** Proposes a command, and resolves to the registry's result. */
export type Propose = <Type extends Command['type']>(
  command: Extract<Command, { type: Type }>,
) => Promise<CommandValues[Type]>;

/** Settles only with the registry's result. Without a quorum it waits. */
export async function proposeUntilKnown<Type extends Command['type']>(
  raft: Pick<RaftNode, 'propose'>,
  clock: Clock,
  command: Extract<Command, { type: Type }>,
): Promise<CommandValues[Type]> {
  for (;;) {
    try {
      return await propose<Type, { timeoutMs: number }>(raft, command, { timeoutMs: LONGEST_MS });
    } catch (error) {
      // `unavailable` means that the command was not applied. Any other error is a result, or this process is stopping.
      if (!(error instanceof ArchipelagoError) || error.code !== 'unavailable') throw error;
    }
    await pause(clock, RETRY_MS);
  }
}
