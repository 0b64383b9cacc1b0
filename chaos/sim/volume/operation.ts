/** In-flight operations of a simulated store. */

export interface Operation {
  readonly run: () => void;
  /** Applies the effect, if any, when the process dies before completion. */
  readonly die: () => void;
  /** Set for operations on an object or journal. */
  readonly kind?: OperationKind;
}

/** 'change' and 'write' (to an existing object) need free space. 'cut' and 'read' do not. */
export type OperationKind = 'change' | 'write' | 'cut' | 'read';

export const NOTHING = (): void => undefined;
