/**
 * The features at or below the floor that stored data still depends on. The registry replays each command by the rules
 * of its level, and a backup records the level of its cluster. All other code assumes these features (ADR 73).
 */

/** The first level of each feature. No entry may change. docs/reference/feature-levels.md is generated from them. */
export const PAST_FEATURES = {
  /** Object storage: users, the object index, and volumes that are cloned from objects. */
  objects: 3,
  /** Clones and snapshots inherit the account of their source. */
  accountLabels: 3,
  /** Disaster recovery, and the adoption of volumes that the registry lacks. */
  recovery: 3,
  /** A volume's record of lost writes. */
  lostWrites: 3,
  /** Reverting a volume to a snapshot. */
  revert: 3,
  /** Sticky and forced opens, and disconnecting a volume's clients. */
  firmLocks: 3,
  /** `id:42` refers to a volume by its id, also as an NBD export name. */
  volumeIds: 3,
  /** Revoking an invitation. */
  invitationRevocation: 3,

  /** All commands seal the logs of previous owners, so an owner keeps serving after its lease has expired. */
  seals: 4,
  /** Owners record the end of their log. */
  logEnds: 4,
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
  /** Scheduled snapshots and backups. */
  schedules: 4,
  /** Scrubs, and stored hashes of snapshots. */
  scrub: 4,
  /** A new volume family has GC scopes, and a GC cycle records its position. */
  gcScopes: 4,
  /** API tokens, and the audit log of all nodes. */
  tokens: 4,
  /** Rotating the secret that signs the tokens of users. */
  secretRotation: 4,
  /** Up to 1,024 members: only voters keep links to all of them. */
  largeClusters: 4,
  /** Node records have `zone` and `voter`. */
  placement: 4,
  /** S3, with its keys, bucket names, bucket configurations and object attributes. */
  s3: 4,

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
  /** The record of damaged blocks. */
  damageRecord: 5,
  /** The registry records drained nodes, and `node drain --maintenance` lasts through restarts. */
  maintenance: 5,
  /** Mutes of health findings. */
  healthMutes: 5,
  /** Node records have the host name. */
  hostNames: 5,
  /** Backups and restores of a whole site: its objects, the identity of its accounts, and the confirmation. */
  siteBackups: 5,
  /** Schedules with `--all`, groups, calendar retention, time zones, backup settings, pauses and a new target. */
  scheduleOptions: 5,

  /** The old name of a renamed volume stays reserved for the writers that attached by it. */
  namedWriters: 6,
  /** The registry refuses a command that would store an invalid record, instead of stopping the node. */
  commandRollback: 6,
  /** Safety marks, such as the label of a doubtful volume, do not count towards the 64 labels of a volume. */
  extraLabels: 6,
  /** The findings of a scrub follow their volumes by id, whatever the names and dates. */
  scrubIds: 6,
  /** Events for the purge of an account and for a change of its quota. */
  accountEvents: 6,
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
  /** A standby follows the backups of another cluster, and a schedule pauses when its standby was promoted. */
  standby: 6,

  /** A volume that a promotion or a restore has replaced refuses writers until `volume accept`. */
  replacedVolumes: 7,
  /** Restores record what they have returned, for `backup restore --replace-older` and `standby cleanup`. */
  restoredCopies: 7,
  /** A promotion that was accepted or taken back stays so when its schedule is removed. */
  knownPromotions: 7,
  /** The slow groups and the sweeps of a backup schedule continue beside its later runs. */
  backgroundBackups: 7,
  /** A standby has a bandwidth limit, records the groups that are behind, and resumes an interrupted first copy. */
  standbyProgress: 7,
  /** A promoted volume keeps its ancestors and predecessors, for the sharing of clones and the backup history. */
  volumeSuccession: 7,
  /** Users have the name and the verified address from single sign-on, and can hide received shares. */
  people: 7,
  /** A clone can name the format of its object, get labels in its request, and be made of a volume in one call. */
  cloneOptions: 7,
  /** An `operator` token has buckets from which it may clone, and a snapshot can be published as an object. */
  tokenBuckets: 7,
  /** The cleanup of a name for a new user has no effect once a concurrent request has added that user. */
  vacantNames: 7,
  /** The registry and the store forget removed nodes that never voted, and a filter of a fixed size refuses them. */
  forgottenNodes: 7,
} as const;

/** Returns true if data that was written at `level` has the feature. */
export function wasEnabled(level: number, feature: keyof typeof PAST_FEATURES): boolean {
  return level >= PAST_FEATURES[feature];
}
