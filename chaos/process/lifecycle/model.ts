/** The expected state of a volume or snapshot. Only its operator changes it, after the cluster's acknowledgement. */
import { Violation } from '../../checkers/checker.ts';
import type { Content } from './content.ts';
import type { History } from './history.ts';

/** What a command or a violation is about. */
export interface Subject {
  readonly name: string;
  /** A volume shares it with its snapshots. */
  readonly history: History;
}

export interface Volume extends Subject {
  readonly id: string;
  readonly kind: 'volume' | 'snapshot';
  readonly blockSize: number;
  readonly originId: string | null;
  name: string;
  content: Content;
  /** The value of the label `LABEL`. */
  label: string | undefined;
  iops: number;
  isProtected: boolean;
  /** Grows before and after each command that may close the connections of guests. */
  disconnects: number;
}

export const LABEL = 'soak';

export class VolumeViolation extends Violation {
  readonly subject: Subject;

  constructor(checker: string, subject: Subject, message: string) {
    super(checker, message);
    this.subject = subject;
  }
}
