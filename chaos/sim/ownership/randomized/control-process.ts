/** The control process of a simulated node, assembled as in `src/node/control`. */

import { ArchipelagoError, type ErrorBody, type Prng, silentLog } from '../../../../src/base/index.ts';
import { ClusterAccess, type ClusterAccessOptions } from '../../../../src/cluster/cluster-access.ts';
import type { DataChannel } from '../../../../src/cluster/data-child.ts';
import { NodeLeases } from '../../../../src/cluster/leases/leases.ts';
import { NodeLiveness } from '../../../../src/cluster/leases/liveness.ts';
import { proposeUntilKnown } from '../../../../src/cluster/proposing.ts';
import {
  type ControlMethods,
  DATA_PROCESS,
  type DataMethods,
  type NodeMethods,
} from '../../../../src/cluster/protocol.ts';
import { SealWorker } from '../../../../src/cluster/seal-worker.ts';
import { RaftNode, type RaftStorage } from '../../../../src/raft/index.ts';
import {
  type Command,
  type CommandValues,
  LATEST_LEVEL,
  Registry,
  type VolumeRecord,
} from '../../../../src/registry/index.ts';
import {
  Channel,
  type Handlers,
  type MessagePort,
  type ParametersOf,
  type ResultOf,
} from '../../../../src/rpc/index.ts';
import { type DrainResult, drain } from '../../../../src/services/nodes/drain.ts';
import { lockHandlers } from '../../../../src/services/volumes/locks.ts';
import { revertVolume } from '../../../../src/services/volumes/reverting.ts';
import type { Host } from '../../host.ts';
import { type LocalAdmin, localAdmin } from '../../local-admin.ts';
import { onTransmit } from '../../raft/inside.ts';
import { startWorkers } from '../../workers.ts';
import type { Setting } from './setting.ts';

const VOLUME = 'v';
const BARRIER_MS = 2_000;
const OPERATION_TIMEOUT_MS = 20_000;

export const RAFT_FRAME = 0;
const CALL_FRAME = 1;
const ANSWER_FRAME = 2;

/** The production RPC methods that this simulation uses. */
type Methods = Pick<
  NodeMethods,
  'heartbeat' | 'settle' | 'release' | 'own' | 'handOver' | 'snapshot' | 'stats' | 'sealLogs'
>;

interface CallFrame {
  readonly id: number;
  readonly method: keyof Methods;
  readonly parameters: never;
}

interface AnswerFrame {
  readonly id: number;
  readonly method: string;
  readonly value?: unknown;
  readonly error?: ErrorBody;
}

export interface ControlProcessOptions {
  readonly name: string;
  readonly host: Host;
  readonly setting: Setting;
  readonly random: Prng;
  readonly openStorage: () => Promise<RaftStorage>;
  readonly send: (to: string, frame: Uint8Array, kind: string) => void;
  /** Starts a data process in place of the previous one, and returns its port. */
  readonly startData: () => MessagePort;
  readonly endData: () => void;
  readonly isDataStopped: () => boolean;
  readonly fatal: (error: Error) => void;
  readonly applied: (control: ControlProcess) => void;
}

/** The components that a planted bug can patch. */
export interface ControlBugTarget {
  readonly name: string;
  readonly raft: RaftNode;
  readonly leases: NodeLeases;
  readonly registry: Registry;
  readonly host: Host;
}

export class ControlProcess implements ControlBugTarget {
  readonly name: string;
  readonly registry = new Registry();
  readonly host: Host;
  raft!: RaftNode;
  leases!: NodeLeases;
  private readonly life: NodeLiveness;
  private access!: ClusterAccess;
  private locks!: LocalAdmin;
  private channel: DataChannel | null = null;
  private readonly options: ControlProcessOptions;
  private readonly calls = new Map<number, (answer: AnswerFrame) => void>();
  private nextCall = 1;
  private sending = '';

  constructor(options: ControlProcessOptions) {
    this.options = options;
    this.name = options.name;
    this.host = options.host;
    this.life = new NodeLiveness({
      node: options.name,
      registry: this.registry,
      log: silentLog,
      leases: () => this.leases ?? null,
      propose: (command) => this.propose(command),
      restartData: () => this.options.endData(),
    });
  }

  async start(): Promise<void> {
    const { name, host, setting, random, openStorage } = this.options;
    const seals = new SealWorker({
      registry: this.registry,
      clock: host.clock,
      log: silentLog,
      sealLogs: (seals) => this.toData('sealLogs', { seals }),
    });
    const workers = startWorkers({ registry: this.registry, clock: host.clock }, seals);
    this.raft = await RaftNode.open({
      id: name,
      directory: '',
      bootstrap: [],
      stateMachine: this.registry,
      transport: { send: (to, frame) => this.send(to, RAFT_FRAME, frame, this.sending) },
      clock: host.clock,
      log: silentLog,
      random,
      tickMs: setting.tickMs,
      heartbeatTicks: 1,
      electionTicks: setting.electionTicks,
      keepEntries: setting.keepEntries,
      snapshotChunkBytes: 2_000,
      openStorage,
      onLeaderChange: (leader) => {
        this.leases?.leaderChanged();
        workers.leaderChanged(leader === name);
      },
      onApplied: (index) => {
        this.leases?.applied(index);
        this.options.applied(this);
      },
      fatal: this.options.fatal,
    });
    onTransmit(this.raft, (_to, kind) => {
      this.sending = kind;
    });
    this.leases = this.makeLeases();
    this.registry.onChange((change) => this.life.registryChanged(change));
    this.access = new ClusterAccess({
      node: name,
      clock: host.clock,
      raft: this.raft,
      registry: this.registry,
      livenessEpoch: () => this.life.livenessEpoch,
      links: {
        memberNames: () => this.registry.nodes().map((node) => node.name),
        call: this.atNode.bind(this) as ClusterAccessOptions['links']['call'],
      },
    });
    this.locks = localAdmin(lockHandlers(this.access));
  }

  private makeLeases(): NodeLeases {
    const { name, host, setting } = this.options;
    return new NodeLeases({
      node: name,
      timing: setting.timing,
      renewMs: setting.renewMs,
      clock: host.clock,
      log: silentLog,
      raft: this.raft,
      registry: this.registry,
      send: (leader, heartbeat) => this.call(leader, 'heartbeat', heartbeat, setting.timing.leaseMs),
      pingData: () => this.life.pingData(),
      isDataStopped: this.options.isDataStopped,
      onDeadline: (livenessEpoch, deadlineMs) => this.life.notifyDeadline(livenessEpoch, deadlineMs),
    });
  }

  /** Mirrors the production `activate`. Rejects if the data process dies first. */
  async startData(): Promise<void> {
    const { name } = this.options;
    const port = this.options.startData();
    const channel = new Channel<Pick<ControlMethods, 'propose'>, DataMethods>(
      port,
      {
        propose: (command) => this.propose(command),
      },
      DATA_PROCESS,
      this.host.clock,
    );
    if (!this.options.setting.cacheBytes) {
      // Only a disk cache uses the stamp, and each message draws a delay, which would shift the recorded seeds.
      const notify = channel.notify.bind(channel);
      channel.notify = (method, ...rest) => {
        if (method !== 'cacheStamp') notify(method, ...rest);
      };
    }
    this.channel = null;
    this.life.end();
    await channel.request('ping', {});
    const peerId = `12D3KooW${name.repeat(44).slice(0, 44)}`.replace(/[0OIl]/g, 'x');
    await this.life.begin(channel, {
      type: 'startNode',
      name,
      peerId,
      controlAddresses: [],
      dataAddresses: [],
      version: '1.0.0',
    });
    this.channel = channel;
  }

  propose<Type extends Command['type']>(command: Extract<Command, { type: Type }>): Promise<CommandValues[Type]> {
    return proposeUntilKnown<Type>(this.raft, this.host.clock, command);
  }

  get isLeader(): boolean {
    return this.raft.status().role === 'leader';
  }

  // ---- admin requests ----

  async find(name = VOLUME): Promise<VolumeRecord> {
    await this.raft.readBarrier({ timeoutMs: BARRIER_MS });
    const record = this.registry.byName(name);
    if (record === null) throw new ArchipelagoError('not-found', 'there is no volume yet');
    return record;
  }

  async migrate(to: string): Promise<unknown> {
    const { id, owner } = await this.find();
    if (owner === null) return this.atNode(to, 'own', { id });
    return this.atNode(owner.node, 'handOver', { id, to });
  }

  async snapshot(name: string): Promise<VolumeRecord> {
    const { id, owner } = await this.find();
    return this.atNode(owner?.node ?? this.name, 'snapshot', { id, name, volumeName: VOLUME });
  }

  /** Finishes an upgrade first, so that some runs raise the feature level under faults. */
  async revert(snapshot: string): Promise<VolumeRecord> {
    if (this.registry.level < LATEST_LEVEL)
      await this.propose<'raiseLevel'>({ type: 'raiseLevel', level: LATEST_LEVEL });
    return revertVolume(this.access, VOLUME, snapshot);
  }

  open(shared: boolean): Promise<unknown> {
    return this.locks.request('openVolume', { name: VOLUME, body: { shared } });
  }

  close(): Promise<unknown> {
    return this.locks.request('closeVolume', { name: VOLUME });
  }

  lock(): Promise<unknown> {
    return this.locks.request('lockVolume', { name: VOLUME });
  }

  unlock(force: boolean): Promise<unknown> {
    return this.locks.request('unlockVolume', { name: VOLUME, body: { force } });
  }

  drain(targets: readonly string[]): Promise<DrainResult> {
    return drain({
      child: { request: (method, parameters) => this.toData(method, parameters) },
      targets,
      last: false,
      clock: this.host.clock,
      log: silentLog,
    });
  }

  // ---- links between control processes ----

  receive(from: string, frame: Uint8Array): void {
    const body = frame.subarray(1);
    if (frame[0] === RAFT_FRAME) {
      this.raft.receive(from, body);
      return;
    }
    const text = new TextDecoder().decode(body);
    if (frame[0] === CALL_FRAME) void this.answer(from, JSON.parse(text) as CallFrame);
    else {
      const answer = JSON.parse(text) as AnswerFrame;
      this.calls.get(answer.id)?.(answer);
    }
  }

  private async answer(from: string, { id, method, parameters }: CallFrame): Promise<void> {
    const answer: AnswerFrame = await this.serve(method, parameters).then(
      (value) => ({ id, method, value }),
      (error: unknown) => ({ id, method, error: ArchipelagoError.from(error, method).toBody() }),
    );
    this.send(from, ANSWER_FRAME, new TextEncoder().encode(JSON.stringify(answer)), `${method} answer`);
  }

  private readonly methods: Handlers<Methods> = {
    heartbeat: (heartbeat) => this.leases.renew(heartbeat),
    settle: async () => {
      await this.raft.readBarrier({ timeoutMs: BARRIER_MS });
      await this.toData('ping', {});
    },
    release: (request) => this.toData('release', request),
    own: (request) => this.toData('own', request),
    handOver: (request) => this.toData('handOver', request),
    snapshot: (request) => this.toData('snapshot', request),
    sealLogs: (request) => this.toData('sealLogs', request),
    stats: (request) => this.toData('stats', request),
  };

  private async serve<Name extends keyof Methods>(
    method: Name,
    parameters: ParametersOf<Methods, Name>,
  ): Promise<ResultOf<Methods, Name>> {
    return this.methods[method](parameters);
  }

  private toData<Name extends keyof DataMethods>(
    method: Name,
    parameters: ParametersOf<DataMethods, Name>,
  ): Promise<ResultOf<DataMethods, Name>> {
    if (this.channel !== null) return this.channel.request(method, parameters);
    return Promise.reject(new ArchipelagoError('unavailable', 'the data process is being started'));
  }

  private atNode<Name extends keyof Methods>(
    node: string,
    method: Name,
    parameters: ParametersOf<Methods, Name>,
    timeoutMs = OPERATION_TIMEOUT_MS,
  ): Promise<ResultOf<Methods, Name>> {
    return node === this.name ? this.serve(method, parameters) : this.call(node, method, parameters, timeoutMs);
  }

  private call<Name extends keyof Methods>(
    to: string,
    method: Name,
    parameters: ParametersOf<Methods, Name>,
    timeoutMs: number,
  ): Promise<ResultOf<Methods, Name>> {
    const id = this.nextCall++;
    return new Promise((resolve, reject) => {
      const timer = this.host.clock.setTimer(timeoutMs, () => {
        this.calls.delete(id);
        reject(new ArchipelagoError('timeout', `node ${to} did not respond to '${method}'`));
      });
      this.calls.set(id, ({ value, error }) => {
        timer.cancel();
        this.calls.delete(id);
        if (error) reject(ArchipelagoError.fromBody(error));
        else resolve(value as ResultOf<Methods, Name>);
      });
      this.send(to, CALL_FRAME, new TextEncoder().encode(JSON.stringify({ id, method, parameters })), method);
    });
  }

  private send(to: string, kind: number, body: Uint8Array, what: string): void {
    const frame = new Uint8Array(body.byteLength + 1);
    frame[0] = kind;
    frame.set(body, 1);
    this.options.send(to, frame, what);
  }
}
