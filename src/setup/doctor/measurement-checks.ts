/** Checks of the running nodes' measurements: Raft log latency and open file limits. */
import type { ClusterView } from '../../api/admin.ts';
import type { NodeDiagnostics } from '../../api/diagnostics.ts';
import type { Finding } from '../../api/host/doctor.ts';
import { error, note, warning } from './findings.ts';
import type { Remedies } from './remedies.ts';

const SLOW_MEDIAN_MS = 100;
/** A few syncs that each exceed the default Raft heartbeat interval reveal a slowdown before the median does. */
const STALL_MS = 250;
const MIN_STALLS = 3;
const MIN_OPEN_FILES = 4096;
/** The descriptors of a control process for its Raft log, admin clients and pending handshakes. */
const CONTROL_FILES = 256;

export function checkLogDisk({ name, logSyncsMs }: NodeDiagnostics): Finding[] {
  if (logSyncsMs.length === 0) {
    const finding = `The latency of the log disk of node ${name} is unknown.`;
    return [
      note(
        'log-disk',
        finding,
        'The node has not written its Raft log for 15 minutes.',
        'Run this command again after a change, such as a new volume.',
      ),
    ];
  }
  const medianMs = logSyncsMs.toSorted((a, b) => a - b)[Math.floor(logSyncsMs.length / 2)]!;
  if (medianMs <= SLOW_MEDIAN_MS && logSyncsMs.filter((ms) => ms > STALL_MS).length < MIN_STALLS) return [];
  const latency = `${Math.round(medianMs)} ms median and ${Math.round(Math.max(...logSyncsMs))} ms maximum`;
  return [
    warning(
      'log-disk',
      `The log disk of node ${name} is slow: its last ${logSyncsMs.length} Raft log syncs had a latency of ${latency}.`,
      'Volume operations, takeovers and elections wait for these syncs.',
      "Put the node's data directory on an SSD that it shares with neither the store nor guests. " +
        '`iostat -x 1` shows the load of the disk.',
    ),
  ];
}

export function checkFileLimits(
  { name, clients }: ClusterView['nodes'][number],
  measured: NodeDiagnostics | undefined,
  remedies: Remedies,
): Finding[] {
  const remedy = remedies.raiseFileLimit(name);
  // The health assessment reports a limit that is reached.
  if (clients !== undefined && clients.attached >= clients.limit) return [];
  const low = measured?.openFileLimits.filter(({ limit }) => limit < MIN_OPEN_FILES) ?? [];
  if (low.length === 0) return [];
  const limits = low.map(({ process, limit }) => `${limit} in the ${process} process`).join(', ');
  const reason =
    'Each client and each open block needs a file descriptor, and a node at its limit refuses new clients. ' +
    `It should have at least ${MIN_OPEN_FILES}.`;
  return [warning('file-limits', `Node ${name} has a low limit of open files: ${limits}.`, reason, remedy)];
}

/** A voter has a connection to every member, and any node that may vote can become one at any time. */
export function checkVoterFileLimit(
  { name, role, mayVote }: Pick<ClusterView['nodes'][number], 'name' | 'role' | 'mayVote'>,
  measured: NodeDiagnostics | undefined,
  members: number,
  remedies: Remedies,
): Finding[] {
  const limit = measured?.openFileLimits.find(({ process }) => process === 'control')?.limit;
  const needed = members + CONTROL_FILES;
  if (limit === undefined || limit >= needed || (role === 'learner' && mayVote === false)) return [];
  const finding = `The control process of node ${name} may open ${limit} files, and needs ${needed} as a voter.`;
  const reason = `A voter connects to all ${members} members. A member that the leader cannot accept loses its lease.`;
  return [error('file-limits', finding, reason, remedies.raiseFileLimit(name))];
}
