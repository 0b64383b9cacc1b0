/** The names of storage classes. Browsers load this file. */
import type { Problem } from './names.ts';

/** The class of the `blocks` pool, and the only class of a directory store. */
export const DEFAULT_CLASS = 'default';
/** The name of the default class in S3. */
export const DEFAULT_S3_CLASS = 'STANDARD';
/** Besides the default class. The search for an object asks the pool of each. */
export const MAX_CLASSES = 15;

const CLASS_NAME = /^[a-z0-9][a-z0-9_-]{0,62}$/;
const S3_CLASS_NAME = /^[A-Z][A-Z0-9_]{0,62}$/;
/** Clients refuse to read an object of these classes before they have restored it. */
const ARCHIVE_S3_CLASSES = ['GLACIER', 'DEEP_ARCHIVE'];

export function classNameProblem(name: string): Problem | null {
  if (CLASS_NAME.test(name)) return null;
  return { text: 'is not allowed', hint: 'a class name is 1 to 63 of a-z 0-9 _ - and starts with a letter or digit' };
}

export function s3ClassProblem(name: string): Problem | null {
  const hint = 'use a name that S3 clients know, such as STANDARD_IA, ONEZONE_IA or REDUCED_REDUNDANCY';
  if (!S3_CLASS_NAME.test(name)) return { text: 'is not 1 to 63 of A-Z 0-9 _, starting with a letter', hint };
  if (name === DEFAULT_S3_CLASS) return { text: `is that of the class '${DEFAULT_CLASS}'`, hint };
  return ARCHIVE_S3_CLASSES.includes(name) ? { text: 'makes S3 clients treat objects as unreadable', hint } : null;
}
