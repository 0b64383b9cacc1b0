/** Proposes a registry command and decodes its result. */
import { decodeResult, encodeCommand } from './codec.ts';
import type { Command, CommandValues } from './commands.ts';
import { rewordError } from './messages.ts';

/** Appends a command to the Raft log and resolves with its result once it is applied. */
export interface Proposer<Options = unknown> {
  propose(command: Uint8Array, options?: Options): Promise<Uint8Array>;
}

/**
 * Rejects with the registry's typed error, or with the proposer's own error, in which case the outcome may be unknown.
 */
export async function propose<Type extends Command['type'], Options = unknown>(
  proposer: Proposer<Options>,
  command: Extract<Command, { type: Type }>,
  options?: Options,
): Promise<CommandValues[Type]> {
  const bytes = encodeCommand(command);
  const encoded = await (options === undefined ? proposer.propose(bytes) : proposer.propose(bytes, options));
  const result = decodeResult<Type>(command.type, encoded);
  if ('error' in result) throw rewordError(result.error);
  return result.ok;
}
