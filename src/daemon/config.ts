/** The schema of `node.toml`. A test keeps docs/reference/configuration.md equal to it. */
import { isIP } from 'node:net';
import { dirname, resolve } from 'node:path';
import { parse, TomlError } from 'smol-toml';
import { z } from 'zod';
import {
  ArchipelagoError,
  abbreviate,
  type DirectoryIdentity,
  isLoopback,
  isSystemError,
  nodeNameProblem,
  readSmallFile,
  withoutTrailingSlashes,
  zoneProblem,
} from '../base/index.ts';
import type { AccountLimits } from '../objects/index.ts';
import type { MutualTlsFiles, TlsFiles } from '../sockets/certificates.ts';
import type { SocketAccess } from '../sockets/unix-socket.ts';
import { describeIssue, describeSyntaxError } from './config-errors.ts';
import { convertSizes } from './config-sizes.ts';
import { configWarnings } from './config-warnings.ts';
import { keystoneSchema, resolveKeystone } from './keystone-config.ts';
import { oidcSchema, resolveOidc } from './oidc-config.ts';

/** The minimum number of renewals per lease, so that two may be lost. */
const MIN_RENEWALS_PER_LEASE = 3;
const DEFAULT_RENEWALS = 4;
/** Clocks whose rates differ by more than a fiftieth are broken. By default a lease allows for a twentieth. */
const MIN_DRIFT_PART = 1 / 50;
const DEFAULT_DRIFT_PART = 1 / 20;
/** The election timeout must span this many heartbeats, or a single lost one would depose the leader. */
const MIN_HEARTBEATS_PER_ELECTION = 3;
export const MIN_DISK_CACHE_BYTES = 16 << 20;
export const MAX_DISK_CACHE_BYTES = 2 ** 42;
const MAX_ERROR_CHARACTERS = 2_000;
const HOST_LABEL = /^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$/i;

export const nodeName = z
  .string()
  .refine((name) => nodeNameProblem(name) === null, { error: ({ input }) => nodeNameProblem(String(input))?.hint });
export const tcpAddress = z
  .string()
  .regex(/^\/(ip4|ip6|dns|dns4|dns6)\/[^/]+\/tcp\/\d{1,5}$/, 'must be a multiaddr such as /ip4/127.0.0.1/tcp/7001');
const hostAndPort = z.string().regex(/^(\[[0-9a-fA-F:]+\]|[^:\s]+):\d{1,5}$/, 'must have the form HOST:PORT');
const path = z.string().min(1);
const group = z.string().min(1).optional();
const mode = z
  .string()
  .regex(/^0?[0-7]{3}$/, 'must be a mode such as "0660"')
  .default('0660');
const milliseconds = (from: number, to: number) => z.int().min(from).max(to);

const keyFile = path
  .optional()
  .describe('The file with the key of an encrypted store. It must be present exactly if the store is encrypted');

export const storeSchema = z.discriminatedUnion('kind', [
  z.strictObject({
    kind: z.literal('file'),
    directory: path.describe("The store's directory, which all nodes share"),
    sharedDirectory: z
      .boolean()
      .default(false)
      .describe('Set if several hosts share the directory. A write is then acknowledged only when it is on disk'),
    keyFile,
  }),
  z.strictObject({ kind: z.literal('memory') }),
  z.strictObject({
    kind: z.literal('rados'),
    cephConf: path.default('/etc/ceph/ceph.conf').describe("Ceph's configuration file"),
    client: z.string().min(1).default('client.admin').describe('The Ceph user'),
    mapsPool: z.string().min(1).default('maps').describe('The pool for maps, journals and headers'),
    blocksPool: z.string().min(1).default('blocks').describe('The pool for block objects'),
    namespace: z
      .string()
      .min(1)
      .optional()
      .describe('The RADOS namespace in both pools. Defaults to the cluster id, so that clusters can share pools'),
    cacheBytes: z
      .int()
      .min(0)
      .max(2 ** 40)
      .default(256 * 2 ** 20)
      .describe('The size of the memory cache for blocks of snapshots and base images, shared by all clones'),
    diskCache: path
      .optional()
      .describe('A directory on a local SSD for the read cache of this node alone. Off when absent'),
    diskCacheBytes: z
      .int()
      .min(MIN_DISK_CACHE_BYTES)
      .max(MAX_DISK_CACHE_BYTES)
      .optional()
      .describe('The size of that cache, which is required with `diskCache`. Its index takes 0.75 % of it in memory'),
    keyFile,
  }),
]);

const nbdSchema = z.strictObject({
  socket: path.default('nbd.sock').describe('The Unix socket of the NBD server'),
  group: group.describe("The group of that socket. Its users can access all volumes. Defaults to the node's group"),
  mode: mode.describe('The mode of that socket. Connecting requires write permission'),
  listen: hostAndPort.optional().describe('HOST:PORT for NBD over TCP. Disabled when absent'),
  cert: path.optional().describe('The TLS certificate chain for TCP, in PEM. With it, every TCP client must use TLS'),
  key: path.optional().describe('The private key of `cert`, in PEM'),
  clientCa: path.optional().describe('The authorities that issue client certificates, in PEM. Required with `cert`'),
  crl: path.optional().describe('The certificate revocation lists of all those authorities, in PEM'),
  insecure: z
    .boolean()
    .default(false)
    .describe('Allow NBD over TCP without TLS. Every client that reaches the port can then change all volumes'),
});

const httpSchema = z.strictObject({
  socket: path.default('admin.sock').describe('The Unix socket of the admin API'),
  group: group.describe(
    "The group of that socket. Its users have full administrative access. Defaults to the node's group",
  ),
  mode: mode.describe('The mode of that socket'),
  listen: hostAndPort.optional().describe('HOST:PORT for the admin API over TCP. Disabled when absent'),
  tokenFile: path
    .optional()
    .describe('A file with a token that has the role admin on TCP, besides those of `token create`'),
  cert: path
    .optional()
    .describe('The TLS certificate chain for TCP, in PEM. Without it, a non-loopback address serves only readers'),
  key: path.optional().describe('The private key of `cert`, in PEM'),
  insecure: z
    .boolean()
    .default(false)
    .describe('Serve all roles on a non-loopback address without TLS. Tokens and keys are then sent in clear text'),
});

const publicUrl = z
  .string()
  .refine(
    (url) => /^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/.test(url) && URL.canParse(url),
    'must be a URL such as https://files.example.org, without a query',
  )
  .refine(
    (url) => !/\/(auth\/v1(\.0)?|v1(\/AUTH_[^/]*)?)$/.test(withoutTrailingSlashes(url)),
    'must not include /v1 or /auth/v1.0',
  );
const addressRange = z
  .string()
  .refine(
    (range) => isIP(range) !== 0 || z.cidrv4().safeParse(range).success || z.cidrv6().safeParse(range).success,
    'must be an IP address or a CIDR range such as 10.0.0.0/24',
  );

const domain = z
  .string()
  .refine(
    (name) => name.length <= 253 && isIP(name) === 0 && name.split('.').every((label) => HOST_LABEL.test(label)),
    'must be a host name such as s3.example.org, without a scheme or a port',
  );

const accountLimit = (initial: number, records: string) =>
  z.int().min(1).max(1_000_000_000).default(initial).describe(`The most ${records} of one account`);

const objectsSchema = z.strictObject({
  listen: hostAndPort.optional().describe('HOST:PORT of the object gateway (S3 and Swift). Disabled when absent'),
  cert: path.optional().describe('The TLS certificate chain, in PEM'),
  key: path.optional().describe('The private key of `cert`, in PEM'),
  insecure: z
    .boolean()
    .default(false)
    .describe('Allow a non-loopback address without TLS. Keys and objects are then sent in clear text'),
  publicUrl: publicUrl
    .optional()
    .describe('The URL that clients use, such as that of a TLS proxy. Derived from each request when absent'),
  trustedProxies: z
    .array(addressRange)
    .optional()
    .describe(
      'IP addresses and CIDR ranges of proxies whose `X-Forwarded-Proto`, `-Host` and `-For` are trusted. ' +
        'When absent, loopback peers may set the first two',
    ),
  domain: domain
    .optional()
    .describe('The host name under which S3 clients address a bucket as `BUCKET.DOMAIN`. Only path style when absent'),
  processes: z.int().min(1).max(64).default(1).describe('The number of gateway processes, which share the port'),
  accountRequestsPerSecond: z
    .int()
    .min(1)
    .max(1_000_000)
    .optional()
    .describe("The rate limit for each account's requests to this node, over all processes. No limit when absent"),
  accountContainers: accountLimit(10_000, 'buckets'),
  accountOpenUploads: accountLimit(100_000, 'open multipart and hashmap uploads'),
  accountPostedHashes: accountLimit(1_000_000, 'blocks in the open hashmap uploads'),
  accountSnapshotCopies: accountLimit(10_000, 'snapshot copies among the objects'),
  idleUploadDays: z
    .int()
    .min(1)
    .max(36_500)
    .default(7)
    .describe('A multipart upload is aborted after this many days without a part, unless a lifecycle rule applies'),
  documentMemoryBytes: z
    .int()
    .min(16 << 20)
    .max(2 ** 36)
    .default(192 << 20)
    .describe('The memory of each gateway process for XML bodies, manifests and hashmaps. An account may use half'),
  accessLog: path.optional().describe('File to which the gateway appends one JSON line per request. Off when absent'),
  keystone: keystoneSchema.optional().describe("Accepts the tokens of OpenStack's Keystone in Swift. Off when absent"),
});

const filesSchema = z.strictObject({
  listen: hostAndPort
    .optional()
    .describe(
      'HOST:PORT of the files page, with the TLS and proxy settings of `objects`. Off without `objects.listen`',
    ),
  publicUrl: z
    .string()
    .refine(
      (url) => /^https?:\/\/[^\s/?#@]+\/?$/.test(url) && URL.canParse(url),
      'must be a URL such as https://files.example.org, without a path',
    )
    .optional()
    .describe('The URL of the page behind a proxy. Its host or port must differ from that of `objects.publicUrl`'),
  oidc: oidcSchema.optional().describe('Single sign-on with OpenID Connect. Off when absent'),
});

const raftSchema = z.strictObject({
  heartbeatMs: milliseconds(10, 5_000).default(250).describe("The interval between the leader's heartbeats"),
  electionTimeoutMs: milliseconds(100, 60_000)
    .default(1_000)
    .describe('The election timeout. A node starts an election after one to two times this long without a heartbeat'),
});

const leaseSchema = z.strictObject({
  durationMs: milliseconds(500, 120_000)
    .default(2_000)
    .describe('How long the lease of a node lasts after its last acknowledged heartbeat'),
  renewMs: milliseconds(50, 40_000)
    .optional()
    .describe("The interval between a node's lease renewals. Defaults to a quarter of the lease"),
  driftMs: milliseconds(10, 60_000)
    .optional()
    .describe('The allowance for clock drift. Defaults to a twentieth of the lease'),
});

const volumeSchema = z.strictObject({
  mergeBytesPerSecond: z
    .int()
    .min(0)
    .max(2 ** 40)
    .default(16 * 1024 * 1024)
    .describe(
      'The rate limit, per node, for merging partial copy-on-write blocks in the background. 0 disables merging',
    ),
  readAheadBytes: z
    .int()
    .min(0)
    .max(2 ** 40)
    .optional()
    .describe(
      'The memory, per node, for read-ahead of sequential streams. 0 disables it. Defaults to 64 MiB with the ' +
        '`rados` store, and to 0 otherwise',
    ),
  writeLogBytes: z
    .int()
    .min(0)
    .max(2 ** 40)
    .default(256 * 1024 * 1024)
    .describe(
      'The memory, per node, for the write logs of volumes in the `rados` store. With 0, the node logs no write, ' +
        'and drains each log that it takes over',
    ),
});

const gcSchema = z.strictObject({
  intervalMs: z
    .int()
    .min(0)
    .max(30 * 86_400_000)
    .default(600_000)
    .describe(
      'The interval between full garbage collection (GC) scans. A scan is skipped if nothing has changed. ' +
        'GC also runs after each permanent removal and at low space. ' +
        'With 0, only `archipelago gc run` deletes anything',
    ),
  maxOperationsPerSecond: z
    .int()
    .min(1)
    .max(1_000_000)
    .default(1_000)
    .describe('The rate limit for the pages and objects that GC reads and removes'),
  memoryBytes: z
    .int()
    .min(1 << 20)
    .max(2 ** 40)
    .default(256 << 20)
    .describe(
      "The memory limit for GC's set of live objects. If the set is larger, GC makes several passes over the maps",
    ),
});

const scrubSchema = z.strictObject({
  intervalMs: z
    .int()
    .min(0)
    .max(366 * 86_400_000)
    .default(7 * 86_400_000)
    .describe(
      'The time from the end of one scrub to the start of the next. With 0, only `archipelago scrub run` starts one',
    ),
  bytesPerSecond: z
    .int()
    .min(1 << 20)
    .max(2 ** 40)
    .default(128 << 20)
    .describe('The rate limit for the reads of a scrub. Each read counts as at least 64 KiB'),
});

const metricsSchema = z.strictObject({
  maxVolumes: z
    .int()
    .min(0)
    .max(1_000)
    .default(100)
    .describe('The number of volumes for which this node exports their own series. The others are summed'),
});

export const memberSchema = z.strictObject({
  name: nodeName.describe("The member's node name"),
  peerId: z.string().min(1).describe('Its libp2p peer id'),
  control: tcpAddress.describe('The address of its control process'),
  data: tcpAddress.describe('The address of its data process'),
});

export type FirstMember = z.output<typeof memberSchema>;

const membersSchema = z.strictObject({ members: z.array(memberSchema).min(1) });

export const nodeFileSchema = z.strictObject({
  name: nodeName.describe('The name of this node in the cluster'),
  clusterId: z
    .string()
    .regex(/^[0-9a-f]{32}$/, 'must be 32 hexadecimal digits')
    .describe("The cluster's id. Nodes and stores with another id are refused"),
  dataDirectory: path
    .default('.')
    .describe("The node's own directory, relative to the directory of this file. All other paths are relative to it"),
  listen: tcpAddress.describe('The address of the control process, for other nodes'),
  dataListen: tcpAddress.describe('The address of the data process, for other nodes'),
  host: z
    .string()
    .regex(
      /^[A-Za-z0-9][A-Za-z0-9._-]{0,252}$/,
      'must be 1 to 253 of A-Z a-z 0-9 . _ - and start with a letter or digit',
    )
    .optional()
    .describe("The name by which orchestrators, such as Nova, refer to this node's host. Defaults to the host name"),
  zone: z
    .string()
    .refine((zone) => zoneProblem(zone) === null, { error: ({ input }) => zoneProblem(String(input))?.hint })
    .optional()
    .describe("The node's failure domain, such as a rack. The voters are spread evenly over the zones"),
  voter: z.boolean().default(true).describe('With `false` the node stays a Raft learner, and so never leads'),
  replaceVoterAfterMs: milliseconds(1_000, 86_400_000)
    .default(60_000)
    .describe("How long a voter may be down before a learner replaces it. The leader's value applies"),
  logLevel: z.enum(['debug', 'info', 'warn', 'error']).default('info').describe('The lowest severity that is logged'),
  store: storeSchema.describe('`file`, `memory` (one node only) or `rados`'),
  nbd: nbdSchema.prefault({}),
  http: httpSchema.prefault({}),
  objects: objectsSchema.prefault({}),
  files: filesSchema.prefault({}),
  raft: raftSchema.prefault({}),
  lease: leaseSchema.prefault({}),
  ioTimeoutMs: milliseconds(1_000, 86_400_000)
    .default(300_000)
    .describe('How long I/O waits for an owner or a quorum before it fails. Mapped devices have no limit'),
  volume: volumeSchema.prefault({}),
  gc: gcSchema.prefault({}),
  scrub: scrubSchema.prefault({}),
  metrics: metricsSchema.prefault({}),
  bootstrap: membersSchema
    .optional()
    .describe(
      'The founding members. Once `raft/` has its own member list, only their addresses are used, in addition ' +
        'to those in the registry',
    ),
  join: membersSchema
    .extend({
      sealed: z.literal(true).optional().describe('Seal the Raft state from the first start on; set by `cluster join`'),
    })
    .optional()
    .describe('Replaces `bootstrap` on a node that joined later: the members through which it finds the cluster'),
});

type NodeFile = z.output<typeof nodeFileSchema>;

export interface HostPort {
  host: string;
  port: number;
}

/** The validated configuration, with absolute paths and parsed addresses. */
export interface NodeConfig
  extends Omit<NodeFile, 'nbd' | 'http' | 'objects' | 'files' | 'bootstrap' | 'join' | 'lease'> {
  /** The file that this was read from. */
  file: string;
  /** Likely mistakes in the file. Absent if there are none. */
  warnings?: string[];
  identityFile: string;
  raftDirectory: string;
  /** Set once the running node has opened its `file` store, so that all its later processes open the same directory. */
  storeIdentity?: DirectoryIdentity | undefined;
  lease: { durationMs: number; renewMs: number; driftMs: number };
  nbd: { socket: string; access: SocketAccess; listen: HostPort | null; insecure: boolean; tls: MutualTlsFiles | null };
  http: {
    socket: string;
    access: SocketAccess;
    listen: (HostPort & { tls: TlsFiles | null }) | null;
    tokenFile: string | null;
    insecure: boolean;
  };
  /** Null if this node runs no object gateway. */
  objects:
    | (HostPort & {
        tls: TlsFiles | null;
        publicUrl: string | null;
        trustedProxies: string[] | null;
        /** In lower case. */
        domain: string | null;
        processes: number;
        accountRequestsPerSecond: number | null;
        documentMemoryBytes: number;
        accessLog: string | null;
        keystone?: ReturnType<typeof resolveKeystone>;
      })
    | null;
  /** Null if this node does not serve the files page. */
  files: (HostPort & { publicUrl: string | null; oidc?: ReturnType<typeof resolveOidc> }) | null;
  /** They apply while this node owns the object index, even if it runs no gateway. */
  accountLimits: AccountLimits;
  bootstrap: NodeFile['bootstrap'] | null;
  join: NodeFile['join'] | null;
}

export function loadConfig(file: string): NodeConfig {
  let text: string;
  try {
    text = readSmallFile(file).toString();
  } catch (error) {
    if (!isSystemError(error, 'ENOENT')) throw ArchipelagoError.from(error, `cannot read ${file}`);
    const hint = 'it is the node.toml in the directory of a node; see docs/reference/configuration.md';
    throw new ArchipelagoError('not-found', `there is no configuration file ${file}`, { cause: error, hint });
  }
  return parseConfig(text, resolve(file));
}

/** `file` appears in messages, and is the base of relative paths. */
export function parseConfig(text: string, file: string): NodeConfig {
  const invalid = (message: string, cause?: unknown) =>
    new ArchipelagoError('invalid-argument', `${file}: ${abbreviate(message, MAX_ERROR_CHARACTERS)}`, {
      hint: 'see docs/reference/configuration.md',
      cause,
    });
  if (text.includes('\0')) throw invalid('the file is not UTF-8 text');
  let table: object;
  try {
    table = parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    throw invalid(describeSyntaxError(error, text), error);
  }
  const result = nodeFileSchema.safeParse(convertSizes(table, invalid));
  if (!result.success)
    throw invalid(result.error.issues.map((issue) => describeIssue(issue, nodeFileSchema, table)).join('; '));
  const problem = relationProblem(result.data) ?? nbdProblem(result.data.nbd) ?? filesProblem(result.data);
  if (problem !== null) throw invalid(problem);
  const warnings = configWarnings(result.data);
  return { ...resolveConfig(result.data, resolve(file)), ...(warnings.length > 0 && { warnings }) };
}

function resolveConfig(given: NodeFile, file: string): NodeConfig {
  const home = resolve(dirname(file), given.dataDirectory);
  const absolute = (each: string) => resolve(home, each);
  const served = ({ listen, cert, key }: NodeFile['http'] | NodeFile['objects']) => {
    const where = hostPort(listen);
    return where && { ...where, tls: cert && key ? { certFile: absolute(cert), keyFile: absolute(key) } : null };
  };
  const objects = served(given.objects);
  const files = objects && hostPort(given.files.listen);
  return {
    ...given,
    file,
    dataDirectory: home,
    identityFile: absolute('identity.key'),
    raftDirectory: absolute('raft'),
    store: resolveStore(given.store, absolute),
    nbd: {
      socket: absolute(given.nbd.socket),
      access: accessOf(given.nbd),
      listen: hostPort(given.nbd.listen),
      insecure: given.nbd.insecure,
      tls: nbdTlsFiles(given.nbd, absolute),
    },
    http: {
      socket: absolute(given.http.socket),
      access: accessOf(given.http),
      listen: served(given.http),
      tokenFile: given.http.tokenFile === undefined ? null : absolute(given.http.tokenFile),
      insecure: given.http.insecure,
    },
    objects: objects && {
      ...objects,
      publicUrl:
        given.objects.publicUrl === undefined ? null : withoutTrailingSlashes(new URL(given.objects.publicUrl).href),
      trustedProxies: given.objects.trustedProxies ?? null,
      domain: given.objects.domain?.toLowerCase() ?? null,
      processes: given.objects.processes,
      accountRequestsPerSecond: given.objects.accountRequestsPerSecond ?? null,
      documentMemoryBytes: given.objects.documentMemoryBytes,
      accessLog: given.objects.accessLog === undefined ? null : absolute(given.objects.accessLog),
      ...(given.objects.keystone && { keystone: resolveKeystone(given.objects.keystone, absolute) }),
    },
    files: files && {
      ...files,
      publicUrl: URL.parse(given.files.publicUrl ?? '')?.origin ?? null,
      ...(given.files.oidc && { oidc: resolveOidc(given.files.oidc, absolute) }),
    },
    accountLimits: {
      containers: given.objects.accountContainers,
      openUploads: given.objects.accountOpenUploads,
      postedHashes: given.objects.accountPostedHashes,
      hiddenSnapshots: given.objects.accountSnapshotCopies,
      idleUploadDays: given.objects.idleUploadDays,
    },
    lease: derivedLease(given.lease),
    bootstrap: given.bootstrap ?? null,
    join: given.join ?? null,
  };
}

function nbdTlsFiles(
  { listen, cert, key, clientCa, crl }: NodeFile['nbd'],
  absolute: (path: string) => string,
): MutualTlsFiles | null {
  if (!listen || !cert || !key || !clientCa) return null;
  const files = { certFile: absolute(cert), keyFile: absolute(key), clientCaFile: absolute(clientCa) };
  return crl === undefined ? files : { ...files, crlFile: absolute(crl) };
}

function nbdProblem({ listen, cert, key, clientCa, crl, insecure }: NodeFile['nbd']): string | null {
  const tlsKeys = "'nbd.cert', 'nbd.key' and 'nbd.clientCa'";
  if (!cert && !key && !clientCa && !crl)
    return listen && !insecure ? `'nbd.listen' needs ${tlsKeys}, or 'nbd.insecure = true'` : null;
  if (!cert || !key || !clientCa) return `NBD over TLS needs all of ${tlsKeys}`;
  return insecure ? "'nbd.cert' makes TLS mandatory: remove either it or 'nbd.insecure'" : null;
}

function filesProblem({ files, objects }: NodeFile): string | null {
  const address = hostPort(files.listen);
  if (address === null && files.oidc !== undefined) return "'files.oidc' needs 'files.listen'";
  if (address === null) return files.publicUrl === undefined ? null : "'files.publicUrl' needs 'files.listen'";
  if (address.port > 65_535) return `there is no port ${address.port}`;
  if (files.listen === objects.listen && address.port !== 0) return "'files.listen' and 'objects.listen' must differ";
  if (!isLoopback(address.host) && objects.cert === undefined && !objects.insecure)
    return "'files.listen' on a non-loopback address needs 'objects.cert', or 'objects.insecure = true'";
  const [page, gateway] = [URL.parse(files.publicUrl ?? ''), URL.parse(objects.publicUrl ?? '')];
  // The owner of that bucket could install a service worker that sees all download tickets.
  if (objects.domain !== undefined && gateway?.hostname.endsWith(`.${objects.domain.toLowerCase()}`))
    return "with 'files.listen', the host of 'objects.publicUrl' must not be a bucket's name under 'objects.domain'";
  if (page === null) return null;
  if (gateway === null) return "'files.publicUrl' needs 'objects.publicUrl', from which browsers download";
  if (page.origin === gateway.origin)
    return "'files.publicUrl' and 'objects.publicUrl' must differ in host or port, or uploads could read sessions";
  const isMixed = page.protocol === 'https:' && gateway.protocol === 'http:';
  return isMixed ? "'objects.publicUrl' must use HTTPS if 'files.publicUrl' does, or browsers block downloads" : null;
}

function accessOf(given: NodeFile['nbd'] | NodeFile['http']): SocketAccess {
  return { group: given.group ?? null, mode: Number.parseInt(given.mode, 8) };
}

function derivedLease({ durationMs, renewMs, driftMs }: NodeFile['lease']): NodeConfig['lease'] {
  return {
    durationMs,
    renewMs: renewMs ?? Math.round(durationMs / DEFAULT_RENEWALS),
    driftMs: driftMs ?? Math.round(durationMs * DEFAULT_DRIFT_PART),
  };
}

function hostPort(text: string | undefined): HostPort | null {
  if (text === undefined) return null;
  const at = text.lastIndexOf(':');
  return { host: text.slice(0, at).replace(/^\[|\]$/g, ''), port: Number(text.slice(at + 1)) };
}

/** Checks the constraints between keys. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
function relationProblem({
  raft,
  lease,
  nbd,
  http,
  objects,
  bootstrap,
  join,
  name,
  listen,
  dataListen,
  store,
}: NodeFile): string | null {
  const ports = [listen, dataListen].map((address) => Number(address.slice(address.lastIndexOf('/') + 1)));
  for (const port of [
    ...ports,
    hostPort(nbd.listen)?.port ?? 0,
    hostPort(http.listen)?.port ?? 0,
    hostPort(objects.listen)?.port ?? 0,
  ]) {
    if (port > 65_535) return `there is no port ${port}`;
  }
  if (listen === dataListen && ports[0] !== 0) return "'listen' and 'dataListen' must differ";
  if (raft.electionTimeoutMs < MIN_HEARTBEATS_PER_ELECTION * raft.heartbeatMs) {
    return `'raft.electionTimeoutMs' must be at least ${MIN_HEARTBEATS_PER_ELECTION} times 'raft.heartbeatMs'`;
  }
  const { durationMs, renewMs, driftMs } = derivedLease(lease);
  if (durationMs < MIN_RENEWALS_PER_LEASE * renewMs)
    return `'lease.durationMs' must be at least ${MIN_RENEWALS_PER_LEASE} times 'lease.renewMs'`;
  if (driftMs >= durationMs) return "'lease.driftMs' must be less than 'lease.durationMs'";
  if (driftMs < durationMs * MIN_DRIFT_PART)
    return `'lease.driftMs' must be at least a ${1 / MIN_DRIFT_PART}th of 'lease.durationMs'`;
  if ((http.cert === undefined) !== (http.key === undefined))
    return "'http.cert' and 'http.key' belong together: set both or neither";
  if ((objects.cert === undefined) !== (objects.key === undefined))
    return "'objects.cert' and 'objects.key' belong together: set both or neither";
  if (objects.publicUrl !== undefined && objects.listen === undefined)
    return "'objects.publicUrl' needs 'objects.listen'";
  if (objects.keystone !== undefined && objects.listen === undefined)
    return "'objects.keystone' needs 'objects.listen'";
  if (store.kind === 'rados' && (store.diskCache === undefined) !== (store.diskCacheBytes === undefined))
    return "'store.diskCache' and 'store.diskCacheBytes' belong together: set both or neither";
  if (objects.processes > 1 && store.kind === 'memory')
    return "'objects.processes' must be 1 with the store 'memory', which processes cannot share";
  const gatewayHost = hostPort(objects.listen)?.host ?? 'localhost';
  if (!isLoopback(gatewayHost) && objects.cert === undefined && !objects.insecure) {
    return (
      "'objects.listen' on a non-loopback address needs 'objects.cert' and 'objects.key', or " +
      "'objects.insecure = true'"
    );
  }
  if (bootstrap !== undefined && join !== undefined)
    return "'bootstrap' is for founding members and 'join' for later ones: set only one of them";
  const table = bootstrap === undefined ? 'join' : 'bootstrap';
  const names = (bootstrap ?? join)?.members.map((member) => member.name);
  if (names === undefined) return null;
  if (new Set(names).size < names.length) return `'${table}.members' has a name twice`;
  if (!names.includes(name)) return `'${table}.members' lacks this node, '${name}'`;
  if (store.kind === 'memory' && names.length > 1) return "the store 'memory' takes one node only";
  return null;
}

function resolveStore(store: NodeFile['store'], absolute: (path: string) => string): NodeFile['store'] {
  if (store.kind === 'memory') return store;
  const key = store.keyFile && { keyFile: absolute(store.keyFile) };
  if (store.kind === 'file') return { ...store, ...key, directory: absolute(store.directory) };
  const cache = store.diskCache && { diskCache: absolute(store.diskCache) };
  return { ...store, ...key, ...cache, cephConf: absolute(store.cephConf) };
}
