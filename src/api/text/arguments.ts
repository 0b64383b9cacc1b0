/** Reports an invalid quantity in an option or a parameter as a usage error. */
import { ArchipelagoError } from '../../base/index.ts';
import { QuantityError } from './quantities.ts';

/** `subject` starts the message: "--size". */
export function parseArgument(subject: string, text: string, parse: (text: string) => number): number {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof QuantityError)) throw error;
    throw new ArchipelagoError('invalid-argument', `${subject} '${text}' ${error.problem}`, { hint: error.hint });
  }
}
