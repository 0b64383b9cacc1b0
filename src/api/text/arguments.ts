/** Reports an invalid quantity in an option or a parameter as a usage error. */
import { ArchipelagoError } from '../../base/index.ts';
import { isNoLimit, parseCount, QuantityError } from './quantities.ts';

/** `subject` starts the message: "--size". */
export function parseArgument(subject: string, text: string, parse: (text: string) => number): number {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof QuantityError)) throw error;
    throw new ArchipelagoError('invalid-argument', `${subject} '${text}' ${error.problem}`, { hint: error.hint });
  }
}

/** Parses `--limit`. Returns undefined if it is absent, or a word for "no limit". */
export function parseRowLimit(text: string | undefined, max: number, min = 1): number | undefined {
  if (text === undefined || isNoLimit(text)) return undefined;
  // `volume ls` was released with every notation of `Number`, such as 1e3.
  const limit = Number(text) || parseArgument('--limit', text, parseCount);
  if (Number.isInteger(limit) && limit >= min && limit <= max) return limit;
  throw new ArchipelagoError('invalid-argument', `--limit '${text}' is not a whole number from ${min} to ${max}`, {
    hint: 'use `--limit none` for as many entries as possible',
  });
}
