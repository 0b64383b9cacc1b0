/** What the workers for full scans and for scoped GC cycles have in common. */

import {
  ArchipelagoError,
  abbreviate,
  type Clock,
  type ErrorBody,
  type LivenessEpoch,
  type Log,
} from '../../base/index.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { HangWatch } from '../../cluster/leases/hang-watch.ts';
import type { Propose } from '../../cluster/proposing.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { JobTable } from '../../gateway/admin/job-table.ts';
import type { Registry } from '../../registry/index.ts';
import type { Caller } from '../../rpc/index.ts';

/** The delay after a removal, which others often follow, and before the retry of an unfinished cycle. */
export const SOON_MS = 3000;
/** The time for the checkpoints before a cycle. It is shorter than the timeout of the call. */
export const CHECKPOINTS_MS = 8000;

/** Keeps the error of a cycle within the size of a registry command. */
const MAX_MESSAGE_LENGTH = 4000;

export interface GcWorkerOptions {
  readonly node: string;
  readonly config: Pick<NodeConfig, 'gc'>;
  readonly registry: Registry;
  /** This node's liveness epoch; null while its data process is starting. */
  readonly livenessEpoch: () => LivenessEpoch | null;
  /** Calls this node's data process. */
  readonly request: Caller<DataMethods>;
  readonly hang?: Pick<HangWatch, 'guard'>;
  readonly links: () => Pick<ClusterLinks, 'call'>;
  readonly propose: Propose;
  readonly jobs: Pick<JobTable, 'add'>;
  readonly clock: Clock;
  readonly log: Log;
}

export function recordable(error: ErrorBody): ErrorBody {
  return { ...error, message: abbreviate(error.message, MAX_MESSAGE_LENGTH) };
}

export function leadershipLost(node: string): ArchipelagoError {
  return new ArchipelagoError('unavailable', `node ${node} is no longer the leader`, {
    hint: 'the next leader starts another cycle',
  });
}
