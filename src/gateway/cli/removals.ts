/** Commands that remove one or several named things. */
import { ArchipelagoError, batchesOf, type ErrorCode } from '../../base/index.ts';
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

const PARALLEL_REVOCATIONS = 100;

type Call = Pick<CommandContext<object>, 'rest' | 'asJson'>;
type Removal = (name: string) => Promise<Result>;

/**
 * Removes the names of a variadic argument in order. One name has the result or the error of `remove`. For several,
 * the JSON is the list of the successes, and one error with the code of the last failure names all the others.
 */
export function removeEach(call: Call, remove: Removal): Promise<Result | null> {
  return removeBatches(call, [...batchesOf([...new Set(call.rest)], 1)], remove);
}

/** Like `removeEach`, but in parallel, because each revocation waits for the gateways. `last` follows all others. */
export function revokeEach(call: Call, revoke: Removal, last?: string | null): Promise<Result | null> {
  const names = new Set(call.rest);
  const final = last && names.delete(last) ? [[last]] : [];
  return removeBatches(call, [...batchesOf([...names], PARALLEL_REVOCATIONS), ...final], revoke);
}

async function removeBatches(
  { rest, asJson }: Call,
  batches: readonly (readonly string[])[],
  remove: Removal,
): Promise<Result | null> {
  if (rest.length === 1) return remove(rest[0]!);
  const removed: unknown[] = [];
  const problems: string[] = [];
  let failure: ArchipelagoError | null = null;
  let hasStopped = false;
  for (const batch of batches) {
    if (hasStopped) {
      problems.push(...batch.map((name) => `'${name}': not attempted`));
      continue;
    }
    const outcomes = batch.map((name) => attempt(remove, name));
    for (const [place, name] of batch.entries()) {
      const outcome = await outcomes[place]!;
      if (outcome instanceof ArchipelagoError) {
        if (!hasStopped) failure = outcome;
        hasStopped ||= !REFUSALS.includes(outcome.code);
        problems.push(describeFailure(name, outcome));
        continue;
      }
      removed.push(outcome.json);
      // At once, so that an interrupted command has reported what it did.
      if (!asJson) printResult(outcome, false);
    }
  }
  printResult({ json: removed, text: '' }, asJson);
  if (failure === null) return null;
  const message = [`the removal failed for ${problems.length} of ${new Set(rest).size} names:`, ...problems].join('\n');
  throw new ArchipelagoError(failure.code, message, { cause: failure.cause });
}

async function attempt(remove: Removal, name: string): Promise<Result | ArchipelagoError> {
  try {
    return await remove(name);
  } catch (error) {
    return ArchipelagoError.from(error, 'internal error');
  }
}

const describeFailure = (name: string, { message, hint }: ArchipelagoError) =>
  `'${name}': ${message}${hint === null ? '' : ` (${hint})`}`;
