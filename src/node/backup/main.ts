/**
 * The backup process runs one operation on a backup target, as a client of its node's admin API and NBD socket. Neither
 * compression nor a hanging mount can therefore delay the control process.
 */
import { AdminClient } from '../../api/client.ts';
import type { TransferProgress } from '../../api/transfer-job.ts';
import type { ClusterContext } from '../../backup/context.ts';
import { createBackup } from '../../backup/create.ts';
import { INCOMPLETE, initializeTarget, randomId } from '../../backup/format.ts';
import { listBackups } from '../../backup/list.ts';
import { removeBackups } from '../../backup/remove.ts';
import { restoreBackup } from '../../backup/restore.ts';
import { withTarget } from '../../backup/target.ts';
import { verifyBackups } from '../../backup/verify.ts';
import { ArchipelagoError } from '../../base/index.ts';
import { systemClock as clock } from '../../daemon/clock.ts';
import { lowerCpuPriority } from '../../daemon/cpu-priority.ts';
import { becomeJobProcess, throttled } from '../../daemon/job-process.ts';
import { Channel, type Handlers } from '../../rpc/index.ts';
import {
  BACKUP_PARENT,
  type BackupParentMethods,
  type BackupProcessMethods,
  type TargetCall,
} from '../../services/backups/methods.ts';
import { checkTarget, explainFailure } from '../../services/backups/target-checks.ts';

const controller = new AbortController();

const handlers: Handlers<BackupProcessMethods> = {
  prepare: (call) => atTarget(call, prepare),
  list: (call) => atTarget(call, listBackups),
  create: (call) => transfer(call, (context) => createBackup(call, context)),
  verify: (call) => transfer(call, (context) => verifyBackups(call.ids, context)),
  remove: (call) => transfer(call, (context) => removeBackups(call.ids, context, call)),
  restore: (call) => transfer(call, (context) => restoreBackup(call, context)),
  abort: () => controller.abort(new ArchipelagoError('cancelled', 'the operation was stopped')),
};
const channel: Channel<BackupProcessMethods, BackupParentMethods> = new Channel(
  process,
  handlers,
  BACKUP_PARENT,
  clock,
);

becomeJobProcess();

/** A query keeps its priority, because it has a short timeout. */
const transfer: typeof atTarget = (call, work) => {
  lowerCpuPriority();
  return atTarget(call, work);
};

async function atTarget<Result>(call: TargetCall, work: (context: ClusterContext) => Promise<Result>): Promise<Result> {
  const { signal } = controller;
  const client = new AdminClient(call.node.adminSocket, clock);
  const onProgress = throttled((progress: TransferProgress) => channel.notify('progressed', progress));
  try {
    return await withTarget(call.target.location, { clock, signal }, async (target) => {
      await checkTarget(target, call.target);
      return work({ target, clock, signal, client, onProgress });
    });
  } catch (error) {
    throw explainFailure(error, call);
  }
}

async function prepare({ target }: ClusterContext): Promise<string> {
  const id = await initializeTarget(target);
  const probe = `${INCOMPLETE}/${randomId()}`;
  await target.write(probe, Buffer.from(id));
  await target.remove(probe);
  return id;
}
