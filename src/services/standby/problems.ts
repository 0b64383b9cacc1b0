/** Bounds the errors that the record of a standby stores. */
import { abbreviate, type ErrorBody } from '../../base/index.ts';

const MAX_CHARACTERS = 400;

export function shorten({ code, message, hint }: ErrorBody): ErrorBody {
  return { code, message: abbreviate(message, MAX_CHARACTERS), hint: hint && abbreviate(hint, MAX_CHARACTERS) };
}
