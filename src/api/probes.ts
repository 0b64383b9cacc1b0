/**
 * What a node measures about itself. A state changes to a faulty one only after a grace period, so readers need not
 * filter out brief disturbances.
 */
import { timestamp } from './fields.ts';
import type { Infer, Zod } from './operation.ts';

const cause = (z: Zod) => z.string().exactOptional().describe('the cause of a faulty state, if it is known');

export type ProcessProbe = Infer<typeof processProbe>;
const processProbe = (z: Zod) =>
  z.object({ state: z.enum(['starting', 'serving', 'hung', 'crash-looping']), error: cause(z) });

export type GatewayProbe = Infer<typeof gatewayProbe>;
const gatewayProbe = (z: Zod) =>
  z.object({
    state: z
      .enum(['off', 'starting', 'serving', 'hung', 'crash-looping', 'cannot-listen'])
      .describe('that of the worst process; `off` without `objects.listen`, and until the first user exists'),
    url: z.string().nullable().describe('null without `objects.listen`'),
    processes: z.number().describe('the configured number'),
    servingProcesses: z.number(),
    requestsPerSecond: z.number().nullable().describe('a recent average, without health checks; null if unknown'),
    errorsPerSecond: z.number().nullable().describe('of those, the responses with a status of 500 or more'),
    notReady: z.string().exactOptional().describe('why running processes cannot serve requests'),
    pageError: z.string().exactOptional().describe('why the files page cannot listen'),
    signOnError: z.string().exactOptional().describe('why single sign-on fails'),
    keystoneError: z.string().exactOptional().describe('why Keystone validates no tokens'),
    lastMinute: z
      .object({ requests: z.number(), failures: z.number() })
      .exactOptional()
      .describe('failures are faults of the server, without limits and unsupported requests'),
    error: cause(z),
  });

export type FrontProbe = Infer<typeof frontProbe>;
const frontProbe = (z: Zod) =>
  z.object({
    state: z.enum(['embedded', 'serving', 'hung', 'crash-looping', 'absent']),
    version: z.string().nullable().describe('null if the front is too old to report it'),
    outdated: z.boolean().describe('the front runs an older version than its node'),
  });

const failingTask = (z: Zod) =>
  z.object({
    name: z.string(),
    code: z.string().describe("of the oldest error; the owner's log has the messages"),
    skipped: z.number().describe('the records and pages that the task skips, up to 100; 0 if it fails as a whole'),
    accounts: z.array(z.string()).describe('those of the skipped records'),
  });

export type IndexProbe = Infer<typeof indexProbe>;
export const indexProbe = (z: Zod) =>
  z.object({
    state: z
      .enum(['unused', 'idle', 'serving', 'unknown', 'no-owner', 'hung', 'failing', 'damaged'])
      .describe('`unused`: never created; `idle`: the next request gives it an owner; `no-owner`: that has failed'),
    error: cause(z),
    failingTasks: z.array(failingTask(z)).exactOptional().describe("in the owner's probe, if its maintenance has any"),
  });

export type StoreProbe = Infer<typeof storeProbe>;
const storeProbe = (z: Zod) =>
  z.object({
    state: z.enum(['ok', 'unknown', 'unresponsive', 'failing']),
    usedBytes: z.number().nullable(),
    availableBytes: z.number().nullable(),
    error: cause(z),
    hint: z.string().exactOptional().describe('the remedy for that cause, if it is known'),
  });

export type ClassProbe = Infer<typeof classProbe>;
const classProbe = (z: Zod) =>
  storeProbe(z)
    .pick({ error: true, hint: true })
    .extend({
      name: z.string(),
      state: z.enum(['unresponsive', 'failing', 'unfinished']).describe('`unfinished`: its creation or removal is'),
    });

export type CertificateProbe = Infer<typeof certificateProbe>;
const certificateProbe = (z: Zod) =>
  z.object({
    listener: z.string().describe('the table of node.toml: `http`, `nbd` or `objects`'),
    kind: z.enum(['certificate', 'ca', 'crl']).describe('of several in one file, the first to expire is listed'),
    file: z.string(),
    expiresAt: timestamp(z).nullable().describe('of what is in use, which the file may not hold; null if nothing is'),
    error: z.string().exactOptional().describe('why the current files cannot be loaded or used'),
  });

export type LogDiskProbe = Infer<typeof logDiskProbe>;
const logDiskProbe = (z: Zod) =>
  z.object({
    state: z.enum(['ok', 'full', 'unresponsive', 'failing']),
    holdsStore: z.boolean().describe('the store is on the same file system'),
    error: cause(z),
  });

export type DiskCacheProbe = Infer<typeof diskCacheProbe>;
export const diskCacheProbe = (z: Zod) =>
  z.object({
    state: z.enum(['ok', 'failing']).describe('a fault counts for ten minutes'),
    location: z.string().describe('its directory'),
    sizeBytes: z.number(),
    usedBytes: z.number(),
    hits: z.number().describe('reads of block objects that the cache has served since the data process started'),
    misses: z.number().describe('those that went to Ceph'),
    hitsPerSecond: z.number().describe('the average of a few seconds'),
    missesPerSecond: z.number(),
    hasDroppedFiles: z.literal(true).exactOptional().describe('set after a drop, until its files are deleted'),
    error: cause(z),
  });

const peersByLink = (z: Zod) => z.object({ control: z.array(z.string()), data: z.array(z.string()) });

const volumeErrors = (z: Zod) =>
  z.array(z.object({ kind: z.enum(['volume', 'snapshot']), name: z.string(), code: z.string() }));

export type NodeProbes = Infer<typeof nodeProbes>;
export const nodeProbes = (z: Zod) =>
  z.object({
    dataProcess: processProbe(z),
    front: frontProbe(z),
    gateway: gatewayProbe(z),
    objectIndex: indexProbe(z).describe("this node's part; the cluster status has the overall state"),
    store: storeProbe(z),
    classes: z.array(classProbe(z)).exactOptional().describe('the faulty storage classes, if any; since 0.8.0'),
    logDisk: logDiskProbe(z).describe('the file system of the Raft log'),
    diskCache: diskCacheProbe(z).exactOptional().describe('absent without `store.diskCache`'),
    storeKey: z
      .object({ state: z.enum(['unusable', 'damaged']), error: z.string() })
      .exactOptional()
      .describe('set if `store.keyFile` would not open the store now, or its slot has lost a copy'),
    linksDown: peersByLink(z).describe('the first 20 nodes with a lease to which a needed link stays down'),
    linksFlapping: peersByLink(z).describe('the first 20 nodes to which a link keeps losing its connection'),
    ioErrors: volumeErrors(z).describe(
      "the first 20 on which requests of this node's clients have failed within 5 minutes",
    ),
    attachErrors: volumeErrors(z).describe('the first 20 whose last attach at this node has failed, within 5 minutes'),
    waitingDevices: z
      .array(z.object({ kind: z.enum(['volume', 'snapshot']), name: z.string() }))
      .exactOptional()
      .describe('the first 20 whose host device at this node has waited for 10 s; absent if none has; since 0.8.0'),
    refusedWriters: z
      .array(z.object({ name: z.string() }))
      .exactOptional()
      .describe('the first 20 volumes with a refused client at this node; absent if there is none; since 0.8.0'),
    writeLogErrors: z
      .array(z.object({ name: z.string(), error: z.string() }))
      .exactOptional()
      .describe('the first 20 volumes of this owner whose logged data cannot be stored in its block; since 0.8.0'),
    certificates: z.array(certificateProbe(z)),
  });
