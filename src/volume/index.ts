export { type Binding, lateRequestError, ownershipEpoch } from './binding.ts';
export { type AccessMode, type CatalogEntry, VolumeCatalog } from './catalog.ts';
export { ChangeSignal } from './change-signal.ts';
export type { HandOverState, RegistryPort, VolumeContext } from './context.ts';
export {
  type Attachment,
  type Device,
  type DeviceDescription,
  type DeviceDirectory,
  type Extent,
  IO_FLUSH,
  IO_READ,
  IO_WRITE,
  IO_ZERO,
  type IoKind,
  MAX_EXTENTS,
  VolumeIo,
} from './device.ts';
export { DATA_LINK_LIMITS } from './forwarding/credit.ts';
export { ChangedBlocks, locateBlocks } from './inspection/block-uses.ts';
export type { CheckResult } from './inspection/check.ts';
export { type DiffPage, type DiffRequest, diffPage } from './inspection/diff.ts';
export { NodeLease, OwnershipLease } from './lease.ts';
export { BYTES, ELAPSED_MS, FAILED, REQUESTS, THROTTLED_MS, THROTTLED_REQUESTS } from './load/counters.ts';
export { HISTORY_STEP_MS, HISTORY_STEPS, type HistoryQuery, type HistoryReport } from './load/history.ts';
export { type LoadOrder, LoadSum, weightOf } from './load/rates.ts';
export type { SeriesReport } from './load/series.ts';
export { LOAD_WINDOW_MS, type LoadPending, type LoadQuery, type LoadReport } from './load/windows.ts';
export { isOpenSince, refusesHostDevices } from './locks.ts';
export { FAILURES, IO_NAMES, IoMeter, type IoStatistics } from './meter.ts';
export { refuseClients } from './operations.ts';
export type { HandOverResult } from './ownership/handover.ts';
export { openOwnedLog, openTaken } from './ownership/owned-log.ts';
export { requestedSeal, type Seal, sealLogs, sealOfAllOwners, sealOfPreviousOwners } from './ownership/seals.ts';
export { ReadAheadBudget, type ReadAheadStatistics } from './read-ahead/budget.ts';
export type { RemovalOptions, RemovedVolume } from './removal.ts';
export type { Resize } from './resize/resize.ts';
export { BlockBudget } from './serving/block-budget.ts';
export { FencePacer } from './serving/fence-pacer.ts';
export type { KnownDamage } from './serving/known-damage.ts';
export { ClockedMergeRateLimiter } from './serving/merge-rate-limiter.ts';
export { coordinateGroup } from './snapshots/group-coordinator.ts';
export type { GroupRequest } from './snapshots/group-members.ts';
export { readSnapshot } from './snapshots/reader.ts';
export { type OwnedVolume, type VolumeStats, Volumes } from './volumes.ts';
export { LogBudget, type LogStatistics } from './write-log/budget.ts';
export { readStoredWrites } from './write-log/stored-writes.ts';
export {
  Client,
  type ClientConnection,
  type ClientCounts,
  type KnownClients,
  type Standing,
} from './writers/client.ts';
export { MARKS, UNKNOWN_POSITION, VOID_TICKET } from './writers/rule.ts';
