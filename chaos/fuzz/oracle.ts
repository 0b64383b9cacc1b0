/** The rules that every parser must meet. */
import assert from 'node:assert/strict';
import { ArchipelagoError, ERROR_CODES } from '../../src/base/index.ts';
import { S3Error } from '../../src/gateway/s3/errors.ts';
import { StatusError } from '../../src/integrations/csi/errors.ts';
import { ObjectError } from '../../src/objects/operations/types.ts';
import { InvalidPolicy } from '../../src/objects/policy/document.ts';
import type { Mutator } from './mutator.ts';

/** Builds one input, parses it and uses the result. Throws the parser's error if that refuses the input. */
export type FuzzTarget = (mutator: Mutator) => unknown;

/** Returns the code of an expected error, and throws any other. */
export function codeOf(error: unknown): string {
  if (error instanceof InvalidPolicy) return 'MalformedPolicy';
  if (error instanceof ObjectError) return error.reason;
  if (error instanceof S3Error) return error.code;
  if (error instanceof StatusError) return `gRPC status ${error.status}`;
  if (error instanceof ArchipelagoError && ERROR_CODES.includes(error.code) && !hidesBug(error)) return error.code;
  throw error;
}

/** `ArchipelagoError.from` gives a code to any exception, and a parser's `catch` may take the memory cap for damage. */
function hidesBug({ code, cause }: ArchipelagoError): boolean {
  if (!(cause instanceof Error)) return false;
  if (/allocation failed|failed to allocate/i.test(cause.message) || cause.name.startsWith('Assertion')) return true;
  return code === 'internal' || (code === 'io-error' && !('errno' in cause));
}

/** Runs a step that an accepted value must pass, so that even a coded error is a failure. */
export function mustSucceed<Result>(step: () => Result): Result {
  try {
    return step();
  } catch (cause) {
    throw new Error('an accepted value is not usable', { cause });
  }
}

/** All that a stream has caused, in order. */
export class Effects {
  readonly events: unknown[] = [];
  private readonly errors: unknown[] = [];

  readonly record = (...event: unknown[]): void => void this.events.push(event);

  readonly refuse = (error: unknown): void => {
    this.record(codeOf(error));
    this.errors.push(error);
  };

  throwIfRefused(): void {
    if (this.errors.length > 0) throw this.errors[0];
  }
}

/** Requires the same effects from a stream in one piece and in several. */
export async function checkStream(
  mutator: Mutator,
  stream: Buffer,
  consume: (pieces: Buffer[], effects: Effects) => Promise<void>,
): Promise<void> {
  const [whole, split] = [new Effects(), new Effects()];
  await consume([stream], whole).catch(whole.refuse);
  await consume(mutator.split(stream), split).catch(split.refuse);
  assert.deepEqual(split.events, whole.events);
  whole.throwIfRefused();
}
