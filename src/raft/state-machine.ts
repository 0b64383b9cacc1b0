/** The replicated state machine, which the application implements. */

/**
 * The new value of one key. Keys are arbitrary strings. They sort by their UTF-8 bytes, which is the order that `load`
 * receives.
 */
export interface StateChange {
  readonly key: string;
  /** Null deletes the key. Raft takes ownership of the value, which must not be modified afterwards. */
  readonly value: Uint8Array | null;
}

/**
 * The application keeps the state in memory. Raft maintains a copy on disk from the reported changes and creates
 * snapshots from it, so the changes must include everything that a later command depends on. All methods are called
 * within the member's events.
 */
export interface StateMachine {
  /**
   * Applies a command. Called in log order, exactly once per command as far as the state is concerned. It must be
   * deterministic and synchronous. An exception means a bug and stops the member, so a rejection must be returned as a
   * result.
   *
   * `term` is the term of the leader that appended the command. A command that is valid only under the leader that
   * proposed it can carry that leader's term for comparison.
   *
   * `retiredClients` are members for which `isRetired` is true from now on. Raft deletes their sessions.
   */
  apply(
    command: Uint8Array,
    index: number,
    term: number,
  ): { result: Uint8Array; changes: StateChange[]; retiredClients?: readonly string[] };
  /**
   * Returns true if the commands of a member without a session must be skipped: they may be duplicates. It must depend
   * only on the state. By default no member is retired.
   */
  isRetired?(clientId: string): boolean;
  /**
   * Throws if a command must not enter the log, for example because some member could not decode it. The proposal is
   * rejected with that error. Called on the proposing member, against its current state. By default all commands are
   * accepted.
   */
  check?(command: Uint8Array): void;
  /**
   * Returns true if all members must be notified immediately when this command commits, at the cost of one frame each.
   * Otherwise only the proposing member is, and the others get the commit index with the next append or a few
   * milliseconds later. Batched learners are notified as soon as their rate limit allows. By default no command is
   * urgent.
   */
  isUrgent?(command: Uint8Array): boolean;
  /**
   * Returns the member that waits for an urgent command besides its proposer, or null. If that is a batched learner, it
   * receives the command regardless of the rate limit. Called on the leader, before `apply`.
   */
  awaitedBy?(command: Uint8Array): string | null;
  /**
   * Replaces all state, at startup and after a snapshot is installed. Entries arrive in key order, and the values may
   * be retained.
   */
  load(entries: Iterable<{ key: string; value: Uint8Array }>): void;
  /**
   * Replaces `load` for a state that takes long to load. The member lets the event loop run after each step of the
   * iteration, and applies no command meanwhile. The last step must replace the state.
   */
  loadInSlices?(entries: Iterable<{ key: string; value: Uint8Array }>): Iterable<void>;
}
