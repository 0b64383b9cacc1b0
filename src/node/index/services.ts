/** The parts of an index process that need no socket: the object index, its repairs, and garbage collection. */

import {
  ArchipelagoError,
  type Clock,
  CoalescedRuns,
  type FairTurns,
  type LivenessEpoch,
  type Log,
  supports,
  type VolumeId,
} from '../../base/index.ts';
import type { BlockStore } from '../../blocker/index.ts';
import {
  type ChargedCall,
  INDEX_PARENT,
  type IndexParentMethods,
  type IndexProcessMethods,
  type IndexState,
  type StartIndex,
} from '../../cluster/index-methods.ts';
import type { IndexCall, RegistryNotice, RegistryTable } from '../../cluster/protocol.ts';
import { Tasks } from '../../daemon/tasks.ts';
import { PageCache } from '../../mapper/index.ts';
import {
  chargedAccount,
  dependsOnLevel,
  IndexOwner,
  IndexRepairs,
  type IndexReport,
  isChange,
  isLightCall,
} from '../../objects/index-process.ts';
import { keptSnapshotsOf } from '../../recovery/log-inspection.ts';
import type { Command, VolumeRecord } from '../../registry/index.ts';
import { type Caller, Channel, fromJson, type Handlers, type MessagePort, toJson } from '../../rpc/index.ts';
import { GcRuns } from '../../services/gc/runs.ts';
import { ScopeMembers } from '../../services/gc/scope-members.ts';
import { IndexMonitor } from '../../services/probes/index-monitor.ts';
import { NodeLease, type RegistryPort } from '../../volume/index.ts';

export interface IndexEnvironment {
  readonly store: BlockStore;
  readonly log: Log;
  /** Orders the calls of all gateways by account. Absent in a simulation, in which work takes no time. */
  readonly turns?: FairTurns;
  /** Serves the clients on this node. Returns the path of the socket, or null if there is none. */
  readonly listen: (serve: (call: IndexCall) => Promise<unknown>) => Promise<string | null>;
}

/** Serves the data process at the other end of `port`. `open` is called for its `start`. */
export function serveIndex(
  port: MessagePort,
  clock: Clock,
  open: (start: StartIndex) => Promise<IndexEnvironment>,
): void {
  let running: IndexServices | null = null;
  const index = (): IndexServices => {
    if (running === null) throw new Error("the index process received a call before 'start'");
    return running;
  };
  const tasks = new Tasks();
  const checked = (report: IndexReport) => index().monitor.checked(report);
  const handlers: Handlers<IndexProcessMethods> = {
    async start(start) {
      const { listen, ...environment } = await open(start);
      running = new IndexServices({ ...start, ...environment, clock, request: channel.request });
      return { socket: await listen((call) => index().serve(call)) };
    },
    activate: (state) => index().activate(state),
    table: (table) => index().replaceAll(table),
    registry: (notice) => index().update(notice),
    lease: ({ livenessEpoch, deadlineMs }) => index().lease.extend(livenessEpoch, deadlineMs),
    liveness: ({ livenessEpoch }) => index().begin(livenessEpoch),
    ping: () => undefined,
    probe: () => index().monitor.sample(),
    relay: (request) => index().serve(fromJson(request)).then(toJson),
    own: () => index().owner.own(),
    release: () => index().owner.release(),
    owned: () => index().owner.owned(),
    avoidIndex: () => index().owner.stopAcquiring(),
    endDrain: () => index().owner.resumeAcquiring(),
    checkIndex: (request) =>
      tasks.run(request, (task) => index().repairs.check(request.record, task, request.roles).then(checked)),
    repairIndex: (request) => tasks.run(request, (task) => index().repairs.repair(request.record, task).then(checked)),
    task: (query) => tasks.status(query),
    indexProgress: () => index().repairs.progress,
    keptSnapshots: (query) => keptSnapshotsOf(index().store, query),
    collect: (cycle) => index().gcRuns.collect(cycle),
    stopCollecting: () => index().gcRuns.stop(),
    scopeOwners: ({ removals }) => index().gcRuns.scopeOwners(removals),
    collectRemovals: ({ begun, removals }) => index().gcRuns.collectRemovals(begun, removals),
    stopRemovals: () => index().gcRuns.stopRemovals(),
    collection: () => index().gcRuns.progress,
    collected: () => index().store.closeIdle(),
  };
  const channel: Channel<IndexProcessMethods, IndexParentMethods> = new Channel(port, handlers, INDEX_PARENT, clock);
}

interface IndexServicesOptions extends StartIndex, Omit<IndexEnvironment, 'listen'> {
  readonly clock: Clock;
  /** Sends a request to the data process. */
  readonly request: Caller<IndexParentMethods>;
}

class IndexServices {
  readonly store: BlockStore;
  readonly lease: NodeLease;
  readonly owner: IndexOwner;
  readonly repairs: IndexRepairs;
  readonly monitor: IndexMonitor;
  readonly gcRuns: GcRuns;
  private readonly turns: FairTurns | undefined;
  private readonly records = new Map<VolumeId, VolumeRecord>();
  private readonly scopes = new ScopeMembers();
  private readonly barriers: CoalescedRuns;
  private livenessEpoch = 0 as LivenessEpoch;
  private level = 0;

  constructor({ config, bootId, store, clock, log, request, turns }: IndexServicesOptions) {
    this.turns = turns;
    this.store = store;
    this.barriers = new CoalescedRuns(() => request('barrier', {}));
    this.lease = new NodeLease(clock, config.ioTimeoutMs);
    // The method table cannot express which result type belongs to which command.
    const registry: RegistryPort = { propose: (command: Command) => request('propose', command) as Promise<never> };
    const records = async () => {
      // The response follows the notices of all changes that were committed before the call.
      await request('barrier', {});
      return [...this.records.values()];
    };
    const context = {
      node: config.name,
      livenessEpoch: () => this.livenessEpoch,
      level: () => this.level,
      limits: config.accountLimits,
      lease: () => this.lease.current,
      registry,
      records,
      blockStore: store,
      pageCache: new PageCache(),
      // The call fails only if the data process has exited, which changes the registry.
      onGarbageEvent: () => void request('garbageEvent', {}).catch(() => undefined),
      bootId,
      clock,
      log,
    };
    this.owner = new IndexOwner(context);
    this.repairs = new IndexRepairs(context, this.owner);
    this.monitor = new IndexMonitor({ ...context, owner: this.owner });
    this.gcRuns = new GcRuns({
      store,
      bootId,
      records,
      scopeMembers: async (removals) => {
        await request('barrier', {});
        return this.scopes.of(removals);
      },
      own: (id) => request('ensureOwner', { id }),
      config: config.gc,
      copied: () => request('copied', {}),
      clock,
      log,
    });
  }

  activate({ livenessEpoch, deadlineMs, isDrained, ...table }: IndexState): void {
    this.begin(livenessEpoch);
    this.lease.extend(livenessEpoch, deadlineMs);
    this.replaceAll(table);
    if (isDrained) void this.owner.stopAcquiring();
  }

  begin(livenessEpoch: LivenessEpoch): void {
    this.livenessEpoch = livenessEpoch;
    this.lease.begin(livenessEpoch);
  }

  replaceAll({ volumes, level }: Pick<RegistryTable, 'volumes' | 'level'>): void {
    this.level = level;
    this.records.clear();
    this.scopes.clear();
    for (const record of volumes) this.scopes.put(record);
    for (const record of volumes) this.records.set(record.id, record);
    this.owner.update(volumes.find(({ kind }) => kind === 'table') ?? null);
  }

  update(notice: RegistryNotice): void {
    if ('volume' in notice) {
      this.records.set(notice.volume.id, notice.volume);
      this.scopes.put(notice.volume);
      if (notice.volume.kind === 'table') this.owner.update(notice.volume);
    } else if ('removed' in notice) {
      this.scopes.delete(this.records.get(notice.removed));
      this.records.delete(notice.removed);
    } else if ('level' in notice) this.level = notice.level;
  }

  serve(call: ChargedCall): Promise<unknown> {
    // Without an id, a retry could apply the change twice.
    if (isChange(call.name))
      return Promise.reject(new ArchipelagoError('unavailable', `the change '${call.name}' has no request id`));
    if (supports(this.level, 'completeRevocations') || !dependsOnLevel(call)) return this.serveInTurn(call);
    // A gateway that has seen a higher level relies on its rules. See ADR 50.
    return this.barriers.run().then(
      () => this.serveInTurn(call),
      (cause) => Promise.reject(new ArchipelagoError('unavailable', 'cannot confirm the feature level', { cause })),
    );
  }

  private serveInTurn(call: ChargedCall): Promise<unknown> {
    if (this.turns === undefined) return this.monitor.serve(call);
    const { name, request, payer } = call;
    return this.turns
      .next(payer ?? chargedAccount(name, request), isLightCall(name, request))
      .then(() => this.monitor.serve(call));
  }
}
