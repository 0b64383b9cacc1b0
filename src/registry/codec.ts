/** Encoding of commands and their results; see `packing.ts`. */
import { z } from 'zod';
import { ArchipelagoError } from '../base/index.ts';
import { acceptsBasis, basis } from './basis.ts';
import { COMMANDS, type Command, type CommandResult, type CommandValues, levelOf } from './commands.ts';
import { corrupt, firstIssue, pack, packChecked, unpack } from './packing.ts';
import { errorBody } from './records.ts';

/** Upper bound for any valid command. A longer one is rejected before it reaches the log. */
export const MAX_COMMAND_BYTES = 64 * 1024;

/** Leaves space for the other fields of a command with a list. */
const MAX_LIST_BYTES = MAX_COMMAND_BYTES - 1024;

/** Enough bytes for the longest command type and the JSON around it. */
const TYPE_BYTES = 48;

type Type = Command['type'];

/** The type is the first key of every command. Built on first use, because many processes decode no command. */
const command = z.lazy(() => {
  const [first, ...others] = Object.entries(COMMANDS).map(([type, { fields }]) =>
    z.strictObject({ type: z.literal(type), ...fields, ...(acceptsBasis(type) && { basis: basis.exactOptional() }) }),
  );
  return z.discriminatedUnion('type', [first!, ...others]);
}) as unknown as z.ZodType<Command>;

/** Version 0.5.0 refuses a result with a reason, so only the rules of level 6 and above may give one. */
const failure = z.strictObject({ error: errorBody.extend({ reason: z.string().exactOptional() }) });
const results: Partial<Record<Type, z.ZodType>> = {};

function resultSchemaOf<Of extends Type>(type: Of): z.ZodType<CommandResult<CommandValues[Of]>> {
  results[type] ??= z.union([z.strictObject({ ok: COMMANDS[type].value }), failure]);
  return results[type] as z.ZodType<CommandResult<CommandValues[Of]>>;
}

/** Throws `invalid-argument` if a field has the wrong type, such as a size that is not a number. */
export function encodeCommand(value: Command): Uint8Array {
  const checked = command.safeParse(value);
  if (!checked.success)
    throw new ArchipelagoError('invalid-argument', `malformed command: ${firstIssue(checked.error)}`, {
      cause: checked.error,
    });
  const level = levelOf(checked.data);
  // The version byte would wrap around, and pass the leader's check.
  if (level > 0xff) throw new ArchipelagoError('invalid-argument', `there is no feature level ${level}`);
  const bytes = pack(checked.data, level);
  if (bytes.byteLength > MAX_COMMAND_BYTES) {
    throw new ArchipelagoError(
      'invalid-argument',
      `a command of ${bytes.byteLength} bytes is too long; the limit is ${MAX_COMMAND_BYTES}`,
    );
  }
  return bytes;
}

/** Splits the list of a command into the fewest batches that fit. An empty list has no batch. */
export function commandBatches<Item>(items: readonly Item[]): Item[][] {
  const batches: Item[][] = [];
  let freeBytes = 0;
  for (const item of items) {
    const bytes = Buffer.byteLength(JSON.stringify(item)) + 1;
    if (bytes > freeBytes) {
      batches.push([]);
      freeBytes = MAX_LIST_BYTES;
    }
    batches.at(-1)!.push(item);
    freeBytes -= bytes;
  }
  return batches;
}

/** Throws `unsupported-version` or `corrupt`. */
export function decodeCommand(bytes: Uint8Array): Command {
  if (bytes.byteLength > MAX_COMMAND_BYTES) throw corrupt('command', `${bytes.byteLength} bytes are too long`);
  const decoded = unpack(command, bytes, 'command');
  if (bytes[0] !== levelOf(decoded)) throw corrupt('command', `${decoded.type} has no format version ${bytes[0]}`);
  return decoded;
}

/** Returns the command's type from its first bytes, without decoding it. Returns '' for anything but a command. */
export function typeOfCommand(bytes: Uint8Array): string {
  const start = String.fromCharCode(...bytes.subarray(1, 1 + TYPE_BYTES));
  return /^\{"type":"(\w+)"/.exec(start)?.[1] ?? '';
}

/** Returns the ids of the admin tokens that any of the encoded commands removes. */
export function tokensRevokedBy(commands: readonly Uint8Array[]): Set<string> {
  const removals = commands.filter((bytes) => typeOfCommand(bytes) === 'removeToken').map(decodeCommand);
  return new Set(removals.flatMap((removal) => (removal.type === 'removeToken' ? removal.tokenId : [])));
}

/** Encodes a result. Raft stores results in its client sessions, so they are part of the replicated state. */
export function encodeResult<Of extends Type>(
  type: Of,
  result: CommandResult<CommandValues[Of]>,
  level: number,
): Uint8Array {
  return packChecked(resultSchemaOf(type), result, level, `result of ${type}`);
}

/** Throws `unsupported-version` or `corrupt`. A rejected command's error is returned as a result, not thrown. */
export function decodeResult<Of extends Type>(type: Of, bytes: Uint8Array): CommandResult<CommandValues[Of]> {
  return unpack(resultSchemaOf(type), bytes, `result of ${type}`);
}
