/** What each feature level enables. `registry/levels.ts` explains the levels and how a cluster raises its own. */
import { ArchipelagoError } from './errors.ts';

/**
 * The first level of each feature. A released entry must never change: Raft replay and older nodes depend on it.
 * docs/reference/feature-levels.md is generated from the entries and their comments.
 */
export const FEATURES = {
  /** Object storage: users, the object index, and volumes that are cloned from objects. */
  objects: 3,
  /** Clones and snapshots inherit the account of their source. */
  accountLabels: 3,
  /** Disaster recovery, and the adoption of volumes that the registry lacks. */
  recovery: 3,
  /** The registry backup in the store, for which GC on every node waits. */
  registryBackup: 3,
  /** A volume's record of lost writes. */
  lostWrites: 3,
  /** Reverting a volume to a snapshot. */
  revert: 3,
  /** An owner releases a volume on request. */
  release: 3,
  /** Sticky and forced opens, and disconnecting a volume's clients. */
  firmLocks: 3,
  /** Nodes report the clients of a volume. */
  clientLists: 3,
  /** `id:42` refers to a volume by its id, also as an NBD export name. */
  volumeIds: 3,
  /** Revoking an invitation. */
  invitationRevocation: 3,
  /** A cluster that spans hosts must set `store.sharedDirectory`, and nodes probe that directory. */
  sharedDirectory: 3,

  /** All commands seal the logs of previous owners, so an owner keeps serving after its lease has expired. */
  seals: 4,
  /** Owners record the end of their log. */
  logEnds: 4,
  /** A log may have regions. */
  logRegions: 4,
  /** NBD's CACHE and FAST_ZERO: no connection can pass to a data process that lacks them. */
  nbdHints: 4,
  /** Access grants for NBD clients with TLS. */
  accessGrants: 4,
  /** I/O limits of volumes. */
  ioLimits: 4,
  /** A volume's record has its `image` and `ancestorIds`. */
  lineage: 4,
  /** One command creates a clone together with its account, or without any. */
  accountClones: 4,
  /** Crash-consistent snapshots of several volumes. */
  groupSnapshots: 4,
  /** The trash, and protected volumes. */
  trash: 4,
  /** Volume backups. */
  backups: 4,
  /** Scheduled snapshots and backups. */
  schedules: 4,
  /** Scrubs, and stored hashes of snapshots. */
  scrub: 4,
  /** A new volume family has GC scopes, and a GC cycle records its position. */
  gcScopes: 4,
  /** Before a GC cycle, owners write checkpoints and object gateways release unused generations. */
  gcRelease: 4,
  /** Jobs can be listed and cancelled on any node, and records may contain the error code `cancelled`. */
  jobs: 4,
  /** API tokens, and the audit log of all nodes. */
  tokens: 4,
  /** Rotating the secret that signs the tokens of users. */
  secretRotation: 4,
  /** Nodes exchange measurements, volume load and event history. */
  diagnostics: 4,
  /** Up to 1,024 members: only voters keep links to all of them. */
  largeClusters: 4,
  /** Requests to all nodes are relayed, and nodes report to the leader. */
  fanout: 4,
  /** Node records have `zone` and `voter`. */
  placement: 4,
  /** Object requests take effect once: request ids, receipts and the index clock. */
  receipts: 4,
  /** Any node can check and repair the object index. */
  indexRepair: 4,
  /** One call to the object index returns the usage of all accounts. */
  accountUsage: 4,
  /** Generated keys are stored as SHA-256 hashes instead of scrypt hashes. */
  fastKeyHashes: 4,
  /** Objects are stored as pieces, which an account's objects share. */
  deduplication: 4,
  /** The Pithos extensions: hashmaps, posted blocks, moves and merged metadata. */
  hashmaps: 4,
  /** Swift's static and dynamic large objects. */
  largeObjects: 4,
  /** Shared objects, groups and public links. */
  sharing: 4,
  /** Quotas of accounts and buckets. */
  quotas: 4,
  /** Object versions. */
  versioning: 4,
  /** S3, with its keys, bucket names, bucket configurations and object attributes. */
  s3: 4,
  /** Multipart uploads. */
  multipartUploads: 4,
  /** Object lock. */
  objectLock: 4,

  /** A volume change carries the state that it is based on, so that a late duplicate is refused. */
  basis: 5,
  /** A rename seals the logs of expired owners. */
  renameSeals: 5,
  /** The registry records which nodes have clients of a volume. */
  clientNodes: 5,
  /** The temporary snapshot of an export names the node that must remove it. */
  exportSnapshots: 5,
  /** Commands with which an owner prepares a volume for a GC cycle, even a locked one. */
  gcPreparation: 5,
  /** The leader skips a periodic GC scan if nothing can have become garbage. */
  gcSkips: 5,
  /** The record of damaged blocks. */
  damageRecord: 5,
  /** Limits on what an account can create besides objects and buckets. */
  accountLimits: 5,
  /** Pending hashmap uploads. */
  pendingUploads: 5,
  /** On NFS, a fence is safe even if another program of the host has the block open. */
  linkFences: 5,
  /** The registry records drained nodes, and `node drain --maintenance` lasts through restarts. */
  maintenance: 5,
  /** Mutes of health findings. */
  healthMutes: 5,
  /** For its metrics, a learner takes the health assessment of a voter. */
  sharedHealth: 5,
  /** Node records have the host name. */
  hostNames: 5,
  /** Every node reports its I/O load of the last hour. */
  loadHistory: 5,
  /** Copy-on-write in 4 KiB units, with up to eight block objects for each block. */
  extents: 5,
  /** Backups and restores of a whole site: its objects, the identity of its accounts, and the confirmation. */
  siteBackups: 5,
  /** Schedules with `--all`, groups, calendar retention, time zones, backup settings, pauses and a new target. */
  scheduleOptions: 5,
  /** A scheduled backup run is spread over several nodes. */
  backupWorkers: 5,
  /** The old name of a renamed volume stays reserved for the writers that attached by it. */
  namedWriters: 6,
  /** Host devices and pinned NBD clients name their cluster when they connect. */
  clusterDevices: 6,
  /** The registry refuses a command that would store an invalid record, instead of stopping the node. */
  commandRollback: 6,
  /** An account admin's move carries shares and public links. */
  shareMoves: 6,
  /** Every node reports its object traffic by account and bucket. */
  objectLoad: 6,
  /** Safety marks, such as the label of a doubtful volume, do not count towards the 64 labels of a volume. */
  extraLabels: 6,
  /** The findings of a scrub follow their volumes by id, whatever the names and dates. */
  scrubIds: 6,
  /** Events for the purge of an account and for a change of its quota. */
  accountEvents: 6,
  /** The trash of a bucket, and what versions and delete markers record for it. */
  objectTrash: 6,
  /** Public links for folders, and with an expiry. */
  linkOptions: 6,
  /** A change of a share or a group can require the entries that the client has read. */
  sharingConditions: 6,
  /** `account reset` ends all keys, temporary URLs and links of an account. */
  accessReset: 6,
  /** Users have named keys, and manage these and their account's members through the object gateway. */
  namedKeys: 6,
  /** Users are linked to people at an OpenID Connect provider. */
  singleSignOn: 6,
  /** `account suspend` blocks a user until `account resume`. */
  userSuspension: 6,
  /** Users sign in to the files page and out of it, and download with tickets. */
  sessions: 6,
  /** The disk cache keeps immutable data across restarts, and `cache drop` empties the caches of all nodes. */
  cacheStamps: 6,
  /** Backups store changed pages in layers, and frequent scheduled runs defer the sweeps of their target. */
  backupLayers: 6,
  /** A standby follows the backups of another cluster, and a schedule pauses when its standby was promoted. */
  standby: 6,

  /** The NBD export for guests, which lets QEMU see a new size. */
  guestExports: 7,
  /** A volume that a promotion or a restore has replaced refuses writers until `volume accept`. */
  replacedVolumes: 7,
  /** Restores record what they have returned, for `backup restore --replace-older` and `standby cleanup`. */
  restoredCopies: 7,
  /** A promotion that was accepted or taken back stays so when its schedule is removed. */
  knownPromotions: 7,
  /** A standby merges the mostly overwritten block objects of its replicas. */
  replicaMerges: 7,
  /** The slow groups and the sweeps of a backup schedule continue beside its later runs. */
  backgroundBackups: 7,
  /** A standby has a bandwidth limit, records the groups that are behind, and resumes an interrupted first copy. */
  standbyProgress: 7,
  /** A run records that its versioned bucket may keep pruned files for ever. */
  noncurrentVersions: 7,
  /** A promoted volume keeps its ancestors and predecessors, for the sharing of clones and the backup history. */
  volumeSuccession: 7,
  /** A move within a bucket needs no quota and keeps its history, and the trash records each deletion. */
  renames: 7,
  /** A deletion can end the shares of a folder, and a restore can return ended shares and links. */
  endedShares: 7,
  /** Users have the name and the verified address from single sign-on, and can hide received shares. */
  people: 7,
  /** A clone can name the format of its object, get labels in its request, and be made of a volume in one call. */
  cloneOptions: 7,
  /** An `operator` token has buckets from which it may clone, and a snapshot can be published as an object. */
  tokenBuckets: 7,
  /** The cleanup of a name for a new user has no effect once a concurrent request has added that user. */
  vacantNames: 7,
  /** A Keystone token creates the account of its project. */
  projectAccounts: 7,
  /** The registry and the store forget removed nodes that never voted, and a filter of a fixed size refuses them. */
  forgottenNodes: 7,
  /** A new cluster can have an encrypted store, whose keys `store-key` replaces. */
  storeKeys: 7,

  /** A close can depend on a volume's revision and clients, which an active-active Cinder needs. */
  conditionalClose: 8,
} as const;

export type Feature = keyof typeof FEATURES;

/** Returns true if a cluster at `level` may use the feature. */
export function supports(level: number, feature: Feature): boolean {
  return level >= FEATURES[feature];
}

/** Throws `conflict` unless a cluster at `level` may use the feature. `subject` starts the message: "a scrub". */
export function requireFeature(level: number, feature: Feature, subject: string): void {
  if (!supports(level, feature)) throw levelTooLow(level, FEATURES[feature], subject);
}

/** Released clients recognize this refusal by its code and the words "needs feature level". */
export function levelTooLow(level: number, needed: number, subject: string): ArchipelagoError {
  return new ArchipelagoError('conflict', `${subject} needs feature level ${needed}, and the cluster is at ${level}`, {
    hint: 'when all nodes run the new version: archipelago cluster upgrade --finish',
  });
}
