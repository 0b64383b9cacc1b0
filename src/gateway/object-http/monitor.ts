/** Counts the requests of the object gateway for the node's `/metrics`, and passes them to the access log. */
import { type Clock, type TimingStatistics, Timings } from '../../base/index.ts';
import type { RequestTrace } from '../../objects/index.ts';
import type { AccessLog } from './access-log.ts';
import { DeletedNames } from './logged-names.ts';
import { TrafficMeter } from './traffic.ts';

/** One request. The server updates it until the response has ended. */
export class RequestRecord implements RequestTrace {
  /** One of the protocol's fixed operation names. It is a metric label, so it must not contain client input. */
  readonly operation: string;
  readonly method: string;
  /** The request target as received. It may contain credentials. */
  readonly url: string;
  readonly address: string;
  requestId: string | null = null;
  user: string | null = null;
  keyName: string | undefined = undefined;
  /** Null until the response starts. */
  status: number | null = null;
  /** The connection ended before the response was complete. */
  aborted = false;
  /** The server is at fault. That excludes limits and unsupported requests, whatever their status. */
  hasFailed = false;
  /** The bytes of the bodies so far, without headers and framing. */
  receivedBytes = 0;
  sentBytes = 0;
  /** The part of them that the traffic meter has counted. */
  meteredReceivedBytes = 0;
  meteredSentBytes = 0;
  account: string | null = null;
  resource: RequestTrace['resource'] = null;
  copy: RequestTrace['copy'] = null;
  deleted: DeletedNames | null = null;

  constructor(operation: string, method: string, url: string, address: string) {
    this.operation = operation;
    this.method = method;
    this.url = url;
    this.address = address;
  }
}

/** The totals of one operation since the gateway started. They are sent to the control process as JSON. */
export interface OperationStatistics {
  readonly operation: string;
  /** The requests that have ended, by HTTP status or as `aborted`. */
  readonly requests: Record<string, number>;
  readonly latency: TimingStatistics;
  readonly inFlight: number;
  /** These include the requests in flight, so that a long transfer shows as a steady rate. */
  readonly receivedBytes: number;
  readonly sentBytes: number;
}

class OperationTotals {
  readonly requests: Record<string, number> = {};
  readonly latency = new Timings(1);
  /** The start time of each request in flight. */
  readonly inFlight = new Map<RequestRecord, number>();
  receivedBytes = 0;
  sentBytes = 0;
}

export class RequestMonitor {
  /** The requests that have ended, without health checks, and the server errors among them. */
  readonly ended = { requests: 0, errors: 0, failures: 0 };
  readonly traffic: TrafficMeter;
  private readonly clock: Clock;
  private readonly accessLog: Pick<AccessLog, 'write'> | null;
  private readonly operations = new Map<string, OperationTotals>();

  constructor(clock: Clock, accessLog: Pick<AccessLog, 'write'> | null = null) {
    this.clock = clock;
    this.accessLog = accessLog;
    this.traffic = new TrafficMeter(clock, () =>
      [...this.operations.values()].flatMap(({ inFlight }) => [...inFlight.keys()]),
    );
  }

  start(record: RequestRecord): void {
    if (this.accessLog !== null) record.deleted = new DeletedNames();
    if (!this.operations.has(record.operation)) this.operations.set(record.operation, new OperationTotals());
    this.operations.get(record.operation)!.inFlight.set(record, this.clock.nowMs());
  }

  finish(record: RequestRecord): void {
    const totals = this.operations.get(record.operation)!;
    const durationMs = this.clock.nowMs() - totals.inFlight.get(record)!;
    const outcome = record.aborted ? 'aborted' : String(record.status);
    totals.inFlight.delete(record);
    totals.requests[outcome] = (totals.requests[outcome] ?? 0) + 1;
    totals.latency.add(0, durationMs);
    totals.receivedBytes += record.receivedBytes;
    totals.sentBytes += record.sentBytes;
    this.accessLog?.write(record, durationMs);
    if (record.operation === 'healthcheck') return;
    this.traffic.count(record, durationMs);
    this.ended.requests++;
    if (Number(outcome) >= 500) this.ended.errors++;
    if (record.hasFailed) this.ended.failures++;
  }

  statistics(): OperationStatistics[] {
    return Array.from(this.operations, ([operation, { requests, latency, inFlight, receivedBytes, sentBytes }]) => {
      const records = [...inFlight.keys()];
      return {
        operation,
        requests: { ...requests },
        latency: latency.statistics()[0]!,
        inFlight: records.length,
        receivedBytes: records.reduce((total, record) => total + record.receivedBytes, receivedBytes),
        sentBytes: records.reduce((total, record) => total + record.sentBytes, sentBytes),
      };
    });
  }
}
