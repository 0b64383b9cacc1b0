/** Bugs in which a holder uses its lease for too long, or the leader expires it too early. */
import type { LivenessEpoch } from '../../../../../src/base/index.ts';
import type { HeartbeatResponse } from '../../../../../src/registry/index.ts';
import { wrap } from '../../bugs/bug.ts';
import type { ControlBugTarget } from '../control-process.ts';
import type { RandomizedBug } from './bug.ts';

interface Held {
  livenessEpoch: LivenessEpoch;
  lastMs: number;
  ended: boolean;
}

interface TableInside {
  readonly timeMs: number;
  readonly timing: { readonly leaseMs: number };
  leaseOf(node: { readonly name: string }): Held;
  hasExpired(sinceMs: number): boolean;
}

interface HolderInside {
  livenessEpoch: LivenessEpoch | null;
  handleResponse(answer: HeartbeatResponse, sentMs: number, appliedIndex: number): boolean;
}

interface LeasesInside {
  readonly holder: HolderInside;
  currentTable(): TableInside | null;
}

const insideLeases = ({ leases }: ControlBugTarget) => leases as unknown as LeasesInside;

/** Calls back once for each lease table that a leader creates. */
function onTables(bugTarget: ControlBugTarget, made: (table: TableInside) => void): void {
  const known = new WeakSet<object>();
  wrap(insideLeases(bugTarget), 'currentTable', (currentTable) => () => {
    const table = currentTable();
    if (table !== null && !known.has(table)) {
      known.add(table);
      made(table);
    }
    return table;
  });
}

export const RANDOMIZED_LEASE_BUGS: readonly RandomizedBug[] = [
  {
    name: 'lease-from-answer',
    mistake: 'a node measures its lease from the heartbeat response instead of the request',
    seed: 13,
    caughtBy: 'leases-end-first',
    control(bugTarget) {
      const { clock } = bugTarget.host;
      wrap(
        insideLeases(bugTarget).holder,
        'handleResponse',
        (handleResponse) => (answer, _sentMs, index) => handleResponse(answer, clock.nowMs(), index),
      );
    },
  },
  {
    name: 'new-leader-expires-at-once',
    mistake: 'a new leader expires nodes without first waiting one lease period',
    seed: 3,
    caughtBy: 'leases-end-first',
    control: (bugTarget) =>
      onTables(bugTarget, (table) => {
        wrap(table, 'leaseOf', (leaseOf) => (node) => {
          const lease = leaseOf(node);
          if (lease.lastMs >= 0 && !('heard' in lease))
            Object.assign(lease, { lastMs: Number.NEGATIVE_INFINITY, heard: true });
          return lease;
        });
      }),
  },
  {
    name: 'expires-without-drift',
    mistake: 'the leader waits one lease period, with no allowance for clock drift',
    seed: 5,
    caughtBy: 'leases-end-first',
    control: (bugTarget) =>
      onTables(bugTarget, (table) => {
        table.hasExpired = (sinceMs) => table.timeMs - sinceMs > table.timing.leaseMs;
      }),
  },
  {
    name: 'renews-while-expiring',
    mistake: 'the leader renews a lease after it has proposed its expiry',
    seed: 103,
    caughtBy: 'leases-end-first',
    control: (bugTarget) =>
      onTables(bugTarget, (table) => {
        wrap(table, 'leaseOf', (leaseOf) => (node) => {
          const lease = leaseOf(node);
          Object.defineProperty(lease, 'ended', { get: () => false, set: () => undefined, configurable: true });
          return lease;
        });
      }),
  },
  {
    name: 'renews-without-quorum',
    mistake: 'the leader renews leases without confirming its leadership with a quorum',
    seed: 3,
    caughtBy: 'reads-are-current',
    control({ raft }) {
      wrap(
        raft,
        'readBarrier',
        (readBarrier) => (options) => (options?.timeoutMs === 1_000 ? Promise.resolve() : readBarrier(options)),
      );
    },
  },
  {
    name: 'lease-before-applied',
    mistake: 'a node uses a lease before it has applied the entries committed before the grant',
    seed: 37,
    caughtBy: 'guest-errors',
    control: (bugTarget) =>
      wrap(
        insideLeases(bugTarget).holder,
        'handleResponse',
        (handleResponse) => (answer, sentMs) => handleResponse(answer, sentMs, Number.MAX_SAFE_INTEGER),
      ),
  },
  {
    name: 'expires-in-another-term',
    mistake: 'an expiry proposed by a deposed leader takes effect after its successor has renewed the lease',
    seed: 33,
    caughtBy: 'leases-end-first',
    control({ registry }) {
      const state = registry as unknown as { execute(command: { type: string; term?: number }, term: number): unknown };
      wrap(
        state,
        'execute',
        (execute) => (command, term) =>
          execute(command, command.type === 'expireNode' ? (command.term as number) : term),
      );
    },
  },
];
