/** Commands that remove one or several named things. */
import { ArchipelagoError, type ErrorCode } from '../../base/index.ts';
import { printResult, type Result } from '../../terminal/output.ts';
import type { CommandContext } from './leaf.ts';

/** These concern one name. Any other error, such as an outage or an interrupt, ends the command. */
const REFUSALS: readonly ErrorCode[] = [
  'not-found',
  'in-use',
  'conflict',
  'read-only',
  'stale-epoch',
  'forbidden',
  'invalid-argument',
];

/**
 * Removes the names of a variadic argument in order. One name has the result or the error of `remove`. For several,
 * the JSON is the list of the successes, and one error with the code of the last failure names all the others.
 */
export async function removeEach(
  { rest, asJson }: Pick<CommandContext<object>, 'rest' | 'asJson'>,
  remove: (name: string) => Promise<Result>,
): Promise<Result | null> {
  if (rest.length === 1) return remove(rest[0]!);
  const names = new Set(rest);
  const removed: unknown[] = [];
  const problems: string[] = [];
  let failure: ArchipelagoError | null = null;
  for (const name of names) {
    if (failure !== null && !REFUSALS.includes(failure.code)) {
      problems.push(`'${name}': not attempted`);
      continue;
    }
    try {
      const result = await remove(name);
      removed.push(result.json);
      // At once, so that an interrupted command has reported what it did.
      if (!asJson) printResult(result, false);
    } catch (error) {
      failure = ArchipelagoError.from(error, 'internal error');
      problems.push(`'${name}': ${failure.message}${failure.hint === null ? '' : ` (${failure.hint})`}`);
    }
  }
  printResult({ json: removed, text: '' }, asJson);
  if (failure === null) return null;
  const message = [`the removal failed for ${problems.length} of ${names.size} names:`, ...problems].join('\n');
  throw new ArchipelagoError(failure.code, message, { cause: failure.cause });
}
