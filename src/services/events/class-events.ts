/** The events of storage classes and of moves. */
import type { Describers } from './description.ts';

export const CLASS_EVENTS = {
  addClass: null,
  closeClass: null,
  removeClass: null,
  beginMove: null,
  moveSnapshot: null,
  beginMoveRun: null,
  recordMove: null,
  endMove: null,
  dropMoveSnapshots: null,
  adoptClasses: null,
  adoptClass: null,
} satisfies Partial<Describers>;
