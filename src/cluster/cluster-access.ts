/**
 * The admin handlers' access to the cluster. Registry changes are proposed on this node. Work on a volume is done by
 * its owner, or by `dataNode` if it has none. Reads wait for a quorum, so they are linearizable across nodes.
 */
import {
  ArchipelagoError,
  type Clock,
  hasReason,
  type LivenessEpoch,
  type Log,
  retryUntil,
  silentLog,
  type VolumeId,
} from '../base/index.ts';
import type { RaftNode } from '../raft/index.ts';
import { type Command, type CommandValues, propose, type Registry, type VolumeRecord } from '../registry/index.ts';
import type { ParametersOf, ResultOf } from '../rpc/index.ts';
import type { ClusterLinks } from './cluster-links.ts';
import type { Fanout } from './fanout/fanout.ts';
import type { MemberStatus, Outcome, RelayedMethod } from './fanout/methods.ts';
import { callDirectly } from './fanout/relay.ts';
import type { HangWatch } from './leases/hang-watch.ts';
import type { NodeMethods } from './protocol.ts';
import { RetryQueues } from './retry-queues.ts';

const BARRIER_TIMEOUT_MS = 5000;
const PROPOSE_TIMEOUT_MS = 10_000;
/** How long a request follows an ownership that is moving. */
export const OWNER_TIMEOUT_MS = 10_000;
/** How long a command competes with other commands for one volume. */
export const CONTENTION_TIMEOUT_MS = 120_000;
/** How long a response waits for a node whose part is optional. */
const GATHER_TIMEOUT_MS = 1000;
export const RETRY_MS = 50;

export interface ClusterAccessOptions {
  readonly node: string;
  readonly clock: Clock;
  readonly log?: Log;
  readonly raft: Pick<RaftNode, 'propose' | 'readBarrier'>;
  readonly registry: Registry;
  readonly links: Pick<ClusterLinks, 'call' | 'memberNames'>;
  /** This node's liveness epoch; null while its data process is starting. */
  readonly livenessEpoch: () => LivenessEpoch | null;
  /** Without it, this node calls every member itself. */
  readonly fanout?: Fanout;
  readonly hang?: Pick<HangWatch, 'isHung' | 'refusal'>;
}

export class ClusterAccess {
  /** The name of this node. */
  readonly node: string;
  readonly clock: Clock;
  readonly log: Log;
  readonly raft: ClusterAccessOptions['raft'];
  readonly registry: Registry;
  readonly retries: RetryQueues;
  private readonly options: ClusterAccessOptions;

  constructor(options: ClusterAccessOptions) {
    this.options = options;
    this.node = options.node;
    this.clock = options.clock;
    this.log = options.log ?? silentLog;
    this.raft = options.raft;
    this.registry = options.registry;
    this.retries = new RetryQueues(options.clock);
  }

  propose<Type extends Command['type']>(command: Command & { type: Type }): Promise<CommandValues[Type]> {
    return propose<Type>(this.raft, command as Extract<Command, { type: Type }>, { timeoutMs: PROPOSE_TIMEOUT_MS });
  }

  /** Waits until the local registry is up to date. Rejects with `unavailable` if there is no quorum. */
  async barrier(): Promise<void> {
    await this.raft.readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
  }

  /** Returns the current record of a volume or snapshot, by name or as `id:42`. */
  async find(name: string): Promise<VolumeRecord> {
    await this.barrier();
    const record = this.registry.byName(name);
    if (record !== null) return record;
    const id = this.registry.idOf(name) ?? this.registry.trashed.named(name).at(-1);
    const isInTrash = id !== undefined && this.registry.recordById(id)?.trashed !== undefined;
    const renamed = this.registry.byReservedName(name);
    const hint = isInTrash
      ? 'it is in the trash; see `archipelago trash ls`'
      : 'list them with `archipelago volume ls`';
    throw new ArchipelagoError('not-found', `there is no volume or snapshot '${name}'`, {
      hint: renamed === null ? hint : `it was renamed to '${renamed.name}'; only NBD clients can use the old name`,
    });
  }

  /** The node for work that any data process can do: this one, unless its process is hung and another has a lease. */
  get dataNode(): string {
    if (!this.options.hang?.isHung) return this.node;
    const others = this.registry.nodes().filter(({ name, alive }) => alive && name !== this.node);
    return (others.find(({ drained }) => drained === undefined) ?? others[0])?.name ?? this.node;
  }

  /** True if this node's data process is hung, and no other can take its work. A retry would only delay the error. */
  get isStranded(): boolean {
    return this.options.hang?.isHung === true && this.dataNode === this.node;
  }

  /** Throws `unavailable` if this node's data process is hung. For work that no other node can do. */
  refuseIfHung(): void {
    if (this.options.hang?.isHung) throw this.options.hang.refusal();
  }

  /** Returns the node that owns a volume, or `dataNode` if it has no owner. */
  ownerOf({ owner }: VolumeRecord): string {
    return owner?.node ?? this.dataNode;
  }

  /** Makes an idempotent call on `dataNode`. If this node's data process hangs meanwhile, another node repeats it. */
  atDataNode<Name extends 'diff' | 'sealLogs'>(
    method: Name,
    parameters: ParametersOf<NodeMethods, Name>,
  ): Promise<ResultOf<NodeMethods, Name>> {
    const call = () => this.atNode(this.dataNode, method, parameters);
    if (this.options.hang === undefined) return call();
    return call().catch((error: unknown) => (hasReason(error, 'hung') ? call() : Promise.reject(error)));
  }

  /** Repeats `lookUp` and `call` while `call` fails with an error that `retryOn` selects. A failed lookup is final. */
  followOwner<Target, Result>(
    lookUp: () => Promise<Target>,
    call: (target: Target) => Promise<Result>,
    { timeoutMs = OWNER_TIMEOUT_MS, intervalMs = RETRY_MS, retryOn = mayRepeat } = {},
  ): Promise<Result> {
    const { clock } = this;
    let wasCalled = false;
    let startedMs = clock.nowMs();
    let deadlineMs = startedMs + timeoutMs;
    const mayRetry = (error: ArchipelagoError) => {
      // The attempt may have waited behind the command that moved the volume, or run long before its node hung.
      if (error.code === 'stale-epoch' || error.reason === 'hung') deadlineMs += clock.nowMs() - startedMs;
      return wasCalled && retryOn(error) && !this.isStranded && clock.nowMs() < deadlineMs;
    };
    const retry = { clock, timeoutMs: timeoutMs + CONTENTION_TIMEOUT_MS, intervalMs, retryOn: mayRetry };
    return retryUntil(retry, async () => {
      startedMs = clock.nowMs();
      wasCalled = false;
      const target = await lookUp();
      wasCalled = true;
      return call(target);
    });
  }

  /** Calls a node, which may be this one. */
  readonly atNode: ClusterLinks['call'] = (...call) => this.options.links.call(...call);

  /** Like `atNode`, but resolves to null if the call fails or times out. */
  tryNode<Name extends keyof NodeMethods>(
    node: string,
    method: Name,
    parameters: ParametersOf<NodeMethods, Name>,
    timeoutMs = GATHER_TIMEOUT_MS,
  ): Promise<ResultOf<NodeMethods, Name> | null> {
    // The caller reports the node as unresponsive, or does without its part.
    return this.atNode(node, method, parameters, timeoutMs).catch(() => null);
  }

  /** Calls many nodes, over standing links. Returns the outcomes in the order of `nodes`, and never rejects. */
  atNodes<Name extends RelayedMethod>(
    nodes: readonly string[],
    method: Name,
    parameters: (node: string) => ParametersOf<NodeMethods, Name>,
    timeoutMs = GATHER_TIMEOUT_MS,
  ): Promise<Outcome<ResultOf<NodeMethods, Name>>[]> {
    const { fanout, links } = this.options;
    const request = { method, calls: nodes.map((node) => ({ node, parameters: parameters(node) })), timeoutMs };
    return (fanout?.relay.gather(request) ?? callDirectly(links, this.clock, request)) as never;
  }

  /** Like `atNodes`, but returns the results, with null for each call that fails or times out. */
  async tryNodes<Name extends RelayedMethod>(
    nodes: readonly string[],
    method: Name,
    parameters: (node: string) => ParametersOf<NodeMethods, Name>,
  ): Promise<(ResultOf<NodeMethods, Name> | null)[]> {
    const outcomes = await this.atNodes(nodes, method, parameters);
    return outcomes.map((outcome) => ('error' in outcome ? null : outcome.value));
  }

  /** See `Fanout.reportedClients`. */
  async reportedClients(ids: readonly VolumeId[]): Promise<ReadonlyMap<string, readonly VolumeId[]>> {
    return this.options.fanout?.reportedClients(ids) ?? new Map();
  }

  /** See `Fanout.reportedStatuses`. */
  async reportedStatuses(): Promise<ReadonlyMap<string, MemberStatus>> {
    return this.options.fanout?.reportedStatuses() ?? new Map();
  }

  members(): string[] {
    return this.options.links.memberNames();
  }

  /** Waits until every responsive node has applied all commands that are committed now. Returns the other nodes. */
  async settle(timeoutMs?: number): Promise<string[]> {
    const nodes = this.members();
    const outcomes = await this.atNodes(nodes, 'settle', () => ({}), timeoutMs);
    return nodes.filter((_, place) => 'error' in outcomes[place]!);
  }

  /** Returns this node's liveness epoch. Throws `unavailable` while its data process is starting. */
  livenessEpoch(): LivenessEpoch {
    const livenessEpoch = this.options.livenessEpoch();
    if (livenessEpoch !== null) return livenessEpoch;
    throw new ArchipelagoError('unavailable', `node ${this.node} is starting`, { hint: 'try again in a second' });
  }

  /** Returns the wall-clock time in ISO 8601. */
  now(): string {
    return new Date(this.clock.wallMs()).toISOString();
  }
}

/** The node is no longer the owner, is unreachable, or cannot reach another node that it needs. */
export function hadNoEffect({ code }: ArchipelagoError): boolean {
  return code === 'stale-epoch' || code === 'unavailable';
}

/** Like `hadNoEffect`, or a hung data process has not responded to an idempotent call. */
export function mayRepeat(error: ArchipelagoError): boolean {
  return hadNoEffect(error) || error.reason === 'hung';
}

export function unknownNode(name: string): ArchipelagoError {
  return new ArchipelagoError('not-found', `there is no node '${name}'`, {
    hint: 'list them with `archipelago cluster status`',
  });
}
