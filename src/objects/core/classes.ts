/**
 * The storage classes of objects. Invariant: all blocks of an object were written in its class, and all blocks of a
 * generation in one class.
 */
import { DEFAULT_CLASS } from '../../base/index.ts';

export interface Classified {
  /** The storage class. A stored record omits the default one. */
  readonly class?: string;
}

export const classOf = (subject: Classified | null | undefined): string => subject?.class ?? DEFAULT_CLASS;

/** Returns the field as a record stores it. */
export const classField = (name: string | undefined): Classified =>
  name && name !== DEFAULT_CLASS ? { class: name } : {};

export const isSameClass = (a: Classified, b: Classified): boolean => classOf(a) === classOf(b);

/** Returns a record in another class. Without a name, it keeps its own. */
export function withClass<Subject extends Classified>(subject: Subject, name = classOf(subject)): Subject {
  const { class: _, ...rest } = subject;
  return { ...rest, ...classField(name) } as Subject;
}
