export type { AppliedCommand } from './applied.ts';
export {
  BACKUP_BASE_LABEL,
  BACKUP_PART_LABEL,
  BACKUP_SESSION_LABEL,
  backupSnapshotName,
  isBackupBase,
  isBackupSnapshot,
  RECOVERED_LABEL,
} from './backup-snapshots.ts';
export { acceptsBasis, type Basis, type BoundType } from './basis.ts';
export { propose } from './client.ts';
export { commandBatches, tokensRevokedBy } from './codec.ts';
export { type Command, type CommandValues, levelOf } from './commands.ts';
export {
  type DamageEntry,
  type DamageReport,
  damageKey,
  type Healing,
  healedSince,
  healingStamp,
  healingsOf,
  isDamageTracked,
  MAX_DAMAGE_ENTRIES,
} from './damage.ts';
export {
  allDoubtsOf,
  canBeMarked,
  DOUBT_LABEL,
  doubtLabel,
  doubtOf,
  importDoubtOf,
  joinDoubts,
  LOG_IS_MISSING,
  otherDoubtsOf,
  refuseDoubtful,
  shrinkDoubtOf,
} from './doubt.ts';
export { drainEndedError, resumptionsOf } from './drains.ts';
export { withMember } from './entries.ts';
export { EXPORT_LABEL } from './export-snapshots.ts';
export { gcSuspendedError } from './gc.ts';
export { scopeIdOf } from './gc-scopes.ts';
export { logOf } from './generations.ts';
export { GROUP_LABEL, type GroupPoint } from './group-snapshots.ts';
export type { HealthMute } from './health-mutes.ts';
export { IdGroups } from './id-groups.ts';
export type { IoLimits } from './io-limits.ts';
export { LeaseHolder } from './leases/core/holder.ts';
export { LeaseTable } from './leases/core/table.ts';
export type { HeartbeatResponse, LeaseTiming } from './leases/core/types.ts';
export { LATEST_LEVEL, supportsLevel } from './levels.ts';
export { type ExpectedLog, expectedLog, hadLog, ownersOfLog, UNKNOWN_LOG_END } from './logs.ts';
export { refuseProtected } from './lookup.ts';
export { SMALL_CLUSTER_NODES } from './membership.ts';
export { rewordError } from './messages.ts';
export type { WriterNote } from './named-writers.ts';
export { checkSize, isHidden, MAX_LABELS } from './names.ts';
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
export { isReservedNameError, reservedNamesOf } from './reserved-names.ts';
export { countSkippedIds, type StagingSource } from './restores.ts';
export {
  latestStartOf,
  type OptionalSetting,
  type Retention,
  type RunOutcome,
  retentionOf,
  type Schedule,
  type ScheduleRun,
  type ScheduleSettings,
  type ScheduleTarget,
  scheduleDefinition,
} from './schedule-records.ts';
export { withSettings } from './schedule-settings.ts';
export { checkNewSchedule, snapshotOfRun, snapshotsOfSchedule } from './schedules.ts';
export type { ScrubDamage, ScrubProgress, ScrubRecord } from './scrub.ts';
export type { RegistryChange, StoredEntry } from './state.ts';
export type { Token } from './tokens.ts';
export { isTrashed, type TrashedRecord } from './trash-records.ts';
export type { IdLookup } from './volume-indexes.ts';
export { ACCOUNT_LABEL } from './volumes.ts';
