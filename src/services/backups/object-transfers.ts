/** The handlers for the objects of site backups. No record and no data passes through the control process. */
import { randomBytes } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Output } from '../../api/admin.ts';
import type { AdminHandlers, Input, Stream } from '../../api/handlers.ts';
import { type JobControl, onAbort, startJob } from '../../api/jobs/job.ts';
import { TRANSFER_PROTOCOL } from '../../backup/objects/protocol.ts';
import { ArchipelagoError, retryUntil } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { RunJob } from '../../daemon/job/run.ts';
import { type IndexCaller, resumeDeletion } from '../../objects/control-process.ts';
import { OBJECT_TRANSFER_JOB } from './object-methods.ts';

/** Further transfers wait. */
const MAX_PROCESSES = 8;
const POLL_MS = 100;
/** How long an aborted process may take to release its generation. */
const ABORT_GRACE_MS = 8000;
const STALL_MS = 10 * 60_000;

interface TransferOptions {
  readonly config: NodeConfig;
  readonly runJob: RunJob;
  readonly files: IndexCaller;
}

type Direction = Input<'beginObjectTransfer'>['body']['direction'];

export function objectTransferHandlers(cluster: ClusterAccess, options: TransferOptions) {
  const transfers = new ObjectTransfers(cluster, options);
  return {
    beginObjectTransfer: ({ body }, { signal }) => transfers.begin(body.direction, signal),
    resumeObjectDeletion: ({ body }) =>
      startJob('resume-deletion', body.account ?? null, ({ signal }) =>
        resumeObjectDeletion(cluster, options.files, body, signal),
      ),
  } satisfies Partial<AdminHandlers>;
}

export async function resumeObjectDeletion(
  cluster: ClusterAccess,
  files: IndexCaller,
  request: Input<'resumeObjectDeletion'>['body'],
  signal?: AbortSignal,
): Promise<Output<'resumeObjectDeletion'>> {
  const { registry } = cluster;
  await cluster.barrier();
  // A request would create the index.
  return { buckets: registry.table() === null ? [] : await resumeDeletion(files, request, signal) };
}

class ObjectTransfers {
  private readonly cluster: ClusterAccess;
  private readonly options: TransferOptions;
  private running = 0;

  constructor(cluster: ClusterAccess, options: TransferOptions) {
    this.cluster = cluster;
    this.options = options;
  }

  async begin(direction: Direction, connection: AbortSignal): Promise<Stream<Output<'beginObjectTransfer'>>> {
    const { registry, clock } = this.cluster;
    const { clusterId, http } = this.options.config;
    const kind = `object-${direction}`;
    await this.cluster.barrier();
    // The store may have an index that the registry lacks.
    if (registry.table() === null && registry.awaitsAdoption)
      throw new ArchipelagoError('unavailable', `a ${direction} of objects must wait until the recovery is finished`, {
        hint: 'run `archipelago gc adopt`',
      });
    const value = { clusterId, protocol: TRANSFER_PROTOCOL, socket: null };
    if (direction === 'backup' && registry.table() === null)
      return { value, job: startJob(kind, null, async () => undefined) };
    const waiting = { clock, timeoutMs: Number.POSITIVE_INFINITY, intervalMs: POLL_MS, signal: connection };
    await retryUntil(waiting, () => this.running < MAX_PROCESSES && ++this.running);
    // The name is not longer than `admin.sock`, because socket paths are limited.
    const socket = join(dirname(http.socket), `.o${randomBytes(4).toString('hex')}`);
    const listening = Promise.withResolvers<void>();
    const job = startJob(kind, null, (control) => this.serve(direction, socket, control, listening.resolve));
    onAbort(connection, () => job.cancel(new ArchipelagoError('unavailable', 'the client disconnected')));
    await Promise.race([listening.promise, job.result]);
    return { value: { ...value, socket }, job };
  }

  private async serve(direction: Direction, socket: string, control: JobControl, listening: () => void): Promise<void> {
    const { registry, clock } = this.cluster;
    const { config, runJob } = this.options;
    const damage = registry.damageEntries();
    const request = { config, direction, socket, hasIndex: registry.table() !== null, damage };
    try {
      await runJob(OBJECT_TRANSFER_JOB, request, {
        handlers: {
          listening,
          progressed({ doneBytes: done }) {
            control.progress = { done, total: null, unit: 'bytes' };
          },
          confirmTenant: ({ account, accountId }) => this.confirmTenant(account, accountId),
        },
        clock,
        signal: control.signal,
        graceMs: ABORT_GRACE_MS,
        stallMs: STALL_MS,
        stalled: () =>
          new ArchipelagoError('timeout', `the ${direction} of objects has made no progress for ${STALL_MS / 1000} s`, {
            hint: 'run `archipelago doctor`',
          }),
      });
    } finally {
      this.running--;
      // The socket remains if no client has connected. One that cannot be removed does no harm.
      rm(socket, { force: true }).catch(() => undefined);
    }
  }

  private async confirmTenant(account: string, accountId: string): Promise<void> {
    await this.cluster.barrier();
    if (this.cluster.registry.account(account)?.accountId === accountId) return;
    throw new ArchipelagoError('conflict', `account '${account}' was removed or has passed to another tenant`, {
      hint: 'repeat the restore',
    });
  }
}
