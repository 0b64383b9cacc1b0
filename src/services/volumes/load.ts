/** Gathers the load reports of all nodes, and sums them per cluster, node and volume. It needs no quorum. */

import type { LoadHistoryView, LoadView, Output, VolumeRates } from '../../api/admin.ts';
import type { AdminHandlers } from '../../api/handlers.ts';
import { DEFAULT_LOAD_VOLUMES, MAX_LOAD_VOLUMES } from '../../api/load.ts';
import { pause, type VolumeId } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { NodeLoad } from '../../cluster/protocol.ts';
import { isHidden, type VolumeRecord } from '../../registry/index.ts';
import {
  LOAD_WINDOW_MS,
  type LoadOrder,
  type LoadQuery,
  type LoadReport,
  LoadSum,
  weightOf,
} from '../../volume/index.ts';
import { gatherHistory } from './load-history.ts';

/** How long the reports of the nodes serve further requests. */
const SHARE_MS = 250;
/**
 * The numbers of volumes that a node may be asked for. They are few, so that observers with different limits share
 * requests. Twice the limit is requested, for volumes that are busy only in the sum of several nodes.
 */
const VOLUMES_PER_NODE = [2 * DEFAULT_LOAD_VOLUMES, 300];

type LoadCluster = Pick<
  ClusterAccess,
  'clock' | 'members' | 'atNodes' | 'reportedClients' | 'now' | 'find' | 'registry'
>;

interface Gathered {
  readonly time: string;
  readonly intervalMs: number;
  readonly reports: readonly (NodeLoad & { readonly node: string })[];
  readonly missing: string[];
}

interface VolumeSum {
  clients: number;
  readonly sum: LoadSum;
}

export function loadHandlers(cluster: LoadCluster) {
  const load = new ClusterLoad(cluster);
  return {
    clusterLoad: ({ query }) => load.view(query.limit, query.sort),
    loadHistory: ({ query }) => load.history(query.volume),
    volumeLoad: ({ name }) => load.ofVolume(name),
  } satisfies Partial<AdminHandlers>;
}

class ClusterLoad {
  private readonly cluster: LoadCluster;
  /** By query. An entry lives for `SHARE_MS` after its nodes have responded. */
  private readonly shared = new Map<string, Promise<unknown>>();

  constructor(cluster: LoadCluster) {
    this.cluster = cluster;
  }

  async view(limit: number, order: LoadOrder): Promise<LoadView> {
    const perNode = VOLUMES_PER_NODE.find((count) => count >= 2 * limit) ?? MAX_LOAD_VOLUMES;
    const { time, intervalMs, reports, missing } = await this.gather({ limit: perNode, order });
    const total = new LoadSum();
    for (const report of reports) total.add(report.total, report.intervalMs);
    const ranked = [...sumByVolume(reports)].flatMap(([id, volume]) => {
      // Names and owners are current, and a volume that was removed during the window is left out.
      const record = this.cluster.registry.byId(id);
      if (record === null || isHidden(record.name)) return [];
      return { record, volume, weight: weightOf(volume.sum.totals, order) };
    });
    ranked.sort((a, b) => b.weight - a.weight || (a.record.name < b.record.name ? -1 : 1));
    return {
      time,
      intervalMs,
      total: total.rates(),
      nodes: reports.map(({ node, total, intervalMs, diskCache }) => ({
        name: node,
        ...ratesOf(total, intervalMs),
        ...(diskCache && { diskCache }),
      })),
      volumes: ranked.slice(0, limit).map(({ record, volume }) => volumeRates(record, volume)),
      missing,
    };
  }

  async ofVolume(name: string): Promise<Output<'volumeLoad'>> {
    const found = await this.cluster.find(name);
    const { id } = found;
    const { time, intervalMs, reports, missing } = await this.gather({ id });
    const volume = sumByVolume(reports).get(id) ?? { clients: 0, sum: new LoadSum() };
    const nodes = reports.flatMap(({ node, volumes, intervalMs }) =>
      volumes.map((sample) => ({ name: node, ...ratesOf(sample, intervalMs) })),
    );
    return { time, intervalMs, ...volumeRates(this.cluster.registry.byId(id) ?? found, volume), nodes, missing };
  }

  async history(name: string | undefined): Promise<LoadHistoryView> {
    const id = name === undefined ? undefined : (await this.cluster.find(name)).id;
    return this.share(`history ${id}`, () => gatherHistory(this.cluster, id));
  }

  private gather(query: LoadQuery): Promise<Gathered> {
    return this.share(JSON.stringify(query), () => this.requestAll(query));
  }

  private share<Result>(key: string, request: () => Promise<Result>): Promise<Result> {
    let result = this.shared.get(key) as Promise<Result> | undefined;
    if (result === undefined) {
      result = request().finally(() => this.cluster.clock.setTimer(SHARE_MS, () => this.shared.delete(key)));
      this.shared.set(key, result);
    }
    return result;
  }

  private async requestAll(query: LoadQuery): Promise<Gathered> {
    const reported = 'id' in query ? await this.cluster.reportedClients([query.id]) : null;
    const members = this.cluster.members().filter((node) => reported?.get(node)?.length !== 0);
    const responses = await this.request(members, query);
    const reports = responses.flatMap((report, at) => (report === null ? [] : { ...report, node: members[at]! }));
    return {
      time: this.cluster.now(),
      intervalMs: Math.round(Math.max(0, ...reports.map(({ intervalMs }) => intervalMs))) || LOAD_WINDOW_MS,
      reports,
      missing: members.filter((_, at) => responses[at] === null),
    };
  }

  /** Returns null for a node that is unreachable, slow or restarting. */
  private async request(nodes: readonly string[], query: LoadQuery): Promise<(NodeLoad | null)[]> {
    const { cluster } = this;
    const call = (called: readonly string[]) =>
      cluster.atNodes(called, 'id' in query ? 'volumeLoad' : 'load', () => query);
    const outcomes = await call(nodes);
    // The time spent waiting for a slow node counts, because a window that gets too old is discarded.
    const pending = outcomes.flatMap((first, place) =>
      'value' in first && 'readyInMs' in first.value ? { place, readyInMs: first.value.readyInMs - first.ageMs } : [],
    );
    if (pending.length > 0) {
      const readyInMs = Math.min(Math.max(...pending.map((first) => first.readyInMs)), LOAD_WINDOW_MS);
      if (readyInMs > 0) await pause(cluster.clock, readyInMs);
      const seconds = await call(pending.map(({ place }) => nodes[place]!));
      for (const [at, { place }] of pending.entries()) outcomes[place] = seconds[at]!;
    }
    return outcomes.map((outcome) => ('error' in outcome || 'readyInMs' in outcome.value ? null : outcome.value));
  }
}

function sumByVolume(reports: readonly LoadReport[]): Map<VolumeId, VolumeSum> {
  const sums = new Map<VolumeId, VolumeSum>();
  for (const { volumes, intervalMs } of reports) {
    for (const sample of volumes) {
      const volume = sums.get(sample.id) ?? { clients: 0, sum: new LoadSum() };
      volume.clients += sample.clients;
      volume.sum.add(sample, intervalMs);
      sums.set(sample.id, volume);
    }
  }
  return sums;
}

function ratesOf(sample: LoadReport['total'], intervalMs: number) {
  return new LoadSum().add(sample, intervalMs).rates();
}

function volumeRates({ id, name, owner }: VolumeRecord, { clients, sum }: VolumeSum): VolumeRates {
  return { id: String(id), name, owner: owner?.node ?? null, clients, ...sum.rates() };
}
