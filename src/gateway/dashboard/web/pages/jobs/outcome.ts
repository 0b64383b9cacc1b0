/** The form in which the details of a job show its result. */
import type { ComponentChildren } from 'preact';
import { plainText } from '../../../../web/format.ts';
import type { Fact } from '../../ui.ts';

export interface Outcome {
  facts: (Fact | false)[];
  problems?: readonly string[];
  /** The next step if there are problems. */
  advice?: string;
  /** What remains to be done in any case. */
  followUp?: ComponentChildren;
}

export const warningFact = (warning: string): Fact => ['Warning', plainText(warning)];
