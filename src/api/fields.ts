/** Schemas of the fields that several operations share. */
import type { z } from 'zod';
import {
  blockSizeProblem,
  chunkSizeProblem,
  classNameProblem,
  type ErrorCode,
  labelKeyProblem,
  labelValueProblem,
  MAX_BLOCK_BYTES,
  MAX_VOLUME_NAME_BYTES,
  MIN_BLOCK_BYTES,
  type Problem,
  SECTOR_BYTES,
  s3ClassProblem,
  sizeProblem,
  volumeNameProblem,
} from '../base/index.ts';
import type { Zod } from './operation.ts';

/** Adds one of the validation rules for names, sizes and labels to a schema. */
function withRule<S extends z.ZodType>(schema: S, findProblem: (value: z.output<S>) => Problem | null): S {
  return schema.check(({ value, issues }) => addProblem(issues, findProblem(value as z.output<S>), value));
}

function addProblem(issues: z.core.$ZodRawIssue[], problem: Problem | null, input: unknown, path: string[] = []): void {
  if (problem !== null)
    issues.push({ code: 'custom', message: `${problem.text} (${problem.hint})`, input, path, continue: false });
}

export const volumeName = (z: Zod) =>
  withRule(z.string(), volumeNameProblem).describe(
    `1 to ${MAX_VOLUME_NAME_BYTES} bytes of UTF-8 without '/' and control characters`,
  );

export const volumeSize = (z: Zod) =>
  withRule(z.number(), sizeProblem).describe(`bytes, a multiple of ${SECTOR_BYTES}`);

export const blockSize = (z: Zod) =>
  withRule(z.number(), blockSizeProblem).describe(
    `bytes, a power of two from ${MIN_BLOCK_BYTES} to ${MAX_BLOCK_BYTES}; default: 4 MiB`,
  );

export const chunkSize = (z: Zod) =>
  withRule(z.number(), chunkSizeProblem).describe(
    `bytes, a power of two from ${MIN_BLOCK_BYTES} to ${MAX_BLOCK_BYTES}; default: as in the last backup, or 1 MiB`,
  );

export const className = (z: Zod) =>
  withRule(z.string(), classNameProblem).describe('a storage class: 1 to 63 of a-z 0-9 _ -');

export const s3ClassName = (z: Zod) => withRule(z.string(), s3ClassProblem);

export const labelValue = (z: Zod) =>
  withRule(z.string(), labelValueProblem).describe('up to 255 bytes of UTF-8 without control characters');

/** A null value removes a label. Its key is not validated, because no volume has a label with an invalid key. */
export function labelMap<V extends z.ZodType<string | null>>(z: Zod, value: V) {
  const key = z.string().describe('1 to 63 of A-Z a-z 0-9 . _ - /, starting with a letter or digit');
  return z.record(key, value).check(({ value: labels, issues }) => {
    for (const [key, value] of Object.entries(labels)) {
      if (value !== null) addProblem(issues, labelKeyProblem(key), labels, [key]);
    }
  });
}

export const accountName = (z: Zod) =>
  z
    .string()
    .regex(
      /^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$/,
      'an account name is 1 to 64 of A-Z a-z 0-9 . _ - and starts with a letter or digit',
    );

export const nodeName = (z: Zod) => z.string().min(1);

export const revocationFields = (z: Zod) => ({
  warnings: z.array(z.string()).optional().describe('present if a recovery could restore the access'),
});

export const timestamp = (z: Zod) => z.string().describe('ISO 8601');

/** A boolean in a body, false by default. */
export const flag = (z: Zod, description: string) => z.boolean().default(false).describe(description);

/** A boolean in a query, false by default. */
export const queryFlag = (z: Zod, description: string) =>
  z
    .enum(['true', 'false'])
    .default('false')
    .describe(description)
    .transform((text) => text === 'true');

export const errorBody = (z: Zod) =>
  z.object({ code: z.string() as z.ZodType<ErrorCode>, message: z.string(), hint: z.string().nullable() });

/** For the operations that give a name to a volume or snapshot. */
export const forceName = (z: Zod) =>
  z.boolean().optional().describe('take the name even if a client of a renamed volume still uses it');
