/**
 * The encoding of everything that the registry writes: one version byte, which is a feature level (`levels.ts`), then
 * UTF-8 JSON with keys in schema order. Equal values therefore have equal bytes on all nodes.
 *
 * Only the schema is checked here, on both encode and decode, so no node writes data that another cannot read. Valid
 * names and sizes are registry rules (`names.ts`). A broken rule is an error result, whereas a schema violation in the
 * log stops the node.
 */
import type { z } from 'zod';
import { ArchipelagoError, AssertionFailure, concatBytes } from '../base/index.ts';
import { FIRST_LEVEL, LATEST_LEVEL } from './levels.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** A value that no node could read back. It depends only on the value, so all replicas detect it at the same entry. */
export class InvalidRecord extends AssertionFailure {}

export function pack(value: unknown, level: number): Uint8Array {
  return concatBytes([Uint8Array.of(level), encoder.encode(JSON.stringify(value))]);
}

export function packChecked(schema: z.ZodType, value: unknown, level: number, what: string): Uint8Array {
  const checked = schema.safeParse(value);
  if (!checked.success) throw new InvalidRecord(`${what} to encode is malformed: ${firstIssue(checked.error)}`);
  return pack(checked.data, level);
}

/** Throws `unsupported-version` or `corrupt`. */
export function unpack<Schema extends z.ZodType>(schema: Schema, bytes: Uint8Array, what: string): z.output<Schema> {
  const level = bytes[0];
  if (level === undefined) throw corrupt(what, 'it is empty');
  if (level > LATEST_LEVEL) {
    throw new ArchipelagoError(
      'unsupported-version',
      `${what} has format version ${level}; this program knows up to ${LATEST_LEVEL}`,
      {
        hint: 'upgrade this node to the version of the others',
      },
    );
  }
  if (level < FIRST_LEVEL) throw corrupt(what, `there is no format version ${level}`);
  let json: unknown;
  try {
    json = JSON.parse(decoder.decode(bytes.subarray(1)));
  } catch (error) {
    throw corrupt(what, 'it is not JSON', error);
  }
  const checked = schema.safeParse(json);
  if (!checked.success) throw corrupt(what, firstIssue(checked.error), checked.error);
  return checked.data;
}

export function firstIssue(error: z.ZodError): string {
  const issue = error.issues[0];
  return issue === undefined ? 'malformed' : `${issue.path.join('.') || 'value'}: ${issue.message}`;
}

export function corrupt(what: string, why: string, cause?: unknown): ArchipelagoError {
  return new ArchipelagoError('corrupt', `${what} cannot be read: ${why}`, { cause });
}
