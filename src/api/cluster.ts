/** Operations on the cluster, its members and its invitations. */
import { nodeName, queryFlag, timestamp, volumeName } from './fields.ts';
import { olderMember } from './floor.ts';
import { healthView } from './health/health.ts';
import type { Infer, Operations, Zod } from './operation.ts';
import { indexProbe, nodeProbes } from './probes.ts';
import { trashView } from './volumes/trash.ts';

const MIN_INVITATION_MS = 1000;
const MAX_INVITATION_MS = 7 * 24 * 3_600_000;

export type NodeView = Infer<typeof nodeView>;
const nodeView = (z: Zod) =>
  z.object({
    name: z.string(),
    peerId: z.string(),
    role: z.enum(['voter', 'learner']),
    zone: z.string().exactOptional().describe('absent if the node has none'),
    mayVote: z.literal(false).exactOptional().describe('present if the node is configured with `voter = false`'),
    host: z.string().exactOptional().describe('the host name, as last reported'),
    address: z.string().exactOptional().describe('HOST:PORT for other nodes'),
    up: z.boolean(),
    slow: z
      .literal(true)
      .exactOptional()
      .describe('the node is up, but did not respond in time: its details are from an earlier report, or absent'),
    drained: z.enum(['until-restart', 'maintenance']).exactOptional().describe('absent unless the node is drained'),
    lease: z.boolean(),
    volumes: z.number().describe('the number of volumes that the node owns'),
    version: z.string(),
    pids: z.object({ control: z.number().nullable(), data: z.array(z.number()) }),
    clients: z
      .object({ attached: z.number(), limit: z.number() })
      .exactOptional()
      .describe('NBD clients; absent if the node does not report them'),
    probes: nodeProbes(z).exactOptional().describe('absent while the node is down'),
  });

export type PoolQuotaView = Infer<typeof quotaView>;
const quotaView = (z: Zod) =>
  z.object({
    pool: z.string(),
    setting: z.enum(['max_bytes', 'max_objects']),
    limit: z.number(),
    used: z.number(),
    holeBytes: z.number().describe('the part of `used` that is holes in sparse objects'),
  });

export type ClassSpaceView = Infer<typeof classSpaceView>;
const classSpaceView = (z: Zod) =>
  z.object({
    name: z.string(),
    usedBytes: z.number().nullable().describe('in its pool; null if unknown'),
    availableBytes: z.number().nullable().describe('0 also if the maps pool is full; null if unknown'),
    lost: z.literal(true).exactOptional().describe('only while its pool does not exist'),
    quotas: z.array(quotaView(z)).exactOptional(),
  });

export type ClusterView = Infer<typeof clusterView>;
const clusterView = (z: Zod) =>
  z.object({
    leader: z.string().nullable().describe('null if the leader is unknown'),
    term: z.number(),
    quorum: z.boolean(),
    nodes: z.array(nodeView(z)),
    majorityZone: z
      .object({ zone: z.string(), votes: z.number(), all: z.number() })
      .exactOptional()
      .describe('present if the failure of one zone would end the quorum: it has `votes` of `all` votes'),
    level: z.number().describe('the feature level of the cluster'),
    latestLevel: z.number().describe('the highest feature level that the responding node supports'),
    waitsFor: z
      .array(olderMember(z))
      .exactOptional()
      .describe('the members whose versions are too old; while there are any, the node serves nothing; since 0.8.0'),
    volumes: z.number().describe('the number of volumes and snapshots'),
    snapshots: z.number().describe('how many of `volumes` are snapshots'),
    objectIndex: indexProbe(z).extend({
      node: z.string().nullable().describe('the node that reports the fault, or else the owner'),
    }),
    trash: trashView(z).exactOptional().describe('absent while the trash is off and empty'),
    store: z.object({
      kind: z.string(),
      location: z.string(),
      usedBytes: z.number(),
      availableBytes: z.number().nullable(),
      encrypted: z.literal(true).exactOptional().describe('absent for a plain store'),
      unknown: z
        .literal(true)
        .exactOptional()
        .describe('`usedBytes` means nothing: the store is not open, or Ceph has no manager'),
      downOsds: z
        .array(z.number())
        .exactOptional()
        .describe("Ceph's OSDs that are down and not marked out; absent if there are none"),
      quotas: z
        .array(quotaView(z))
        .exactOptional()
        .describe("the quotas of Ceph's pools that are not full; absent if there are none"),
      classes: z
        .array(classSpaceView(z))
        .exactOptional()
        .describe('only with several storage classes; the other figures are then those of `default`; since 0.8.0'),
      silent: z
        .boolean()
        .exactOptional()
        .describe('the store is unresponsive to this node; running nodes continue to vote, but no node can start'),
      copyBehindMs: z
        .number()
        .exactOptional()
        .describe('the lag of the registry backup in the store; absent without a leader'),
    }),
  });

export type AssessedCluster = Infer<typeof assessedCluster>;
const assessedCluster = (z: Zod) =>
  clusterView(z).extend({ health: healthView(z).describe('as from `GET /v1/health`') });

export type SummaryView = Infer<typeof summaryView>;
const summaryView = (z: Zod) =>
  z.object({
    volumes: z.number(),
    snapshots: z.number(),
    internalSnapshots: z.number().optional().describe('those of `snapshots` that backups and exports hold, if any'),
    provisionedBytes: z.number().describe('the sum of the sizes of all volumes, without snapshots'),
    doubtful: z.number().describe('volumes and snapshots that are not served until an admin accepts them'),
    lostWritesAt: timestamp(z).nullable().describe("when the store's disk was last found to have lost writes"),
    gcSuspended: z.boolean().describe('the cluster was recovered, and `gc adopt` has not run yet'),
  });

const volumeList = (z: Zod) => z.array(z.object({ id: z.string(), name: z.string() }));

const upgradeChange = (z: Zod) =>
  z.object({
    code: z.string(),
    change: z.string(),
    affected: z.array(z.string()).describe('the first 100 things that it affects, as text'),
    count: z.number().describe('all that the check has found'),
    unchecked: z.array(z.string()).describe('what the check has missed, and why; that may be affected too'),
    step: z.string(),
  });

export type RegistryBackupView = Infer<typeof registryBackupView>;
const registryBackupView = (z: Zod) =>
  z.object({
    clusterId: z.string(),
    incarnation: z.number().describe('how often the cluster was recovered from a stale registry'),
    index: z.number().describe('the last Raft log entry that the backup includes'),
    term: z.number(),
    savedAt: timestamp(z),
    level: z.number(),
    volumes: z.number(),
    snapshots: z.number(),
    content: z.string().describe('the file for `cluster restore`, in base64'),
  });

export type OpenInvitation = Infer<typeof openInvitation>;
const openInvitation = (z: Zod) =>
  z.object({ id: z.string().describe('identifies the invitation for revoking; not secret'), expiresAt: timestamp(z) });

export const clusterOperations = {
  clusterStatus: {
    route: 'GET /v1/cluster',
    summary: 'Show the cluster status from the view of this node; needs no quorum',
    role: 'reader',
    response: assessedCluster,
  },
  clusterSummary: {
    route: 'GET /v1/cluster/summary',
    summary: 'Show totals over all volumes from the view of this node; needs no quorum',
    role: 'reader',
    response: summaryView,
  },
  identity: {
    route: 'GET /v1/node',
    summary: 'Show the name and the cluster id of the responding node',
    role: 'reader',
    response: (z) =>
      z.object({
        name: z.string(),
        clusterId: z.string(),
        level: z.int().exactOptional().describe("the cluster's feature level; since 0.8.0"),
        storeEncrypted: z.literal(true).exactOptional().describe('absent for a plain store'),
        firstUnconfirmedId: z.int().optional().describe('from a recovery until `backup confirm`: its first volume id'),
      }),
  },
  listHosts: {
    route: 'GET /v1/hosts',
    summary: 'List the hosts of the members, sorted by name; it does not wait for nodes that are down',
    role: 'reader',
    response: (z) => z.array(z.object({ host: z.string().describe('in lower case'), nodes: z.array(z.string()) })),
  },
  nodeOfHost: {
    route: 'GET /v1/hosts/:host/node',
    summary: 'Find the node on a host; refused if the host has none, or several',
    role: 'reader',
    params: (z) => z.strictObject({ host: z.string().min(1).max(255).describe('the whole name, in any case') }),
    response: (z) => z.object({ host: z.string(), node: z.string(), up: z.boolean().describe('it has a lease') }),
  },
  backup: {
    route: 'GET /v1/cluster/backup',
    summary: 'Download a backup of the registry, for disaster recovery',
    role: 'admin',
    response: registryBackupView,
  },
  drainNode: {
    route: 'POST /v1/node/drain',
    summary: 'Move the volumes, the object index and the leadership off a node, and keep them away',
    role: 'admin',
    kind: 'job',
    body: (z) =>
      z
        .strictObject({
          node: nodeName(z).nullable().default(null).describe('default: the responding node'),
          maintenance: z.boolean().optional().describe('also through restarts; the node may be down'),
        })
        .default({ node: null }),
    response: (z) => z.object({ node: z.string(), moved: z.number() }),
  },
  resumeNode: {
    route: 'POST /v1/node/resume',
    summary: 'End the drain or the maintenance of a node',
    role: 'admin',
    body: (z) =>
      z
        .strictObject({ node: nodeName(z).nullable().default(null).describe('default: the responding node') })
        .default({ node: null }),
    response: (z) => z.object({ node: z.string(), wasDrained: z.boolean() }),
  },
  removeNode: {
    route: 'DELETE /v1/nodes/:node',
    summary: 'Remove a node permanently; a responsive node is drained first',
    role: 'admin',
    params: (z) => z.strictObject({ node: nodeName(z) }),
    query: (z) =>
      z.strictObject({ force: queryFlag(z, 'also remove an unresponsive node that owns volumes; they are recovered') }),
    response: (z) =>
      z
        .object({
          node: z.string(),
          voters: z.array(z.string()),
          learners: z.array(z.string()),
          warnings: z.array(z.string()).optional().describe('only if the cluster now tolerates fewer failures'),
        })
        .describe('the remaining members in the Raft configuration, as far as the change has been applied'),
  },
  transferLeader: {
    route: 'POST /v1/cluster/leader',
    summary: 'Transfer the Raft leadership to another voter',
    role: 'admin',
    body: (z) => z.strictObject({ to: nodeName(z) }),
    response: (z) =>
      z.object({ from: z.string().nullable().describe('null if there was none'), to: z.string(), term: z.number() }),
  },
  upgradePlan: {
    route: 'GET /v1/cluster/upgrade',
    summary: 'List the changed defaults that affect the cluster, until its upgrade is finished',
    role: 'reader',
    response: (z) =>
      z.object({
        manyWriters: volumeList(z).describe(
          'those with several attached clients that have written; empty from level 8',
        ),
        uncountedNodes: z.array(z.string()).describe('nodes with clients that run 0.7.0, or did not respond'),
        plainSchedules: z
          .array(z.string())
          .optional()
          .describe('only if an encrypted cluster has schedules with plain targets, which need `allowPlain`'),
        writeLog: z
          .object({
            pool: z.string().describe('the pool that receives each logged byte'),
            maxBytesPerNode: z.number().describe("the space there before replication, with this node's setting"),
            disabledBy: z.string().describe('the setting in node.toml'),
          })
          .optional()
          .describe('only if the upgrade starts the write log, which needs the `rados` store'),
        excludedMembers: z
          .array(z.object({ account: z.string(), user: z.string(), sharedBy: z.array(z.string()) }))
          .nullable()
          .optional()
          .describe('only if members lose access that shares give their account; null if the check has failed'),
        changes: z.array(upgradeChange(z)).describe('each that affects the cluster, or may; empty from level 8'),
      }),
  },
  finishUpgrade: {
    route: 'POST /v1/cluster/upgrade',
    summary: 'Raise the feature level irreversibly; refused while a member runs an older version',
    role: 'admin',
    body: (z) =>
      z
        .strictObject({
          manyWriters: z
            .array(volumeName(z))
            .max(1000)
            .default([])
            .describe('further volumes that must allow many writers; since 0.8.0'),
          allowPlain: z
            .boolean()
            .optional()
            .describe('the schedules of an encrypted cluster keep their plain targets; since 0.8.0'),
        })
        .default({ manyWriters: [] }),
    response: (z) =>
      z.object({
        level: z.number(),
        manyWriters: volumeList(z).optional().describe('only if volumes were set to many writers'),
        warnings: z.array(z.string()).optional().describe('only if a node with clients is down'),
      }),
  },
  invite: {
    route: 'POST /v1/invitations',
    summary: 'Create a single-use invitation for a new node',
    role: 'admin',
    status: 201,
    body: (z) =>
      z
        .strictObject({
          expiresMs: z
            .int()
            .min(MIN_INVITATION_MS)
            .max(MAX_INVITATION_MS)
            .nullable()
            .default(null)
            .describe('default: one hour'),
        })
        .default({ expiresMs: null }),
    response: (z) => openInvitation(z).extend({ token: z.string().describe('the secret for `cluster join`') }),
  },
  listInvitations: {
    route: 'GET /v1/invitations',
    summary: 'List the invitations that are still valid',
    role: 'admin',
    response: (z) => z.array(openInvitation(z)),
  },
  revokeInvitation: {
    route: 'DELETE /v1/invitations/:id',
    summary: 'Revoke an invitation, which invalidates its token',
    role: 'admin',
    params: (z) => z.strictObject({ id: z.string().min(1) }),
    response: openInvitation,
  },
} as const satisfies Operations;
