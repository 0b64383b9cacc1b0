/** The operator's admin commands. One is repeated only if a fault explains its error. */
import { isDeepStrictEqual } from 'node:util';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { ArchipelagoError, type ErrorCode } from '../../../src/base/index.ts';
import { sleep } from '../wait.ts';
import type { Month } from './context.ts';
import type { DailyFaults } from './faults/index.ts';
import type { FaultKind } from './faults/kinds.ts';

export type FaultRecord = Pick<DailyFaults, 'since'>;

/** No fault kills this node. */
export const STEADY_NODE = 'n1';
const RETRY_MS = 500;
const POLL_MS = 200;
const TRANSIENT: readonly ErrorCode[] = ['unavailable', 'timeout', 'stale-epoch'];
const ERRORS_OF: Record<FaultKind, readonly ErrorCode[]> = {
  host: TRANSIENT,
  quorum: TRANSIENT,
  // The fault begins with an election.
  clock: TRANSIENT,
  osd: [],
  'full-store': ['no-space', ...TRANSIENT],
  'backup-target': [],
};

/** Returns true if a fault since `startedMs` may cause this error of a command. */
export function isExplained(faults: FaultRecord, startedMs: number, code: ErrorCode): boolean {
  return faults.since(startedMs).some(({ kind }) => ERRORS_OF[kind].includes(code));
}

export function wasStoreFull(faults: FaultRecord, startedMs: number): boolean {
  return faults.since(startedMs).some(({ kind }) => kind === 'full-store');
}

/** During a fault, the commands must be idempotent. */
export function commandsOf(month: Month, faults: FaultRecord): AdminRequest {
  const { request } = month.cluster.admin(STEADY_NODE);
  return async (id, ...rest) => {
    for (; ; await sleep(RETRY_MS)) {
      month.signal.throwIfAborted();
      const startedMs = performance.now();
      try {
        return await request(id, ...rest);
      } catch (error) {
        if (!(error instanceof ArchipelagoError)) throw error;
        const { code, message } = error;
        if (!isExplained(faults, startedMs, code))
          throw new ArchipelagoError(code, `${id} ${JSON.stringify(rest[0] ?? {})} failed with ${code}: ${message}`);
        month.count('repeatedCommands');
      }
    }
  };
}

/** Repeats a command until its response passes. The month limits the time of each phase. */
export async function poll<Value>(read: () => Promise<Value>, isDone: (value: Value) => boolean): Promise<Value> {
  for (; ; await sleep(POLL_MS)) {
    const value = await read();
    if (isDone(value)) return value;
  }
}

/** Reports the first items that differ. */
export function expectSame(
  { violation }: Pick<Month, 'violation'>,
  what: string,
  actual: ReadonlyMap<string, unknown>,
  expected: ReadonlyMap<string, unknown>,
): void {
  const differences = [...new Set([...actual.keys(), ...expected.keys()])]
    .filter((key) => !isDeepStrictEqual(actual.get(key), expected.get(key)))
    .map((key) => `\n  ${key}: ${JSON.stringify(actual.get(key))} instead of ${JSON.stringify(expected.get(key))}`);
  if (differences.length > 0) violation('state', `${what}: ${differences.length} differ${differences.slice(0, 10)}`);
}
