/**
 * Padding is white space at the ends of a name or a label value. It is invisible, so the services refuse it in new
 * ones. The registry accepts it, and older records may have it. Browsers load this file.
 */
import { ArchipelagoError } from './errors.ts';
import { labelPolicy } from './labels.ts';

type Labels = Readonly<Record<string, string>>;

export const isPadded = (text: string): boolean => text !== text.trim();

/** Makes padding visible. Returns any other text unchanged. */
export const quotePadded = (text: string): string => (isPadded(text) ? `"${text}"` : text);

export const formatLabel = (key: string, value: string): string => `${key}=${quotePadded(value)}`;

/** `subject` starts the message: "the name". */
export function refusePadded(subject: string, text: string): void {
  if (!isPadded(text)) return;
  const isBlank = text.trim() === '';
  const problem = isBlank ? 'has only spaces' : `${text === text.trimEnd() ? 'begins' : 'ends'} with a space`;
  const hint = isBlank ? 'write at least one other character' : `write "${text.trim()}"`;
  throw new ArchipelagoError('invalid-argument', `${subject} "${text}" ${problem}`, { hint });
}

/** A suffix may begin with a space, which ends up inside the name. */
export function refusePaddedSuffix(suffix: string): void {
  if (suffix !== suffix.trimEnd()) refusePadded('the suffix', suffix);
}

/** Accepts a value that is `present` already, and the labels in which platforms record existing names. */
export function refusePaddedLabels(labels: Readonly<Record<string, string | null>>, present: Labels = {}): void {
  for (const [key, value] of Object.entries(labels))
    if (value !== null && value !== present[key] && labelPolicy(key).restore !== 'binding')
      refusePadded(`in the label '${key}', the value`, value);
}

/** Ignores padding, so that an older selector or label still matches the ones that can be set now. */
export function matchesSelector(labels: Labels, selector: Labels): boolean {
  for (const key in selector)
    if (!Object.hasOwn(labels, key) || labels[key]!.trim() !== selector[key]!.trim()) return false;
  return true;
}
