/**
 * Derives the events from the log entries that this node applies, so every node has the same events under the same ids.
 * The history is kept in memory. A node that has loaded a state instead of applying entries copies it from its peers.
 */

import { ArchipelagoError, type Clock, CoalescedRuns, type Log, pause, retryUntil } from '../../base/index.ts';
import type { HistoryRequest, HistoryResponse } from '../../cluster/history-messages.ts';
import type { AppliedCommand, Command, Registry } from '../../registry/index.ts';
import { CLASS_EVENTS } from './class-events.ts';
import { CLUSTER_EVENTS, describeElection, describeVoters } from './cluster-events.ts';
import { type Describer, type Describers, type Description, fieldsOf } from './description.ts';
import { HEALTH_EVENTS } from './health-events.ts';
import { EventHistory, seriesOf } from './history.ts';
import { LostOwners } from './lost-owners.ts';
import { SCHEDULE_EVENTS } from './schedule-events.ts';
import { SITE_EVENTS } from './site-events.ts';
import { STANDBY_EVENTS } from './standby-events.ts';
import { TRASH_EVENTS } from './trash-events.ts';
import { VOLUME_EVENTS } from './volume-events.ts';

/** A new command needs an entry, or this is a type error. */
const DESCRIBERS: Describers = {
  ...VOLUME_EVENTS,
  ...TRASH_EVENTS,
  ...CLUSTER_EVENTS,
  ...SCHEDULE_EVENTS,
  ...HEALTH_EVENTS,
  ...SITE_EVENTS,
  ...STANDBY_EVENTS,
  ...CLASS_EVENTS,
};
/** Each history keeps `capacity` events. A page is small enough to be encoded in about a millisecond. */
const LIMITS = { capacity: 10_000, pageEvents: 500 };
const MAX_PEERS = 4;
/** After a start, the link to a peer may be established a little later than the one to the leader. */
const CONNECT_ATTEMPTS = 4;
const RETRY_MS = 200;

export interface RecorderOptions {
  readonly clusterId: string;
  readonly registry: Registry;
  readonly clock: Clock;
  readonly log: Log;
  /** Resolves when this node has applied everything that was committed before the call. */
  readonly barrier: () => Promise<void>;
  /** Returns the other members, the most promising first. */
  readonly peers: () => readonly string[];
  readonly fetch: (peer: string, request: HistoryRequest) => Promise<HistoryResponse>;
  /** Called when the history has changed. It runs inside Raft's events, and must not throw. */
  readonly changed: () => void;
  readonly limits?: typeof LIMITS;
}

export class EventRecorder {
  readonly history: EventHistory;
  /** The events that are not routine. One run of a large schedule can displace them from `history`. */
  readonly notable: EventHistory;
  private readonly histories: readonly EventHistory[];
  private readonly options: RecorderOptions;
  private readonly pageEvents: number;
  private readonly lostOwners = new LostOwners();
  private readonly fills = new CoalescedRuns(() => this.fill());
  private readonly stopped = new AbortController();
  private loads = 0;
  private filledLoads = 0;
  /** Entries after this index may have been applied long after their commit. Null while the node follows a leader. */
  private lateAfter: number | null = null;
  private hasLeader = false;

  constructor(options: RecorderOptions) {
    this.options = options;
    const { capacity, pageEvents } = options.limits ?? LIMITS;
    this.history = new EventHistory(capacity);
    this.notable = new EventHistory(capacity, { skipsRoutine: true });
    this.histories = [this.history, this.notable];
    this.pageEvents = pageEvents;
    options.registry.onCommand((applied) => this.commandApplied(applied));
    options.registry.onRollback((rollback) => options.log.error({ ...rollback }, 'a log entry was rolled back'));
  }

  /** True from the load of a state until the peers have been asked for the events that precede it. */
  get isFilling(): boolean {
    return this.filledLoads < this.loads;
  }

  /** Resolves when the copying that is in progress has ended. */
  async filled(): Promise<void> {
    if (this.isFilling) await this.fills.inFlight;
  }

  /** The registry was replaced by its state at `index`: at the start, or by a snapshot. */
  loaded(index: number): void {
    this.restart(index);
    this.loads++;
    this.lateAfter = index;
    if (this.hasLeader) void this.fills.run();
  }

  applied(index: number): void {
    for (const history of this.histories) history.head = index;
    this.options.changed();
  }

  termStarted(index: number, term: number, leader: string | null): void {
    this.record(index, describeElection(leader, term));
  }

  votersChanged(index: number, voters: readonly string[], previous: readonly string[]): void {
    this.record(index, describeVoters(voters, previous));
  }

  leaderChanged(leader: string | null): void {
    this.hasLeader = leader !== null;
    this.lateAfter ??= this.history.head;
    if (this.hasLeader) void this.fills.run();
  }

  /** Serves a peer's `fetch`. */
  serve({ upTo, withLostOwners, skipRoutine }: HistoryRequest): HistoryResponse {
    const page = (skipRoutine ? this.notable : this.history).page(upTo, this.pageEvents);
    return { page, lostOwners: withLostOwners ? this.lostOwners.all() : [] };
  }

  stop(): void {
    this.stopped.abort();
  }

  private restart(index: number): void {
    const { clusterId, registry } = this.options;
    for (const history of this.histories) history.restart(seriesOf(clusterId, registry.incarnation), index);
  }

  private commandApplied(applied: AppliedCommand): void {
    const { command, index } = applied;
    const { registry, log } = this.options;
    if (command.type === 'recover') this.restart(index - 1);
    const describe = DESCRIBERS[command.type] as Describer<Command['type']> | null;
    try {
      const description = describe?.(applied, { registry, lostOwners: this.lostOwners });
      if (description) this.record(index, description);
    } catch (error) {
      // An exception would stop every node at this entry, at each start. Clients get a `reset` instead.
      log.error({ err: error, index, command: command.type }, 'cannot derive the event of a log entry');
      this.restart(index);
    }
  }

  private record(index: number, description: Description): void {
    const { type, ...fields } = fieldsOf(description);
    const time = new Date(this.options.clock.wallMs()).toISOString();
    const event = { id: this.history.idAt(index), type, time, ...fields };
    for (const history of this.histories) history.add(event);
  }

  /** Catches up with the leader, and then takes from the peers what the history lacks. Never rejects. */
  private async fill(): Promise<void> {
    const { barrier, clock, peers, changed } = this.options;
    const { signal } = this.stopped;
    const retry = { clock, signal, timeoutMs: Number.POSITIVE_INFINITY, intervalMs: RETRY_MS, retryOn: () => true };
    // It rejects only when the node stops.
    await retryUntil(retry, barrier).catch(() => undefined);
    const { loads, lateAfter } = this;
    if (signal.aborted || lateAfter === null) return;
    this.lateAfter = null;
    let remaining = peers().slice(0, MAX_PEERS);
    for (let attempt = 1; ; attempt++) {
      const unreachable: string[] = [];
      for (const peer of remaining) if (!(await this.copyFrom(peer, lateAfter))) unreachable.push(peer);
      remaining = unreachable;
      if (remaining.length === 0 || attempt === CONNECT_ATTEMPTS || !this.isFilling || !this.history.isShort) break;
      await pause(clock, RETRY_MS, signal);
    }
    this.filledLoads = loads;
    changed();
  }

  /** Returns false if the peer is not connected. */
  private async copyFrom(peer: string, lateAfter: number): Promise<boolean> {
    try {
      for (const history of this.histories) await this.copyHistory(history, peer, lateAfter);
      return true;
    } catch (error) {
      // A peer that times out or fails is not asked again.
      return ArchipelagoError.from(error, 'copying events').code !== 'unavailable';
    }
  }

  /** Copies from the newest event backwards. */
  private async copyHistory(history: EventHistory, peer: string, lateAfter: number): Promise<void> {
    const skipRoutine = history.skipsRoutine;
    let request = { upTo: history.head, withLostOwners: this.isFilling && !skipRoutine };
    while (request.upTo > 0) {
      const { page, lostOwners } = await this.options.fetch(peer, { ...request, skipRoutine });
      if (!history.merge(page)) break;
      for (const lost of lostOwners) this.lostOwners.add(lost);
      const isCompared = page.floor <= Math.max(lateAfter, history.floor);
      if (page.events.length < this.pageEvents || (isCompared && !history.isShort)) break;
      request = { upTo: isCompared ? history.floor : page.floor, withLostOwners: false };
    }
  }
}
