/**
 * Collects `/metrics` at each scrape from the registry, Raft, the links, this process's counters and the data process.
 * docs/reference/metrics.md is generated from the help strings.
 */

import { collectDefaultMetrics, Registry as MetricsRegistry } from 'prom-client';
import type { AccountView, HealthView } from '../../api/admin.ts';
import { isUsageUnknown } from '../../api/health/health.ts';
import type { CertificateProbe } from '../../api/probes.ts';
import { majorityZone } from '../../api/zones.ts';
import { type Clock, withTimeout } from '../../base/index.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { NodeLiveness } from '../../cluster/leases/liveness.ts';
import type { GatewayStatistics } from '../../cluster/objects-methods.ts';
import type { DataStatistics, NodeStatus } from '../../cluster/protocol.ts';
import {
  clusterCounter,
  clusterGauge,
  counter,
  gauge,
  histogram,
  type MetricFamily,
  type Sample,
  toPromMetric,
} from '../../daemon/exposition.ts';
import type { RaftNode } from '../../raft/index.ts';
import { type NodeRecord, type Registry, SMALL_CLUSTER_NODES } from '../../registry/index.ts';
import { FAILURES, IO_NAMES, type SeriesReport } from '../../volume/index.ts';
import type { AccountList } from '../accounts/handlers.ts';
import { scheduleMetrics } from '../schedules/metrics.ts';
import { scrubMetrics } from '../scrub/metrics.ts';
import { standbyMetrics } from '../standby/metrics.ts';
import { standbySummary } from '../standby/views.ts';
import { trashMetrics } from '../trash/metrics.ts';
import { coverageMetrics } from '../volume-lists/metrics.ts';
import { accountMetrics } from './accounts.ts';
import { certificateMetric } from './certificates.ts';
import { classMetrics } from './classes.ts';
import type { ControlCounts } from './counts.ts';
import { diskCacheMetrics } from './disk-cache.ts';
import { healthMetrics } from './health.ts';
import { objectGatewayMetrics } from './object-gateway.ts';
import { readAheadMetrics } from './read-ahead.ts';
import { volumeMetrics } from './volumes.ts';
import { writeLogMetrics } from './write-log.ts';

/** How long a scrape waits for the data process, and for each other node. */
const RESPONSE_TIMEOUT_MS = 1000;
/** prom-client has gauges with the suffix of counters. Without a type, they pass `promtool` and keep their names. */
const MISNAMED_GAUGES = /^(# TYPE nodejs_\w+_total) gauge$/gm;

export interface MetricSources {
  readonly version: string;
  readonly node: string;
  readonly clock: Clock;
  readonly registry: Registry;
  readonly accounts: Pick<AccountList, 'list'>;
  /** The number of block objects and pages that GC cycles on this node have examined. */
  readonly seenByGc: () => number;
  /** The number of periodic GC scans that this node has skipped. */
  readonly skippedByGc: () => number;
  readonly raft: Pick<RaftNode, 'status'>;
  readonly links: Pick<ClusterLinks, 'memberNames' | 'isConnected' | 'isDormant' | 'connectedHubs' | 'call'>;
  readonly counts: ControlCounts;
  readonly liveness: Pick<NodeLiveness, 'expirations'>;
  readonly drainMark: { readonly mode: NodeRecord['drained'] };
  /** True if this node has a lease and serves I/O. */
  readonly isReady: () => boolean;
  readonly certificates: () => readonly CertificateProbe[];
  readonly health: () => Promise<HealthView>;
  readonly store: () => Promise<NodeStatus['store']>;
  /** Fetches the statistics of the data process. */
  readonly dataStatistics: () => Promise<DataStatistics>;
  readonly volumeSeries: () => Promise<SeriesReport>;
  /** Fetches the statistics of the object gateway. Returns null if this node runs none. */
  readonly gatewayStatistics: () => Promise<GatewayStatistics> | null;
}

/** The values that a scrape must fetch from other processes. */
interface RemoteValues {
  readonly store: NodeStatus['store'];
  /** Null if the data process did not respond in time. */
  readonly data: (DataStatistics & { readonly series: SeriesReport }) | null;
  /** The round-trip time to each node, or the timeout if it did not respond. */
  readonly roundTrips: readonly (readonly [node: string, elapsedMs: number])[];
  readonly accounts: readonly AccountView[];
}

export class NodeMetrics {
  readonly contentType: string;
  /** The standard Node.js metrics of this process. */
  private readonly process = new MetricsRegistry();
  private readonly sources: MetricSources;

  constructor(sources: MetricSources) {
    this.sources = sources;
    this.contentType = this.process.contentType;
    collectDefaultMetrics({ register: this.process, eventLoopMonitoringPrecision: 1000 });
  }

  /** Completes within seconds, even if other processes are unresponsive. */
  async metrics(): Promise<string> {
    const ours = new MetricsRegistry();
    for (const metric of await this.collect()) ours.registerMetric(toPromMetric(metric));
    const standard = (await this.process.metrics()).replace(MISNAMED_GAUGES, '$1 untyped');
    return `${standard}\n${await ours.metrics()}`;
  }

  /** Returns the `archipelago_*` metrics. */
  async collect(): Promise<MetricFamily[]> {
    const [health, remote, gateway, coverage] = await Promise.all([
      this.sources.health(),
      this.fetchRemote(),
      objectGatewayMetrics(this.sources.gatewayStatistics()),
      coverageMetrics(this.sources.registry, this.sources.clock.wallMs()),
    ]);
    const { data } = remote;
    return [
      ...healthMetrics(health),
      ...this.ofNode(remote, this.sources.registry.indexes.byTrait.count('unclean')),
      certificateMetric(this.sources.certificates()),
      ...this.ofRaft(),
      ...this.ofLinks(remote),
      ...(data === null
        ? []
        : [
            ...ofIo(data),
            ...readAheadMetrics(data.readAhead),
            ...writeLogMetrics(data.writeLog),
            ...diskCacheMetrics(data.diskCache),
          ]),
      ...(data === null ? [] : volumeMetrics(data.series, this.sources.registry)),
      ...ofStore(remote),
      ...classMetrics(remote.store.classes ?? [], this.sources.registry),
      clusterGauge(
        'lost_writes_timestamp_seconds',
        'By volume: when a write-back error of the store has last lost writes.',
        this.lostWrites(),
      ),
      ...gateway,
      ...accountMetrics(remote.accounts),
      ...this.gcMetrics(),
      ...trashMetrics(this.sources.registry),
      ...scheduleMetrics([...this.sources.registry.schedules.values()]),
      ...standbyMetrics(standbySummary(this.sources.registry, this.sources.clock.wallMs())),
      ...coverage,
      ...scrubMetrics(this.sources.registry),
    ];
  }

  private async fetchRemote(): Promise<RemoteValues> {
    const { clock, links, store, dataStatistics, volumeSeries, registry } = this.sources;
    // A ping would keep an on-demand link open, and a learner measures its links to the voters itself.
    const others = links.connectedHubs();
    const roundTrip = async (name: string) => {
      const requestedMs = clock.nowMs();
      // the elapsed time is still reported
      await links.call(name, 'drainState', {}, RESPONSE_TIMEOUT_MS).catch(() => undefined);
      return [name, clock.nowMs() - requestedMs] as const;
    };
    let data: RemoteValues['data'] = null;
    const fetching = Promise.all([dataStatistics(), volumeSeries()]).then(([statistics, series]) => {
      data = { ...statistics, series };
    });
    const [space, roundTrips, accounts] = await Promise.all([
      store(),
      Promise.all(others.map(roundTrip)),
      // A scrape must not make this node take over an object index that has no owner.
      registry.table()?.owner ? this.sources.accounts.list(RESPONSE_TIMEOUT_MS) : [],
      withTimeout(fetching, RESPONSE_TIMEOUT_MS, clock).catch(() => undefined), // reported as `data_process_up` 0
    ]);
    return { store: space, data, roundTrips, accounts };
  }

  private ofNode({ data }: RemoteValues, unclean: number): MetricFamily[] {
    const { version, node, counts, liveness: life, isReady } = this.sources;
    return [
      gauge('build_info', 'Always 1. The labels give the version and the node name.', [
        { value: 1, labels: { version, node } },
      ]),
      gauge(
        'data_process_up',
        '1 if the data process responded within a second. Otherwise its metrics, such as those of I/O, are missing.',
        data === null ? 0 : 1,
      ),
      gauge('lease_valid', '1 while this node holds a valid lease and can open volumes.', isReady() ? 1 : 0),
      gauge('node_drained', '1 while this node is drained or in maintenance.', this.sources.drainMark.mode ? 1 : 0),
      clusterGauge(
        'nodes_in_maintenance',
        'The members that are in maintenance, whether up or down.',
        this.sources.registry.nodes().filter(({ drained }) => drained === 'maintenance').length,
      ),
      counter('lease_lost_total', 'Leases of this node that expired while it was running.', life.expirations),
      counter(
        'takeovers_total',
        'Volumes that this node took over from an owner that had not released them.',
        counts.takeovers,
      ),
      clusterGauge('unclean_volumes', 'Volumes whose last owner failed, and that no node has taken over.', unclean),
      ...(data === null
        ? []
        : [
            histogram('handover_pause_seconds', 'How long I/O was paused by handovers from this node.', [
              { statistics: data.handoverPauses },
            ]),
            gauge(
              'unfenced_bytes',
              'At most this much data is still to be fenced after takeovers.',
              data.unfencedBytes,
            ),
            gauge('nbd_clients', 'Attached NBD clients.', data.clients),
          ]),
    ];
  }

  private ofRaft(): MetricFamily[] {
    const { raft, links, node, counts, registry } = this.sources;
    const { leader, term, appliedIndex, voters } = raft.status();
    const isUp = (name: string) => name === node || links.isConnected(name);
    const crowded = majorityZone(
      registry
        .nodes()
        .map(({ name, zone }) => ({ role: voters.includes(name) ? 'voter' : 'learner', ...(zone && { zone }) })),
    );
    const nodes = registry.nodes();
    // The series of a large cluster must not grow with the square of its members.
    const reportsAll = nodes.length <= SMALL_CLUSTER_NODES || voters.includes(node);
    const epochs = nodes
      .filter(({ name }) => reportsAll || name === node)
      .map(({ name, livenessEpoch }) => ({ value: livenessEpoch, labels: { node: name } }));
    return [
      // A learner keeps reporting a leader that is gone.
      gauge(
        'raft_has_leader',
        '1 while this node is the leader or is connected to it.',
        leader !== null && isUp(leader) ? 1 : 0,
      ),
      gauge('raft_term', 'The current Raft term.', term),
      counter('raft_leader_changes_total', 'Leader changes that this node has seen.', counts.leaderChanges),
      gauge('raft_applied_index', 'The index of the last Raft log entry that this node has applied.', appliedIndex),
      counter(
        'raft_proposals_total',
        'Registry commands that this node has proposed, by result: applied (even if the registry refused the ' +
          'change), unavailable (not applied) or timeout (outcome unknown).',
        Object.entries(counts.proposals).map(([result, value]) => ({ value, labels: { result } })),
      ),
      histogram('raft_log_sync_seconds', 'The fsync latency of the Raft log.', [
        { labels: {}, statistics: counts.syncs.statistics()[0]! },
      ]),
      clusterGauge('cluster_voters', 'Voting members of the cluster.', voters.length),
      gauge(
        'cluster_voters_up',
        'Voting members that are connected to this node, including itself.',
        voters.filter(isUp).length,
      ),
      clusterGauge(
        'cluster_majority_in_one_zone',
        '1 while one zone holds the majority of the votes.',
        crowded ? 1 : 0,
      ),
      clusterCounter(
        'node_lives_total',
        'By node: liveness epochs. One starts when the node or its data process restarts, or its lease has ' +
          'expired. Above 64 members, a learner reports only itself.',
        epochs,
      ),
    ];
  }

  private ofLinks({ data, roundTrips }: RemoteValues): MetricFamily[] {
    const { links, node } = this.sources;
    const others = links.memberNames().filter((name) => name !== node && !links.isDormant(name));
    const ups = [
      ...others.map((peer) => ({ peer, process: 'control', isUp: links.isConnected(peer) })),
      ...(data?.links ?? []).map((link) => ({ ...link, process: 'data' })),
    ];
    const up = ups.map(({ isUp, ...labels }) => ({ value: isUp ? 1 : 0, labels }));
    const roundTrip = roundTrips.map(([peer, elapsedMs]) => ({ value: elapsedMs / 1000, labels: { peer } }));
    return [
      gauge(
        'link_up',
        'By peer and process (control or data): 1 while the link is connected. Voters report the control link' +
          ' to every member. Idle links have no series.',
        up,
      ),
      gauge(
        'link_rtt_seconds',
        'By peer, if it is a voter: the round-trip time to its control process in this scrape, capped at about 1.',
        roundTrip,
      ),
    ];
  }

  private lostWrites(): Sample[] {
    const { registry } = this.sources;
    return registry.byIds(registry.indexes.byTrait.ids('lostWrites')).map(({ name, lostWrites }) => ({
      value: Date.parse(lostWrites!.noticedAt) / 1000,
      labels: { volume: name },
    }));
  }

  private gcMetrics(): MetricFamily[] {
    const { registry, seenByGc, skippedByGc } = this.sources;
    const { totals, running, wanted, cycle, last } = registry.collection();
    const lastMs = last === null ? 0 : Math.max(0, Date.parse(last.finishedAt) - Date.parse(last.startedAt));
    const hasFailed = last?.error != null && last.error.code !== 'cancelled';
    return [
      clusterCounter(
        'collection_cycles_total',
        'Finished full scans and scoped cycles of GC, including failed ones.',
        totals.cycles,
      ),
      clusterCounter(
        'collection_freed_objects_total',
        'Block objects and pages that finished GC cycles have deleted.',
        totals.freedObjects,
      ),
      clusterCounter('collection_freed_bytes_total', 'Bytes that finished GC cycles have freed.', totals.freedBytes),
      counter('collection_seen_objects_total', 'Block objects and pages that GC has scanned on this node.', seenByGc()),
      counter(
        'collection_skipped_scans_total',
        'Periodic GC scans that this node has skipped as the leader. They do not count as cycles.',
        skippedByGc(),
      ),
      clusterGauge('collection_running', '1 while a full GC scan is running on any node.', running === null ? 0 : 1),
      clusterGauge(
        'collection_backlog',
        '1 while a permanent removal, a revert or a gc run waits for its GC cycle.',
        wanted > cycle || registry.removals.size > 0 ? 1 : 0,
      ),
      clusterGauge(
        'collection_last_seconds',
        'The duration of the last GC cycle, or 0 before the first.',
        lastMs / 1000,
      ),
      clusterGauge(
        'collection_last_failed',
        '1 if the last GC cycle failed. A cancelled one does not count.',
        hasFailed ? 1 : 0,
      ),
    ];
  }
}

function ofIo({ io, bytes, failures, waiting, oldestMs }: DataStatistics): MetricFamily[] {
  const byOperation = IO_NAMES.map((op, kind) => ({ labels: { op }, statistics: io[kind]! }));
  const moved = IO_NAMES.flatMap((op, kind) => (op === 'flush' ? [] : [{ value: bytes[kind]!, labels: { op } }]));
  const errors = IO_NAMES.flatMap((op, kind) =>
    FAILURES.map((code, at) => ({ value: failures[kind]![at]!, labels: { op, code } })),
  );
  return [
    histogram('io_seconds', "By op: the I/O latency of this node's clients.", byOperation),
    counter('io_bytes_total', "By op: bytes read, written and zeroed by this node's clients.", moved),
    counter(
      'io_errors_total',
      "By op and code: failed I/O requests of this node's clients, without their own errors, such as a " +
        'write to a snapshot.',
      errors,
    ),
    gauge('io_waiting', "I/O requests of this node's clients that are in flight.", waiting),
    gauge('io_oldest_seconds', 'The age of the oldest I/O request in flight.', oldestMs / 1000),
  ];
}

function ofStore({ store, data }: RemoteValues): MetricFamily[] {
  const { silent: unresponsive = false, usedBytes, availableBytes, copyBehindMs } = store;
  const byOperation = (data?.store ?? []).map((statistics, kind) => ({ labels: { op: IO_NAMES[kind]! }, statistics }));
  return [
    ...(data === null
      ? []
      : [
          histogram(
            'store_seconds',
            "By op: store latency of a block object's read or in-place write, or of a flush's syncs, without queueing.",
            byOperation,
          ),
        ]),
    gauge('store_silent', '1 while the store is unresponsive to this node.', unresponsive ? 1 : 0),
    clusterGauge(
      'store_used_bytes',
      'Used space in the store, including that of other programs. Missing while it is unknown. ' +
        'With classes, that of the class default and the maps.',
      isUsageUnknown(store) ? [] : usedBytes,
    ),
    clusterGauge(
      'store_available_bytes',
      'Free space for guests, without the reserve. Missing where the store has no limit. ' +
        'With classes, that of the class default.',
      availableBytes ?? [],
    ),
    gauge(
      'store_copy_behind_seconds',
      'The lag of the registry backup in the store. Only the leader reports it.',
      copyBehindMs === undefined ? [] : copyBehindMs / 1000,
    ),
  ];
}
