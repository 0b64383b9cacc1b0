/** Runs the tasks of scheduled backups in simulated processes. The leader, its pool and the hosts are the real ones. */
import type { AdminClient } from '../../../../src/api/client/client.ts';
import { ArchipelagoError, type VolumeId } from '../../../../src/base/index.ts';
import type { Handlers } from '../../../../src/rpc/index.ts';
import { BackupProcesses } from '../../../../src/services/backups/processes.ts';
import type { WorkerContext, WorkerParent } from '../../../../src/services/schedules/backups/methods.ts';
import { TASKS } from '../../../../src/services/schedules/backups/tasks.ts';
import { replace } from '../planting.ts';
import type { Run } from '../run.ts';
import { BackupProcess } from './process.ts';

/** Precedes the backup of each volume, and may throw. */
type BackupHook = (volume: VolumeId) => Promise<void>;

/** Returns the function that undoes it. */
export function simulateWorkers(run: Run, beforeBackup: BackupHook): () => void {
  const { prototype } = BackupProcesses;
  return replace(prototype, prototype.start, function (_original, _kind, { call }, { handlers, signal }) {
    const parent = handlers as unknown as Handlers<WorkerParent>;
    const process = new BackupProcess(run);
    const worker = { call: { ...call, node: this.node }, signal, retentionFacts: () => parent.retentionFacts({}) };
    return process
      .start((context) => {
        const client = withHook(run, context.client, beforeBackup);
        return serveTasks(parent, { ...context, ...worker, client } as unknown as WorkerContext);
      })
      .finally(() => process.kill()) as never;
  });
}

export async function serveTasks(
  parent: Pick<Handlers<WorkerParent>, 'nextAssignment' | 'finished'>,
  context: WorkerContext,
): Promise<void> {
  const running: Promise<unknown>[] = [];
  for (let next = await parent.nextAssignment({}); next !== null; next = await parent.nextAssignment({}))
    for (const { number, kind, input } of next.tasks)
      running.push(
        TASKS[kind](input as never, context).then(
          (output) => parent.finished({ number, output }),
          (error: unknown) => parent.finished({ number, error: ArchipelagoError.from(error, kind).toBody() }),
        ),
      );
  await Promise.all(running);
}

function withHook({ registry }: Run, client: AdminClient, beforeBackup: BackupHook): AdminClient {
  async function open(id: string, input: { body: { volume: string; part?: string } }) {
    if (id === 'beginBackup' && input.body.part === undefined) {
      const record = registry.byId(Number(input.body.volume.slice('id:'.length)) as VolumeId)!;
      await beforeBackup(record.kind === 'volume' ? record.id : record.originId!);
    }
    return Reflect.apply(client.open, null, [id, input]);
  }
  return { request: client.request, open } as unknown as AdminClient;
}
