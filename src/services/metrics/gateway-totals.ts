/**
 * Sums the statistics of the gateway's processes. A process that has exited or does not respond still contributes the
 * counters that it last reported: Prometheus would take a smaller sum for a reset, and count all of it again.
 */

import type { GatewayStatistics } from '../../cluster/objects-methods.ts';
import type { OperationStatistics } from '../../gateway/object-http/monitor.ts';

const NONE: GatewayStatistics = {
  processes: 0,
  connections: 0,
  droppedLogLines: null,
  checksumMismatches: 0,
  rateLimited: null,
  operations: [],
};

/** `Source` identifies a supervised process. */
export class GatewayTotals<Source> {
  private readonly latest = new Map<Source, GatewayStatistics>();
  private exited = NONE;

  report(source: Source, statistics: GatewayStatistics): void {
    this.latest.set(source, statistics);
  }

  /** The next report of the source comes from a new process. */
  retire(source: Source): void {
    this.exited = add(this.exited, countersOf(this.latest.get(source) ?? NONE));
    this.latest.delete(source);
  }

  reset(): void {
    this.latest.clear();
    this.exited = NONE;
  }

  /** Only the sources in `responding` contribute to gauges. */
  sum(responding: readonly Source[]): GatewayStatistics {
    const all = Array.from(this.latest, ([source, each]) => (responding.includes(source) ? each : countersOf(each)));
    return all.reduce(add, this.exited);
  }
}

function countersOf(statistics: GatewayStatistics): GatewayStatistics {
  const operations = statistics.operations.map((each) => ({ ...each, inFlight: 0 }));
  return { ...statistics, processes: 0, connections: 0, operations };
}

function add(a: GatewayStatistics, b: GatewayStatistics): GatewayStatistics {
  const byName = Map.groupBy([...a.operations, ...b.operations], ({ operation }) => operation);
  return {
    processes: a.processes + b.processes,
    connections: a.connections + b.connections,
    droppedLogLines: addOptional(a.droppedLogLines, b.droppedLogLines),
    checksumMismatches: a.checksumMismatches + b.checksumMismatches,
    rateLimited: addOptional(a.rateLimited, b.rateLimited),
    operations: Array.from(byName.values(), (same) => same.reduce(addOperation)),
  };
}

const addOptional = (a: number | null, b: number | null) => (a === null ? b : a + (b ?? 0));

function addOperation(a: OperationStatistics, b: OperationStatistics): OperationStatistics {
  const requests = { ...a.requests };
  for (const [status, count] of Object.entries(b.requests)) requests[status] = (requests[status] ?? 0) + count;
  return {
    operation: a.operation,
    requests,
    latency: {
      counts: a.latency.counts.map((count, bucket) => count + b.latency.counts[bucket]!),
      sumMs: a.latency.sumMs + b.latency.sumMs,
    },
    inFlight: a.inFlight + b.inFlight,
    receivedBytes: a.receivedBytes + b.receivedBytes,
    sentBytes: a.sentBytes + b.sentBytes,
  };
}
