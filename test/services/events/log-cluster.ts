/** Nodes with real registries, recorders and streams over one log. The test decides how far each has applied it. */
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { StreamMessage } from '../../../src/api/events.ts';
import { type Principal, SOCKET_CLIENT } from '../../../src/api/roles.ts';
import { ArchipelagoError, nextTurn } from '../../../src/base/index.ts';
import type { HistoryRequest } from '../../../src/cluster/history-messages.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { type Command, Registry } from '../../../src/registry/index.ts';
import { NodeEvents, type NodeEventsOptions } from '../../../src/services/events/events.ts';
import { memoryLog } from '../../support/memory-log.ts';

type Options = Partial<Pick<NodeEventsOptions, 'limits' | 'config'>>;

export class LogCluster {
  readonly clock = new ManualClock();
  readonly entries: Uint8Array[] = [];
  readonly nodes = new Map<string, LogNode>();
  readonly logged = memoryLog();
  readonly options: Options;

  constructor(options: Options = {}) {
    this.options = options;
  }

  commit(...commands: Command[]): void {
    this.entries.push(...commands.map(encodeCommand));
  }

  /** Starts or restarts a node from the state at an index. */
  start(name: string, index = 0): LogNode {
    this.nodes.get(name)?.stop();
    const node = new LogNode(this, name, index);
    this.nodes.set(name, node);
    return node;
  }

  /** Lets the time pass, and the streams send what they have. */
  async settle(elapsedMs = 0): Promise<void> {
    this.clock.advance(elapsedMs);
    for (let turn = 0; turn < 3; turn++) await nextTurn();
  }
}

export class LogNode {
  readonly registry = new Registry();
  readonly events: NodeEvents;
  applied = 0;
  hasQuorum = true;
  /** The error with which the node responds to its peers. */
  peerError: 'unavailable' | 'invalid-argument' | null = null;
  private readonly cluster: LogCluster;
  private readonly stopped = new AbortController();
  private barriers: { index: number; resolve(): void }[] = [];

  constructor(cluster: LogCluster, node: string, index: number) {
    this.cluster = cluster;
    const call = async (peer: string, _method: string, request: HistoryRequest) => {
      const { peerError, events } = cluster.nodes.get(peer)!;
      if (peerError !== null) throw new ArchipelagoError(peerError, 'no history');
      return structuredClone(events.recorder.serve(request));
    };
    this.events = new NodeEvents({
      node,
      config: { clusterId: 'test' },
      registry: this.registry,
      raft: () => ({ readBarrier: () => this.barrier() }),
      links: () => ({ memberNames: () => [...cluster.nodes.keys()], isConnected: () => true, call: call as never }),
      clock: cluster.clock,
      log: cluster.logged.log,
      ...cluster.options,
    });
    this.load(index);
    this.events.recorder.leaderChanged('leader');
  }

  /** Replaces the state, as a snapshot does. */
  load(index: number): void {
    const state = new Registry();
    for (let at = 1; at <= index; at++) state.apply(this.cluster.entries[at - 1]!, at, 1);
    this.registry.load(state.entries());
    this.applied = index;
    this.events.recorder.loaded(index);
    this.apply(0);
  }

  apply(count = Number.POSITIVE_INFINITY): void {
    const { entries } = this.cluster;
    for (const entry of entries.slice(this.applied, this.applied + count))
      this.registry.apply(entry, ++this.applied, 1);
    this.events.recorder.applied(this.applied);
    for (const { index, resolve } of this.barriers) if (index <= this.applied) resolve();
    this.barriers = this.barriers.filter(({ index }) => index > this.applied);
  }

  /** Opens a stream, which ends with `close` or with the node. */
  follow(query: { after?: string | undefined; include?: string } = {}, principal: Principal = SOCKET_CLIENT) {
    const closed = new AbortController();
    const signal = AbortSignal.any([closed.signal, this.stopped.signal]);
    const source = this.events.streams.open(query, { principal, signal, requestId: 'test' });
    const stream = { messages: [] as StreamMessage[], comments: 0, isBlocked: false, close: () => closed.abort() };
    const ended = source(async (messages) => {
      if (stream.isBlocked) await new Promise(() => undefined);
      stream.messages.push(...messages);
      if (messages.length === 0) stream.comments++;
    });
    return Object.assign(stream, { ended });
  }

  stop(): void {
    this.stopped.abort();
    this.events.recorder.stop();
  }

  private async barrier(): Promise<void> {
    if (!this.hasQuorum) throw new ArchipelagoError('unavailable', 'no quorum');
    const index = this.cluster.entries.length;
    if (index > this.applied) await new Promise<void>((resolve) => this.barriers.push({ index, resolve }));
  }
}
