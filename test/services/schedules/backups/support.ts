/** Backup runs on simulated nodes. Everything is production code, except for the processes of the workers. */
import { onTestFinished, vi } from 'vitest';
import { Cluster } from '../../../../chaos/sim/model/cluster/cluster.ts';
import type { AdminRequest } from '../../../../src/api/client/client.ts';
import { ArchipelagoError, type ErrorCode, pause } from '../../../../src/base/index.ts';
import type { BackupTask, Maintenance, Share, WorkerSetup } from '../../../../src/cluster/backup-worker-methods.ts';
import { LATEST_LEVEL } from '../../../../src/registry/index.ts';
import type { Handlers } from '../../../../src/rpc/index.ts';
import type { TargetCall } from '../../../../src/services/backups/methods.ts';
import { BackupProcesses } from '../../../../src/services/backups/processes.ts';
import type { WorkerParent } from '../../../../src/services/schedules/backups/methods.ts';

export const NODES = ['n1', 'n2', 'n3'];
export const scheduleId = '0123456789abcdef';
const errorOf = (code: ErrorCode) => new ArchipelagoError(code, code);

interface TaskInput {
  readonly ids: number[];
  readonly keepsInterrupted: boolean;
  readonly busyIds?: string[];
  readonly share?: Share | null;
}

class FakeWorkers {
  readonly backups: { node: string; id: number; location: string; run: string | null }[] = [];
  /** The `busyIds` of each final catalog. */
  readonly omissions: string[][] = [];
  /** The rate of each running process. */
  readonly running = new Set<{ rate: number | null }>();
  /** The ids of the volumes whose backups have started. */
  readonly attempts: number[] = [];
  /** The shares of the sweeps that have started. */
  readonly sweeps: Share[] = [];
  readonly steps: string[] = [];
  readonly processes = new Map<string, { parent: Handlers<WorkerParent>; rate: number | null; crash(): void }>();
  readonly unreachable = new Set<string>();
  /** By volume id. */
  readonly errors = new Map<number, ErrorCode>();
  durationMs = (_id: number) => 2000;
  freeSpace = (_keepsInterrupted: boolean) => 0;
  sweepMs = 0;
  sweepResult: Partial<Maintenance> = {};
  isFollowed = false;
  lastId = 0;
  brokenNode = '';
  isFull = false;
  mostInFlight = 0;
  private inFlight = 0;
  private readonly cluster: Cluster;

  constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  readonly start = async (call: TargetCall, handlers: Handlers<WorkerParent>) => {
    const node = call.node.name;
    if (this.unreachable.has(node)) throw errorOf('not-found');
    const ended = new AbortController();
    const { promise: crashed, reject } = Promise.withResolvers<never>();
    const process = { parent: handlers, rate: null as number | null, crash: () => reject(errorOf('timeout')) };
    this.processes.set(node, process);
    this.running.add(process);
    try {
      for (;;) {
        const assignment = await Promise.race([handlers.nextAssignment({}), crashed]);
        if (assignment === null) return;
        process.rate = assignment.bytesPerSecond;
        for (const task of assignment.tasks)
          void this.perform(task, call, ended.signal).then(
            (output) => output && handlers.finished({ ...task, output }),
          );
      }
    } finally {
      ended.abort();
      this.running.delete(process);
      if (this.processes.get(node) === process) this.processes.delete(node);
    }
  };

  private async perform({ kind, input }: BackupTask, call: TargetCall, signal: AbortSignal) {
    const { node, target, schedule } = call as TargetCall & WorkerSetup;
    const [{ location }, run] = [target, schedule.runningSince];
    const { clock } = this.cluster.nodes.get(node.name)!.services.cluster;
    const { ids, keepsInterrupted, busyIds = [], share } = input as TaskInput;
    this.steps.push(kind);
    const finished = this.backups
      .filter((each) => each.location === location && each.run === run)
      .map(({ id }) => [String(id)]);
    const { isFollowed, lastId } = this;
    if (kind === 'survey')
      return { targetKey: scheduleId, backupIds: [], finished, promotions: [], isFollowed, lastId };
    if (kind === 'finishCatalog') this.omissions.push(busyIds);
    if (kind.endsWith('Catalog')) return this.isFull ? [{ volume: null, error: errorOf('no-space').toBody() }] : [];
    const freedBytes = kind === 'freeSpace' ? this.freeSpace(keepsInterrupted) : 0;
    const restorable = finished.flat();
    if (freedBytes > 0) this.isFull = false;
    const result = { pruned: 0, freedBytes, restorable, isSuspended: false, verification: null, errors: [] };
    if (share && share.to > share.from) {
      this.sweeps.push(share);
      await pause(clock, this.sweepMs, signal);
      return signal.aborted ? null : { ...result, ...this.sweepResult };
    }
    if (kind !== 'backUp') return result;
    if (node.name === this.brokenNode) return [errorOf('io-error').toBody()];
    const id = ids[0]!;
    this.attempts.push(id);
    this.mostInFlight = Math.max(this.mostInFlight, ++this.inFlight);
    await pause(clock, this.durationMs(id), signal);
    this.inFlight--;
    if (signal.aborted) return null;
    this.isFull ||= this.errors.get(id) === 'no-space';
    if (this.errors.has(id)) return [errorOf(this.errors.get(id)!).toBody()];
    this.backups.push({ node: node.name, id, location, run });
    return [null];
  }
}

export async function setUp(settings = {}) {
  const cluster = new Cluster({ collectsByItself: false });
  const { time } = cluster;
  const workers = new FakeWorkers(cluster);
  const spy = vi.spyOn(BackupProcesses.prototype, 'start').mockImplementation(function (
    this: BackupProcesses,
    _,
    { call },
    options,
  ) {
    return workers.start({ ...call, node: this.node }, options.handlers as never);
  });
  onTestFinished(() => {
    for (const name of cluster.names) cluster.kill(name);
    spy.mockRestore();
  });
  for (const name of NODES) await time.until(cluster.start(name));
  const node = cluster.nodes.get('n2')!;
  const api = ((...call: unknown[]) => time.until(Reflect.apply(node.admin.request, null, call))) as AdminRequest;
  await node.propose({ type: 'raiseLevel', level: LATEST_LEVEL });
  const labels = { tier: 'gold' };
  for (const name of 'abcdef') await api('createVolume', { body: { name, size: 1 << 20, labels } });
  const basics = { scheduleId, name: 's', labels, cron: '@daily', keep: 2, createdAt: new Date(0).toISOString() };
  await node.propose({
    type: 'createSchedule',
    schedule: { ...basics, target: { location: '/t', id: 't' }, ...settings },
  });
  const schedule = () => cluster.log.registry.schedules.get(scheduleId)!;
  const until = async (isReached: () => boolean) => {
    while (!isReached()) await time.pass(500);
  };
  const finish = () => until(() => schedule().runningSince === null).then(() => schedule().last!);
  const start = () => api('runSchedule', { name: 's' });
  return {
    ...{ cluster, node, time, api, workers, schedule, until, finish },
    begin: () => start().then(() => until(() => workers.steps.includes('backUp'))),
    kill(name: string) {
      // The simulation stops only the timers of a killed node.
      vi.spyOn(cluster.nodes.get(name)!.services.cluster, 'atNode').mockReturnValue(
        new Promise<never>(() => undefined),
      );
      cluster.kill(name);
    },
    run: () => start().then(finish),
    job: async () => (await api('listJobs')).jobs.find(({ kind }) => kind === 'schedule')!,
    usedNodes: () => [...new Set(workers.backups.map((backup) => backup.node))].sort(),
    backedUp: () =>
      workers.backups
        .map(({ id }) => id)
        .sort()
        .join(''),
  };
}
