/** The events of this node: connects the recorder and the streams to Raft, the peers and the admin API. */

import type { EventView, Output } from '../../api/admin.ts';
import type { AdminHandlers, Input } from '../../api/handlers.ts';
import { DEFAULT_LISTED_JOBS } from '../../api/jobs/limits.ts';
import { DEFAULT_LOAD_VOLUMES } from '../../api/load.ts';
import { type Role, SOCKET_CLIENT } from '../../api/roles.ts';
import { type Clock, type Log, withTimeout } from '../../base/index.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { RaftNode } from '../../raft/index.ts';
import type { Registry } from '../../registry/index.ts';
import { maySee } from './cursor.ts';
import { feedIntervalTicks } from './feed.ts';
import { logIndexOf } from './history.ts';
import { EventRecorder, type RecorderOptions } from './recorder.ts';
import { EventStreams } from './streams.ts';

/** Longer than an election, so that the death of a leader does not make the streams stale. */
const BARRIER_TIMEOUT_MS = 3000;
/** How long a listing waits for the history of the peers. */
const FILL_TIMEOUT_MS = 3000;

type ListQuery = Partial<Input<'listEvents'>['query']> & { limit: number };

export interface NodeEventsOptions extends Pick<RecorderOptions, 'limits'> {
  readonly node: string;
  readonly config: { readonly clusterId: string };
  readonly registry: Registry;
  readonly raft: () => Pick<RaftNode, 'readBarrier'>;
  readonly links: () => Pick<ClusterLinks, 'memberNames' | 'isConnected' | 'call'>;
  readonly clock: Clock;
  readonly log: Log;
}

export class NodeEvents {
  readonly recorder: EventRecorder;
  readonly streams: EventStreams;
  private readonly options: NodeEventsOptions;

  constructor(options: NodeEventsOptions) {
    this.options = options;
    const { node, config, links } = options;
    const { barrier } = this;
    this.streams = new EventStreams({ ...options, barrier, recorder: () => this.recorder });
    this.recorder = new EventRecorder({
      ...options,
      clusterId: config.clusterId,
      barrier,
      peers: () =>
        links()
          .memberNames()
          .filter((name) => name !== node)
          .sort((a, b) => Number(links().isConnected(b)) - Number(links().isConnected(a))),
      fetch: (peer, request) => links().call(peer, 'eventHistory', request),
      changed: this.streams.wake,
    });
  }

  /** Offers the results of these operations to the streams. */
  addFeeds(handlers: AdminHandlers): void {
    const context = { principal: SOCKET_CLIENT, signal: new AbortController().signal, requestId: 'events' };
    const query = { limit: DEFAULT_LOAD_VOLUMES, sort: 'iops' } as const;
    const intervalTicks = () => feedIntervalTicks(this.options.links().memberNames().length);
    this.streams.addFeed('cluster', { read: () => handlers.clusterStatus({}, context) });
    this.streams.addFeed('jobs', {
      read: () => handlers.listJobs({ query: { limit: DEFAULT_LISTED_JOBS } }, context),
      intervalTicks,
    });
    this.streams.addFeed('load', {
      read: () => handlers.clusterLoad({ query }, context),
      repeats: true,
      intervalTicks,
    });
  }

  async list({ limit, before, after, skipRoutine }: ListQuery, role: Role): Promise<Output<'listEvents'>> {
    const { isFilling } = this.recorder;
    const history = skipRoutine ? this.recorder.notable : this.recorder.history;
    // Without a quorum, each further page of a listing would wait for the barrier's timeout.
    const isOlderPage = before !== undefined && !isFilling && (history.indexIn(before) ?? Infinity) <= history.head;
    const stale = !isOlderPage && !(await this.catchUp());
    const from = after === undefined ? history.floor : history.indexIn(after);
    const isKnown = from !== null && from <= history.head;
    const upTo = before === undefined ? history.head : (history.indexIn(before) ?? 0) - 1;
    const events: EventView[] = [];
    for (const event of history.backwards(upTo)) {
      if (events.length > limit || (isKnown && logIndexOf(event) <= from)) break;
      if (maySee(role, event)) events.push(event);
    }
    return {
      events: events.slice(0, limit),
      more: events.length > limit,
      lastId: history.idAt(history.head),
      stale,
      gap: !isKnown || from < history.floor,
    };
  }

  /** Returns false if there is no quorum. */
  private async catchUp(): Promise<boolean> {
    try {
      await this.barrier();
    } catch {
      return false;
    }
    // After the timeout, the response has the part of the history that the node has by then.
    await withTimeout(this.recorder.filled(), FILL_TIMEOUT_MS, this.options.clock).catch(() => undefined);
    return true;
  }

  private readonly barrier = async (): Promise<void> =>
    this.options.raft().readBarrier({ timeoutMs: BARRIER_TIMEOUT_MS });
}

export function eventHandlers(events: NodeEvents) {
  return {
    followEvents: async ({ query }, context) => events.streams.open(query, context),
    listEvents: ({ query }, { principal }) => events.list(query, principal.role),
  } satisfies Partial<AdminHandlers>;
}
