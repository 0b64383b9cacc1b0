/** The current and recent I/O load of the cluster, its nodes, its volumes and its object storage. */
import { publicFlag } from './buckets.ts';
import { timestamp, volumeName } from './fields.ts';
import type { Infer, Operations, Zod } from './operation.ts';
import { diskCacheProbe } from './probes.ts';
import { nameOnly } from './volumes/volumes.ts';

export const DEFAULT_LOAD_VOLUMES = 50;
export const MAX_LOAD_VOLUMES = 1000;
export const LOAD_ORDERS = ['iops', 'throughput', 'latency'] as const;

export type Rates = Infer<typeof rates>;
const rates = (z: Zod) =>
  z.object({
    readIops: z.number(),
    writeIops: z.number(),
    otherIops: z.number().describe('flush, trim and write-zeroes requests, which count in no other field'),
    readBytesPerSecond: z.number(),
    writeBytesPerSecond: z.number(),
    readLatencyMs: z.number().nullable().describe('the mean; null without reads'),
    writeLatencyMs: z.number().nullable().describe('the mean; null without writes'),
    p50Ms: z.number().nullable().describe('the median latency of reads and writes; null without any'),
    p99Ms: z.number().nullable().describe('the p99 latency of reads and writes; null without any'),
  });

const measurement = (z: Zod) =>
  z.object({
    time: timestamp(z),
    intervalMs: z.number().describe('the time that the rates cover: the longest among the nodes'),
    nodes: z
      .array(z.object({ name: z.string(), ...rates(z).shape, diskCache: diskCacheProbe(z).exactOptional() }))
      .describe('the I/O of the clients that are attached to each node; without the nodes in `missing`'),
    missing: z.array(z.string()).describe('nodes that did not report in time, whose clients are in no figure'),
  });

export type VolumeRates = Infer<typeof volumeRates>;
const volumeRates = (z: Zod) =>
  z.object({
    id: z.string(),
    name: z.string(),
    owner: z.string().nullable().describe('the node that owns the volume; null for a snapshot'),
    clients: z.number(),
    ...rates(z).shape,
  });

export type LoadView = Infer<typeof loadView>;
const loadView = (z: Zod) =>
  measurement(z).extend({
    total: rates(z),
    volumes: z.array(volumeRates(z)).describe('volumes and snapshots with clients or I/O, busiest first'),
  });

export type LoadHistoryView = Infer<typeof loadHistoryView>;
const loadHistoryView = (z: Zod) =>
  z.object({
    intervalMs: z.number().describe('the time that each sample covers: 10 s up to 16 nodes, and 60 s with 100'),
    samples: z
      .array(
        z.object({
          time: timestamp(z).describe('the end of the period, in ISO 8601, accurate to 10 s'),
          rates: rates(z).nullable().describe('null if nodes are missing, and the others had no I/O'),
          missingNodes: z.number().describe('nodes without a record of the period; `rates` lacks their clients'),
        }),
      )
      .describe('consecutive, oldest first; from the earliest record of any node until now'),
    missing: z.array(z.string()).describe('nodes that did not report in time'),
  });

export type ObjectRates = Infer<typeof objectRates>;
const objectRates = (z: Zod) =>
  z.object({
    requestsPerSecond: z.number(),
    errorsPerSecond: z.number().describe('faults of the server, without limits and unsupported requests'),
    readBytesPerSecond: z.number().describe('response bodies'),
    writeBytesPerSecond: z.number().describe('request bodies'),
    latencyMs: z.number().nullable().describe('the mean duration of a request with its transfer; null without any'),
  });

export type ObjectLoadView = Infer<typeof objectLoadView>;
const objectLoadView = (z: Zod) =>
  z.object({
    time: timestamp(z),
    total: objectRates(z),
    nodes: z.array(objectRates(z).extend({ name: z.string() })).describe('those that run an object gateway'),
    accounts: z.array(objectRates(z).extend({ name: z.string() })).describe('busiest first, up to 100'),
    buckets: z
      .array(objectRates(z).extend({ account: z.string(), name: z.string(), public: publicFlag(z) }))
      .exactOptional()
      .describe('busiest first, up to 20; only for admins'),
    missing: z.array(z.string()).describe('nodes that did not report in time'),
  });

const loadQuery = (z: Zod) =>
  z.strictObject({
    limit: z.coerce.number().int().min(1).max(MAX_LOAD_VOLUMES).default(DEFAULT_LOAD_VOLUMES),
    sort: z.enum(LOAD_ORDERS).default('iops').describe('what counts as busy; `latency` is the mean'),
  });

export const loadOperations = {
  clusterLoad: {
    route: 'GET /v1/load',
    summary: 'Show the IOPS, throughput and latency of the cluster, its nodes and its busiest volumes; needs no quorum',
    role: 'reader',
    query: loadQuery,
    response: loadView,
  },
  objectLoad: {
    route: 'GET /v1/load/objects',
    summary: 'Show the S3 and Swift traffic of the gateways, and the busiest accounts and buckets; needs no quorum',
    role: 'reader',
    query: loadQuery,
    response: objectLoadView,
  },
  loadHistory: {
    route: 'GET /v1/load/history',
    summary: 'Show the IOPS, throughput and latency of the last hour; for the whole cluster, it needs no quorum',
    role: 'reader',
    query: (z) => z.strictObject({ volume: volumeName(z).optional().describe('only this volume or snapshot') }),
    response: loadHistoryView,
  },
  volumeLoad: {
    route: 'GET /v1/volumes/:name/load',
    summary: 'Show the IOPS, throughput and latency of a volume or snapshot',
    role: 'reader',
    params: nameOnly,
    response: (z) => volumeRates(z).extend(measurement(z).shape),
  },
} as const satisfies Operations;
