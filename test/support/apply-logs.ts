/** Applies whole logs to a registry, and returns the outcome in a form that can be compared across versions. */
import type { StateMachine } from '../../src/raft/index.ts';

export interface Applied {
  readonly result: string;
  /** The key and value of each change, sorted by key. */
  readonly changes: readonly (readonly [string, string | null])[];
}

const base64 = (bytes: Uint8Array) => Buffer.from(bytes).toString('base64');

/** Each log is a list of base64-encoded commands. */
export function applyLogs(
  newRegistry: () => Pick<StateMachine, 'apply'>,
  logs: readonly (readonly string[])[],
): Applied[][] {
  return logs.map((log) => {
    const registry = newRegistry();
    return log.map((command, at) => {
      const { result, changes } = registry.apply(Buffer.from(command, 'base64'), at + 1, 1);
      const pairs = changes.map(({ key, value }) => [key, value === null ? null : base64(value)] as const);
      return { result: base64(result), changes: pairs.toSorted(([a], [b]) => (a < b ? -1 : 1)) };
    });
  });
}
