/**
 * What `/metrics` tells, gathered anew for each scrape: what the registry, Raft and the links say here, what this
 * process has counted, and what the data process has. docs/reference/metrics.md explains each of our own.
 */
import { collectDefaultMetrics, Registry as MetricsRegistry } from 'prom-client';
import type { AccountView } from '../../../api/admin.ts';
import { type Clock, withTimeout } from '../../../base/index.ts';
import type { RaftNode } from '../../../raft/index.ts';
import type { Registry } from '../../../registry/index.ts';
import { FAILURES, IO_NAMES } from '../../../volume/index.ts';
import type { DataFigures, NodeStatus } from '../../protocol.ts';
import type { AccountList } from '../admin/accounts.ts';
import type { ClusterLinks } from '../cluster-links.ts';
import type { CollectionSchedule } from '../jobs/collection-schedule.ts';
import type { NodeLife } from '../leases/life.ts';
import type { ControlCounts } from './counts.ts';
import { counter, gauge, histogram, known, type MetricFamily, type Sample } from './exposition.ts';

/** How long a scrape waits for the data process, and for each other node. */
const ANSWER_MS = 1000;
/**
 * The accounts that use the most space get their own series. All others are summed under `OTHER_ACCOUNTS`, which is no
 * valid name.
 */
const MAX_ACCOUNT_SERIES = 100;
const OTHER_ACCOUNTS = '_other';

export interface MetricSources {
  readonly version: string;
  readonly node: string;
  readonly clock: Clock;
  readonly registry: Pick<Registry, 'collection' | 'nodes' | 'table' | 'volumes'>;
  readonly accounts: Pick<AccountList, 'list'>;
  readonly schedule: Pick<CollectionSchedule, 'seen'>;
  readonly raft: Pick<RaftNode, 'status'>;
  readonly links: Pick<ClusterLinks, 'memberNames' | 'isConnected' | 'call'>;
  readonly counts: ControlCounts;
  readonly life: Pick<NodeLife, 'expirations'>;
  /** Whether this node has a lease and serves. */
  readonly isReady: () => boolean;
  readonly store: () => Promise<NodeStatus['store']>;
  /** Asks the data process. */
  readonly dataFigures: () => Promise<DataFigures>;
}

/** What had to be asked for. */
interface Asked {
  readonly store: NodeStatus['store'];
  /** Null when the data process has not answered in time. */
  readonly data: DataFigures | null;
  /** By node; `ANSWER_MS` for one that has not answered in time. */
  readonly roundTrips: readonly (readonly [node: string, elapsedMs: number])[];
  readonly accounts: readonly AccountView[];
}

export class NodeMetrics {
  readonly contentType: string;
  /** Of this process, as every program on Node.js tells them. */
  private readonly process = new MetricsRegistry();
  private readonly sources: MetricSources;

  constructor(sources: MetricSources) {
    this.sources = sources;
    this.contentType = this.process.contentType;
    collectDefaultMetrics({ register: this.process, eventLoopMonitoringPrecision: 1000 });
  }

  /** Ends in little more than `ANSWER_MS`, whoever is silent. */
  async metrics(): Promise<string> {
    const ours = new MetricsRegistry();
    for (const metric of await this.told()) ours.registerMetric(known(metric));
    return `${await this.process.metrics()}\n${await ours.metrics()}`;
  }

  /** Our own. */
  async told(): Promise<MetricFamily[]> {
    const asked = await this.ask();
    const { data } = asked;
    return [
      ...this.ofNode(asked),
      ...this.ofRaft(),
      ...this.ofLinks(asked),
      ...(data === null ? [] : ofIo(data)),
      ...ofStore(asked),
      this.lostWrites(),
      ...ofAccounts(asked.accounts),
      ...this.ofCollection(),
    ];
  }

  private async ask(): Promise<Asked> {
    const { clock, links, node, store, dataFigures, registry } = this.sources;
    const others = links.memberNames().filter((name) => name !== node && links.isConnected(name));
    const roundTrip = async (name: string) => {
      const askedMs = clock.nowMs();
      await links.call(name, 'drainState', {}, ANSWER_MS).catch(() => undefined); // its time counts all the same
      return [name, clock.nowMs() - askedMs] as const;
    };
    let data: DataFigures | null = null;
    const figures = dataFigures().then((told) => {
      data = told;
    });
    const [room, roundTrips, accounts] = await Promise.all([
      store(),
      Promise.all(others.map(roundTrip)),
      // A scrape must not make this node take over an object index that has no owner.
      registry.table()?.owner ? this.sources.accounts.list(ANSWER_MS) : [],
      withTimeout(figures, ANSWER_MS, clock).catch(() => undefined), // shown as a silent data process
    ]);
    return { store: room, data, roundTrips, accounts };
  }

  private ofNode({ data }: Asked): MetricFamily[] {
    const { version, node, counts, life, isReady } = this.sources;
    return [
      gauge('build_info', 'Always 1; its labels say what runs.', [{ value: 1, labels: { version, node } }]),
      gauge(
        'data_process_up',
        '1 when the data process has answered this scrape; what it counts is missing otherwise.',
        data === null ? 0 : 1,
      ),
      gauge('lease_valid', '1 while this node serves and has a lease.', isReady() ? 1 : 0),
      counter('lease_lost_total', 'Leases of this node that ended while it ran.', life.expirations),
      counter(
        'takeovers_total',
        'Volumes that this node has from an owner who had not given them up.',
        counts.takeovers,
      ),
      ...(data === null ? [] : [gauge('nbd_clients', 'NBD clients that are attached.', data.clients)]),
    ];
  }

  private ofRaft(): MetricFamily[] {
    const { raft, links, node, counts, registry } = this.sources;
    const { leader, term, appliedIndex, voters } = raft.status();
    const isUp = (name: string) => name === node || links.isConnected(name);
    const lives = registry.nodes().map(({ name, livenessEpoch }) => ({ value: livenessEpoch, labels: { node: name } }));
    return [
      // A learner goes on believing in a leader that is gone.
      gauge('raft_has_leader', '1 while this node hears a leader.', leader !== null && isUp(leader) ? 1 : 0),
      gauge('raft_term', 'The term of the leader.', term),
      counter('raft_leader_changes_total', 'Elections whose end this node has heard of.', counts.leaderChanges),
      gauge('raft_applied_index', 'The last entry of the log that this node has applied.', appliedIndex),
      histogram('raft_log_sync_seconds', 'How long the log took to be on the disk.', [
        { labels: {}, figures: counts.syncs.figures()[0]! },
      ]),
      gauge('cluster_voters', 'Nodes that vote.', voters.length),
      gauge(
        'cluster_voters_up',
        'Nodes that vote and have a link to this one, which counts as well.',
        voters.filter(isUp).length,
      ),
      counter('node_lives_total', 'How often a node began with nothing: started, or had lost its lease.', lives),
    ];
  }

  private ofLinks({ data, roundTrips }: Asked): MetricFamily[] {
    const { links, node } = this.sources;
    const others = links.memberNames().filter((name) => name !== node);
    const ups = [
      ...others.map((peer) => ({ peer, process: 'control', isUp: links.isConnected(peer) })),
      ...(data?.links ?? []).map((link) => ({ ...link, process: 'data' })),
    ];
    const up = ups.map(({ isUp, ...labels }) => ({ value: isUp ? 1 : 0, labels }));
    const roundTrip = roundTrips.map(([peer, elapsedMs]) => ({ value: elapsedMs / 1000, labels: { peer } }));
    return [
      gauge('link_up', '1 while there is a connection to another node.', up),
      gauge('link_rtt_seconds', 'How long another node took to answer during this scrape.', roundTrip),
    ];
  }

  private lostWrites(): MetricFamily {
    const values: Sample[] = [];
    for (const { name, lostWrites } of this.sources.registry.volumes()) {
      if (lostWrites !== undefined)
        values.push({ value: Date.parse(lostWrites.noticedAt) / 1000, labels: { volume: name } });
    }
    return gauge(
      'lost_writes_timestamp_seconds',
      'When the disk of the store was last found not to have taken writes of a volume.',
      values,
    );
  }

  private ofCollection(): MetricFamily[] {
    const { registry, schedule } = this.sources;
    const { totals, running, wanted, cycle, last } = registry.collection();
    const lastMs = last === null ? 0 : Math.max(0, Date.parse(last.finishedAt) - Date.parse(last.startedAt));
    return [
      counter('collection_cycles_total', 'Cycles that have ended, of all nodes.', totals.cycles),
      counter(
        'collection_freed_objects_total',
        'Objects and pages that ended cycles have removed, of all nodes.',
        totals.freedObjects,
      ),
      counter(
        'collection_freed_bytes_total',
        'Room that ended cycles have given back, of all nodes.',
        totals.freedBytes,
      ),
      counter(
        'collection_seen_objects_total',
        'Objects and pages that cycles of this node have looked at.',
        schedule.seen,
      ),
      gauge('collection_running', '1 while a cycle runs at some node.', running === null ? 0 : 1),
      gauge(
        'collection_backlog',
        '1 while something was removed, or somebody has asked, since the last cycle began.',
        wanted > cycle ? 1 : 0,
      ),
      gauge('collection_last_seconds', 'How long the last cycle took; 0 before the first.', lastMs / 1000),
      gauge('collection_last_failed', '1 when the last cycle did not come to its end.', last?.error ? 1 : 0),
    ];
  }
}

function ofIo({ io, bytes, failures, waiting, oldestMs }: DataFigures): MetricFamily[] {
  const byOperation = IO_NAMES.map((op, kind) => ({ labels: { op }, figures: io[kind]! }));
  const moved = IO_NAMES.flatMap((op, kind) => (op === 'flush' ? [] : [{ value: bytes[kind]!, labels: { op } }]));
  const errors = IO_NAMES.flatMap((op, kind) =>
    FAILURES.map((code, at) => ({ value: failures[kind]![at]!, labels: { op, code } })),
  );
  return [
    histogram('io_seconds', 'How long clients of this node waited for an answer.', byOperation),
    counter('io_bytes_total', 'What clients of this node have read, written and zeroed.', moved),
    counter('io_errors_total', 'Requests of clients of this node that have failed.', errors),
    gauge('io_waiting', 'Requests of clients of this node that have no answer yet.', waiting),
    gauge('io_oldest_seconds', 'How long the oldest of them has waited.', oldestMs / 1000),
  ];
}

function ofAccounts(accounts: readonly AccountView[]): MetricFamily[] {
  const spaceOf = ({ bytes, unpackedBytes }: AccountView) => (bytes ?? 0) + (unpackedBytes ?? 0);
  const largestFirst = accounts.toSorted((a, b) => spaceOf(b) - spaceOf(a));
  const samples = (count: 'objects' | 'bytes' | 'unpackedBytes'): Sample[] => {
    const all = largestFirst.flatMap(({ account, [count]: value }) =>
      value === null ? [] : { value, labels: { account } },
    );
    const others = all.splice(MAX_ACCOUNT_SERIES);
    return others.length === 0
      ? all
      : [...all, { value: others.reduce((sum, { value }) => sum + value, 0), labels: { account: OTHER_ACCOUNTS } }];
  };
  return [
    gauge('account_objects', 'Objects of an account.', samples('objects')),
    gauge('account_used_bytes', 'The sum of the object sizes of an account.', samples('bytes')),
    gauge(
      'account_unpacked_bytes',
      'The space of the images of an account that were unpacked for clones.',
      samples('unpackedBytes'),
    ),
  ];
}

function ofStore({ store, data }: Asked): MetricFamily[] {
  const { silent = false, usedBytes, availableBytes, copyBehindMs } = store;
  const byOperation = (data?.store ?? []).map((figures, kind) => ({ labels: { op: IO_NAMES[kind]! }, figures }));
  return [
    ...(data === null
      ? []
      : [histogram('store_seconds', 'How long the store took, without what waits before and after it.', byOperation)]),
    gauge('store_silent', '1 while the store does not answer this node.', silent ? 1 : 0),
    gauge('store_used_bytes', 'What is taken in the store.', usedBytes),
    gauge('store_available_bytes', 'What is free in the store.', availableBytes ?? []),
    gauge(
      'store_copy_behind_seconds',
      'How long the copy of the registry in the store has lacked something.',
      copyBehindMs === undefined ? [] : copyBehindMs / 1000,
    ),
  ];
}
