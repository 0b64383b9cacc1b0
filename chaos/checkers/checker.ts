/**
 * The interface of the Raft scenario's checkers. Each checker has its own file, whose header states what it verifies
 * and what it does not.
 */
import type { CoreState } from '../../src/raft/core/state.ts';
import type { Entry, Message } from '../../src/raft/core/types.ts';

/** The state of a member after an event. */
export interface Observed {
  readonly id: string;
  /** A new object after each restart of the process. */
  readonly state: CoreState;
  /** The log entries after the base. The array stays the same until the base changes. */
  readonly entries: readonly Entry[];
}

export interface DiskObserver {
  /** Returns true if this entry, or a state that includes it, would survive a crash of the member. */
  durableAt(id: string, index: number, term: number): boolean;
}

export interface Checker {
  readonly name: string;
  /** Called after each event of a running member. */
  afterEvent?(member: Observed, sim: DiskObserver): void;
  /** Called when a member sends a core message. */
  sent?(member: Observed, message: Message): void;
  /** Called when a client gets a definite rejection. */
  refused?(operation: number): void;
  /** Called when a member's state machine has run a command. */
  ran?(
    id: string,
    index: number,
    write: { readonly operation: number; readonly key: string; readonly value: string },
  ): void;
  /** Called when a member has loaded the stored state of `index`. */
  loaded?(id: string, index: number, values: ReadonlyMap<string, string>): void;
  /** Called when a member has applied all entries up to `index`. */
  applied?(id: string, index: number): void;
}

export class Violation extends Error {
  override readonly name = 'Violation';
  readonly checker: string;

  constructor(checker: string, message: string) {
    super(message);
    this.checker = checker;
  }
}
