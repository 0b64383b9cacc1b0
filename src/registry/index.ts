export { ACCESS_LEVEL } from './access.ts';
export type { AppliedCommand } from './applied.ts';
export {
  BACKUP_BASE_LABEL,
  BACKUP_LEVEL,
  BACKUP_SESSION_LABEL,
  backupSnapshotName,
  isBackupSnapshot,
} from './backup-snapshots.ts';
export { acceptsBasis, BASIS_LEVEL, type Basis, type BoundType } from './basis.ts';
export { propose } from './client.ts';
export { CLIENT_NODES_LEVEL } from './client-nodes.ts';
export { type Command, type CommandValues, levelOf } from './commands.ts';
export { type DamageEntry, type DamageReport, damageKey, MAX_DAMAGE_ENTRIES } from './damage.ts';
export { canBeMarked, DOUBT_LABEL, doubtLabel, doubtOf, LOG_IS_MISSING, refuseDoubtful } from './doubt.ts';
export { withMember } from './entries.ts';
export { EXPORT_LABEL, EXPORT_SNAPSHOT_LEVEL } from './export-snapshots.ts';
export { GC_PREPARATION_LEVEL, gcSuspendedError } from './gc.ts';
export { GC_SCOPE_LEVEL, scopeIdOf } from './gc-scopes.ts';
export { logOf } from './generations.ts';
export { GROUP_LABEL, GROUP_LEVEL, type GroupPoint } from './group-snapshots.ts';
export { IdGroups } from './id-groups.ts';
export { IO_LIMITS_LEVEL, type IoLimits } from './io-limits.ts';
export { LeaseHolder } from './leases/core/holder.ts';
export { LeaseTable } from './leases/core/table.ts';
export type { HeartbeatResponse, LeaseTiming } from './leases/core/types.ts';
export { LATEST_LEVEL } from './levels.ts';
export { type ExpectedLog, expectedLog, hadLog, LOG_END_LEVEL, ownersOfLog, UNKNOWN_LOG_END } from './logs.ts';
export { refuseProtected } from './lookup.ts';
export { LARGE_CLUSTER_LEVEL, PLACEMENT_LEVEL, SMALL_CLUSTER_NODES } from './membership.ts';
export { rewordError } from './messages.ts';
export { checkSize, isHidden } from './names.ts';
export { hiddenSnapshotEpoch, hiddenSnapshotName, OBJECT_INDEX_NAME } from './object-index.ts';
export type {
  FreedSpace,
  GcCycleStart,
  GcRecord,
  LogEnd,
  NodeRecord,
  Removal,
  SweepPosition,
  User,
  VolumeRecord,
} from './records.ts';
export { INCARNATION_RANGE, incarnationOf, wasOpenedSinceRecovery } from './recovery.ts';
export { Registry } from './registry.ts';
export { latestStartOf, type RunOutcome, type Schedule, type ScheduleRun } from './schedule-records.ts';
export { expiredSnapshots, SCHEDULE_LEVEL, snapshotOfRun } from './schedules.ts';
export { SCRUB_LEVEL, type ScrubDamage, type ScrubProgress, type ScrubRecord } from './scrub.ts';
export { SEAL_LEVEL } from './seal-requests.ts';
export type { RegistryChange, StoredEntry } from './state.ts';
export { TOKEN_LEVEL, type Token } from './tokens.ts';
export { TRASH_LEVEL } from './trash.ts';
export { isTrashed, type TrashedRecord } from './trash-records.ts';
export { ROTATION_LEVEL, S3_LEVEL } from './users.ts';
export type { IdLookup } from './volume-indexes.ts';
export { ACCOUNT_LABEL, LINEAGE_LEVEL } from './volumes.ts';
