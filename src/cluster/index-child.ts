/**
 * Supervises the index process, which starts with the first request that needs it. The node's lease outlasts that
 * process, so this supervisor must end the ownership of one that has died (ADR 17).
 */

import type { IndexProbe } from '../api/probes.ts';
import { ArchipelagoError, type Clock, type Log, pause, type VolumeId, withTimeout } from '../base/index.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { ProcessWatch } from '../daemon/process-watch.ts';
import { isRunning, isStopped, type ProcessIdentity, signalProcess } from '../daemon/processes.ts';
import { SlowStart } from '../daemon/slow-start.ts';
import { Supervisor } from '../daemon/supervisor.ts';
import type { TaskQuery } from '../daemon/tasks.ts';
import type { VolumeRecord } from '../registry/index.ts';
import type { Caller, Channel, Handlers, LinePort, MemoryPort, MessagePort, ParametersOf } from '../rpc/index.ts';
import { INDEX_PROCESS, type IndexParentMethods, type IndexProcessMethods, type IndexState } from './index-methods.ts';
import type { ControlMethods } from './protocol.ts';

const PING_MS = 500;
/** The intervals without a response after which a process is killed, if a signal or a debugger has stopped it. */
const STOPPED_INTERVALS = 3;
/** A busy process gets longer: it has a low priority, and its successor would first have to replay the journal. */
const BUSY_INTERVALS = 60;
/** How long a request waits for the process to start. */
const START_TIMEOUT_MS = 30_000;
/** A longer start is reported as a fault, although it may continue. */
const LATE_START_MS = 120_000;

type IndexChannel = Channel<IndexParentMethods, IndexProcessMethods>;
type Notice = 'table' | 'registry' | 'lease' | 'liveness' | 'collected' | 'stopCollecting';

/** `pid` is null if the services run in the data process. */
export interface IndexInstance {
  readonly pid: number | null;
  readonly port: LinePort | MemoryPort;
}

export interface IndexChildOptions {
  readonly config: NodeConfig;
  readonly bootId: string;
  readonly launch: (env: NodeJS.ProcessEnv) => Promise<IndexInstance>;
  /** Sends a request to the control process. */
  readonly request: Caller<ControlMethods>;
  readonly state: () => Omit<IndexState, 'isDrained'>;
  /** Returns the registry's record of the object index. */
  readonly record: () => VolumeRecord | null;
  readonly ensureOwner: (id: VolumeId) => Promise<void>;
  /** Called when `socket` has changed. */
  readonly socketChanged: () => void;
  readonly clock: Clock;
  readonly log: Log;
}

export class IndexChild extends Supervisor<IndexParentMethods, IndexProcessMethods, IndexInstance['port']> {
  /** The socket on which the current process serves clients. */
  socket: string | null = null;
  /** The node was drained: it acquires the index only if no other node can. */
  isDrained = false;
  /** The garbage events of all index processes so far. */
  garbageEvents = 0;
  protected readonly peer = INDEX_PROCESS;
  protected readonly handlers: Handlers<IndexParentMethods>;
  private readonly options: IndexChildOptions;
  /** The process that has received the state, and must receive every later notice. */
  private active: IndexChannel | null = null;
  /** Resolves when a process is active, and is replaced when it exits. Null until one is needed. */
  private activation: PromiseWithResolvers<void> | null = null;
  /** The proposals of the current process whose outcome is not known yet. */
  private readonly proposals = new Set<Promise<unknown>>();
  /** Resolves when the ownership of the previous process has ended. */
  private released: Promise<void> = Promise.resolve();
  private readonly probes = new ProcessWatch<IndexProbe>(this, () => this.request('probe', {}), LATE_START_MS);

  constructor(options: IndexChildOptions) {
    super(options);
    this.options = options;
    const { request } = options;
    this.handlers = {
      propose: (command) => {
        const proposal = request('propose', command);
        this.proposals.add(proposal);
        return proposal.finally(() => this.proposals.delete(proposal));
      },
      barrier: (parameters) => request('barrier', parameters),
      copied: () => request('copied', {}),
      // The index process has no NBD clients.
      registerClients: () => undefined,
      placeElsewhere: () => undefined,
      ensureOwner: ({ id }) => options.ensureOwner(id),
      garbageEvent: () => void this.garbageEvents++,
    };
  }

  /** Starts the process if there is none. The caller's timeout applies. */
  readonly call: Caller<IndexProcessMethods> = (method, parameters) =>
    this.active?.request(method, parameters, Number.POSITIVE_INFINITY) ??
    this.whenActive().then(() => this.call(method, parameters));

  /** Must be called synchronously with each notice of the control process, so that their order is kept. */
  notify<Name extends Notice>(method: Name, parameters: ParametersOf<IndexProcessMethods, Name>): void {
    this.active?.notify(method, parameters);
  }

  /** Returns the previous sample, and requests the next. It starts no process. */
  sample(): IndexProbe {
    if (this.activation !== null) this.probes.sample();
    if (this.options.record() === null) return { state: 'unused' };
    const { state, error } = this.probes.probe;
    if (error === undefined) return this.probes.latest ?? { state: 'idle' };
    return { state: state === 'hung' ? state : 'failing', error: `the index process: ${error}` };
  }

  /** Returns the progress of a job, which is null without a process. */
  progress<Name extends 'collection' | 'indexProgress'>(method: Name) {
    return this.active?.request(method, {} as never) ?? null;
  }

  /** Returns the status of a check or a repair, which is null without a process. */
  task(query: TaskQuery) {
    return this.active?.request('task', query) ?? null;
  }

  /** Stops the GC cycle, even if it still waits for the process to start. */
  async stopCollecting(): Promise<void> {
    if (this.activation !== null) await this.call('stopCollecting', {});
  }

  async avoidIndex(): Promise<void> {
    this.isDrained = true;
    // If the process exits meanwhile, its successor starts as drained.
    await this.active?.request('avoidIndex', {}).catch(() => undefined);
  }

  endDrain(): void {
    this.isDrained = false;
    this.active?.notify('endDrain', {});
  }

  /** Lists the index while this node owns it, also on behalf of a process that has exited. */
  async owned(): Promise<{ id: VolumeId; clients: number }[]> {
    // A failure means that the process has exited.
    const owned = await this.active?.request('owned', {}).catch(() => undefined);
    const record = this.ownRecord();
    return owned ?? (record === null ? [] : [{ id: record.id, clients: 0 }]);
  }

  release(): Promise<void> {
    return this.active?.request('release', {}) ?? this.released;
  }

  /** Ends the process. If it has not released the index, this node's next start or the end of its lease does. */
  async stop(): Promise<void> {
    this.stopping = true;
    const { child } = this;
    this.kill();
    child?.port.close();
    await this.whenGone(child?.identity ?? null);
  }

  private async whenActive(): Promise<void> {
    const unavailable = (why: string) =>
      new ArchipelagoError('unavailable', `${this.peer.name} ${why}`, { hint: "try again, or see this node's log" });
    if (this.stopping) throw unavailable('has stopped');
    if (this.activation === null) {
      this.activation = Promise.withResolvers();
      this.launch().catch(() => undefined); // logged, and the next attempt follows
    }
    await withTimeout(this.activation.promise, START_TIMEOUT_MS, this.clock).catch(() => {
      throw unavailable(`has not started${this.startError === null ? '' : `: ${this.startError}`}`);
    });
  }

  protected spawn(env: NodeJS.ProcessEnv): Promise<IndexInstance> {
    return this.options.launch(env);
  }

  protected async initialize(channel: IndexChannel): Promise<void> {
    const { config, bootId, state, socketChanged } = this.options;
    const child = this.child!;
    const port: MessagePort = child.port;
    port.on('disconnect', () => this.deactivate());
    if (child.pid !== null) this.watch(channel, child.pid);
    const { socket } = await channel.request('start', { config, bootId });
    if (this.child !== child) return;
    // There is no await from here on, so no change falls between this state and the later notices.
    channel.notify('activate', { ...state(), isDrained: this.isDrained });
    this.active = channel;
    this.socket = socket;
    socketChanged();
    this.activation?.resolve();
  }

  private deactivate(): void {
    if (this.active === null) return;
    this.active = null;
    this.socket = null;
    this.activation = Promise.withResolvers();
    this.options.socketChanged();
  }

  /** Kills a stalled process. It counts intervals, so that a pause of the whole node is not held against the child. */
  private watch(channel: IndexChannel, pid: number): void {
    const { child, clock } = this;
    const start = new SlowStart(pid);
    let intervals = 0;
    const responded = () => {
      intervals = 0;
    };
    const check = () => {
      if (this.child !== child) return;
      if (!this.isStarted && start.excuses(PING_MS)) {
        clock.setTimer(PING_MS, check);
        return;
      }
      // A failure means that the process has exited.
      if (intervals++ === 0) channel.request('ping', {}).then(responded, () => undefined);
      if (intervals > BUSY_INTERVALS || (intervals > STOPPED_INTERVALS && isStopped(pid))) {
        this.log.error({ pid }, `${this.peer.name} is stalled: killing it`);
        this.kill();
        // The socket stays open while a thread is blocked in the kernel.
        child?.port.close();
      } else clock.setTimer(PING_MS, check);
    };
    clock.setTimer(PING_MS, check);
  }

  /** The successor starts only after the release, so it cannot take the epoch for its own and open the log under it. */
  protected override async retire(identity: ProcessIdentity | null): Promise<void> {
    if (identity !== null && isRunning(identity)) signalProcess(identity.pid, 'SIGKILL');
    const gone = this.whenGone(identity);
    this.released = this.releaseAfter(gone);
    await Promise.all([gone, this.released]);
  }

  private async releaseAfter(gone: Promise<void>): Promise<void> {
    await withTimeout(gone, 2 * this.options.config.lease.durationMs, this.clock).catch(() => {
      // The process is blocked in the kernel. Its last lease deadline has passed, and the next owner fences its writes.
    });
    // One of them may be an acquisition.
    await Promise.allSettled(this.proposals);
    for (let record = this.ownRecord(); record !== null && !this.stopping; record = this.ownRecord()) {
      try {
        await this.options.request('propose', { type: 'releaseUnclean', id: record.id, epoch: record.epoch });
      } catch (error) {
        // Usually the node's lease has expired meanwhile, which has ended the ownership too.
        this.log.info({ error: String(error) }, 'the object index was not released after its process had exited');
        await pause(this.clock, PING_MS);
      }
    }
  }

  /** An upgrade does not prevent a restart: `launchIndex` then avoids the new files. */
  protected override beforeRestart(): void {}

  private ownRecord(): VolumeRecord | null {
    const record = this.options.record();
    return record?.owner?.node === this.options.config.name ? record : null;
  }
}
