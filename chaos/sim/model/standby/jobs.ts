/** Runs the followers and the backup workers of both sites in simulated processes, under the real job runner. */
import type { Output } from '../../../../src/api/admin.ts';
import type { Input, Stream } from '../../../../src/api/handlers.ts';
import { ChunkIndex } from '../../../../src/backup/chunks/chunk-index.ts';
import type { ClusterContext } from '../../../../src/backup/context.ts';
import { listRuns } from '../../../../src/backup/site/runs.ts';
import { ArchipelagoError, type VolumeId } from '../../../../src/base/index.ts';
import type { TaskOutcome } from '../../../../src/cluster/backup-worker-methods.ts';
import { jobRunner } from '../../../../src/daemon/job/run.ts';
import { type JobContext, type JobServer, jobServer } from '../../../../src/daemon/job/serve.ts';
import { memoryPorts } from '../../../../src/rpc/index.ts';
import { BACKUP_JOB } from '../../../../src/services/backups/methods.ts';
import { BackupProcesses } from '../../../../src/services/backups/processes.ts';
import { BACKUP_WORKER_JOB } from '../../../../src/services/schedules/backups/methods.ts';
import { Follower } from '../../../../src/services/standby/follower/follower.ts';
import { type Link, STANDBY_JOB } from '../../../../src/services/standby/methods.ts';
import { BackupProcess, type Session } from '../backups/process.ts';
import { serveTasks } from '../backups/workers.ts';
import type { Node } from '../cluster/node.ts';
import { replace } from '../planting.ts';
import type { Capture, Pair, Site } from './sites.ts';

const never = () => new Promise<never>(() => undefined);

export class JobProcess extends BackupProcess {
  readonly site: Site;
  /** The name of its job. */
  readonly kind: string;
  /** Set while the process is suspended. */
  suspended: PromiseWithResolvers<void> | null = null;
  /** Its next request to the target fails. */
  failsOnce = false;
  private readonly ended = Promise.withResolvers<void>();

  constructor(site: Site, kind: string, node = site.anyNode()) {
    super(site, node);
    this.site = site;
    this.kind = kind;
    site.processes.add(this);
  }

  override kill(): void {
    this.dieWithNode();
    super.kill();
  }

  /** Closes nothing, because the node that would clean up is gone too. */
  dieWithNode(): void {
    this.site.processes.delete(this);
    this.host.crash();
    this.ended.resolve();
  }

  override async gate(request: string): Promise<void> {
    const { site } = this;
    if (site.pair.trap?.(this, request)) this.suspended = Promise.withResolvers();
    await this.suspended?.promise;
    if (site.intercept !== null) await site.intercept(this, request);
    const isToTarget = /^(read|write|stat|list|remove) /.test(request);
    if (isToTarget && this.failsOnce) {
      this.failsOnce = false;
      throw new ArchipelagoError('unavailable', 'the target has dropped the request');
    }
    if (isToTarget && site.outage !== null) {
      if (site.outage.fails) throw new ArchipelagoError('unavailable', 'the target is down');
      await site.outage.end.promise;
    }
    if (!site.processes.has(this)) await never();
  }

  protected override async begin(id: string, input: object, start: () => Promise<Stream<Session>>) {
    const { site } = this;
    if (id !== 'beginBackup' && id !== 'beginBackupGroup') return start();
    while (site.changing !== null) await site.changing;
    if (!site.processes.has(this)) await never();
    const recorded = start().then((stream) => {
      if (id === 'beginBackup') this.recordBackupOf(input as Input<typeof id>, stream.value as Output<typeof id>);
      else this.recordGroup(input as Input<typeof id>, stream.value as Output<typeof id>);
      return stream;
    });
    const inFlight: Promise<unknown> = Promise.race([Promise.allSettled([recorded]), this.ended.promise]).then(() =>
      site.snapshotting.delete(inFlight),
    );
    site.snapshotting.add(inFlight);
    return recorded;
  }

  private recordBackupOf({ body }: Input<'beginBackup'>, { id }: Output<'beginBackup'>): void {
    const { groupSnapshots, pair } = this.site;
    pair.backups.set(id, groupSnapshots.get(body.volume) ?? this.capture([body.volume])[0]!);
  }

  private recordGroup({ body }: Input<'beginBackupGroup'>, { snapshotIds }: Output<'beginBackupGroup'>): void {
    for (const [place, capture] of this.capture(body.volumes).entries())
      this.site.groupSnapshots.set(`id:${snapshotIds[place]}`, capture);
  }

  private capture(names: readonly string[]): Capture[] {
    const { site } = this;
    const ids = names.map((name) => Number(name.slice('id:'.length)) as VolumeId);
    const images = new Map(ids.map((id) => [id, site.volumes.get(id)!.image]));
    const instant = { number: site.uniqueNumber(), atMs: site.pair.nowMs, images };
    return ids.map((volumeId) => ({ volumeId, instant }));
  }
}

/** These replace only how the real jobs open their target and reach their node. */
function serversOf(process: JobProcess): Record<string, JobServer> {
  const open = <Result>(
    { signal }: Pick<JobContext<unknown>, 'signal'>,
    work: (context: ClusterContext) => Promise<Result>,
  ) =>
    process
      .start((context) => work({ ...context, signal }))
      .catch((error: unknown) => {
        if (!(error instanceof ArchipelagoError) || error.code === 'internal') process.site.pair.failure ??= error;
        throw error;
      });
  return {
    [BACKUP_JOB.name]: jobServer(BACKUP_JOB, ({ operation }, job) =>
      open<unknown>(job, async (context) => {
        if (operation === 'listRuns') return listRuns(context);
        return { id: await context.target.identity.initialize(), isEncrypted: false, warnings: [] };
      }),
    ),
    [BACKUP_WORKER_JOB.name]: jobServer(BACKUP_WORKER_JOB, ({ call }, job) =>
      open(job, (context) => {
        const parent = {
          nextAssignment: () => job.request('nextAssignment', {}),
          finished: (outcome: TaskOutcome) => job.notify('finished', outcome),
        };
        const chunks = new ChunkIndex(context.target, call.expectedChunks);
        return serveTasks(parent, {
          ...context,
          chunks,
          call,
          retentionFacts: () => job.request('retentionFacts', {}),
        });
      }),
    ),
    [STANDBY_JOB.name]: jobServer(STANDBY_JOB, ({ call: { clusterId } }, job) =>
      open(job, async (context) => {
        const request: typeof job.request = (method, ...rest) =>
          process.gate(method).then(() => job.request(method, ...rest));
        const onProgress = () => job.notifyProgress('progressed', {});
        const link: Link = { bytesPerSecond: null, throttledMs: 0, inFlow: (_, send) => send() };
        await new Follower({ ...context, onProgress, request, link, clusterId, checkTarget: async () => {} }).run();
      }),
    ),
  };
}

function runnerOf(site: Site, node: Node) {
  return jobRunner((name) => {
    const process = new JobProcess(site, name, node);
    const [port, jobPort] = memoryPorts();
    serversOf(process)[name]!(jobPort, { clock: process.host.clock, openNode: never, lowerCpuPriority() {} });
    const kill = () => {
      if (site.processes.has(process)) process.kill();
      port.close();
    };
    return { port, ended: never(), kill };
  });
}

/** Returns the function that undoes it. */
export function simulateJobs({ sites }: Pair): () => void {
  const { prototype } = BackupProcesses;
  return replace(prototype, prototype.start, function (original, ...call) {
    for (const site of sites) {
      const node = site.cluster.nodes.get(this.node.name);
      if (node?.services.cluster.clock !== this['clock']) continue;
      Reflect.set(this, 'runJob', runnerOf(site, node));
      return original(...call);
    }
    // The node was killed.
    return never();
  });
}

/** Runs a backup command of an operator. */
export function runCommand<Result>(site: Site, work: (context: ClusterContext) => Promise<Result>): Promise<Result> {
  const process = new JobProcess(site, 'command');
  return process.start(work).finally(() => process.kill());
}

export function killNode(site: Site, name: string): void {
  for (const process of site.processes) if (process.node.name === name) process.dieWithNode();
  site.cluster.kill(name);
}
