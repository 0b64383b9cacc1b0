export type { BackupParts, PartName } from './backup-parts.ts';
export { type ClassDefinition, type ClassEntry, unknownClass } from './classes/class-list.ts';
export type { MoveOutcome } from './classes/mover.ts';
export { unlessLost } from './classes/pool.ts';
export type { StoreClasses } from './classes/store-classes.ts';
export { DiskCache } from './disk-cache/cache.ts';
export { CacheDirectory } from './disk-cache/disk.ts';
export { encryptStore } from './encryption/encrypted-store.ts';
export { installedCipher } from './encryption/native-xts.ts';
export { KEY_DIRECTORIES, type StoreKeys, type StoreSlot } from './encryption/store-keys.ts';
export type { UserKey } from './encryption/unlock.ts';
export { mayBeBadSector } from './errors.ts';
export { localBackupParts } from './file/backup-parts.ts';
export { openFileStore } from './file/open.ts';
export { findReadHelper, loadReadHelper } from './file/reads/read-helper.ts';
export { type CoherenceProbe, changeProbeFiles, startCoherenceProbe } from './file/shared-probe.ts';
export { openSmallTransfers } from './file/small-transfers.ts';
export type { FileStoreOptions } from './file/store.ts';
export { checkFileStore, clusterOfFileStore, unlockFileStore } from './file/superblock.ts';
export { countsWarnings } from './file/sync/ext4-warnings.ts';
export { requireSyncPrograms } from './file/system/syncfs-command.ts';
export { MemoryContent, type MemoryStoreOptions, openMemoryStore } from './memory.ts';
export { ObjectNames } from './object-names.ts';
export { type CephVersions, type PoolReport, RadosInspector } from './rados/inspect.ts';
export { CURRENT_LIBRADOS, readsAes256k } from './rados/key-types.ts';
export { findKeyring, keyringPaths } from './rados/keyring.ts';
export { openRadosStore, type RadosStoreOptions } from './rados/store.ts';
export { ALLOCATION_BYTES, createThenWrite, dataRanges, readEachRange } from './ranges.ts';
export type { SpaceMeter } from './space-meter.ts';
export type {
  BlockObject,
  BlockStore,
  CollectedKind,
  DiskCacheStatus,
  IndexReserve,
  JournalSegment,
  LogSpace,
  NodeStore,
  ObjectHold,
  ObjectName,
  ObjectRange,
  RecordCipher,
  RemovalResult,
  SlotStore,
  StatusRecordStore,
  StoreKind,
  StoreStatus,
  StoreWaiter,
  Takeover,
  UnsyncedWatch,
  VolumeLog,
  VolumeStore,
  WritableBlockObject,
} from './store.ts';
export { SCAN_BYTES, STATUS_RECORD_BYTES } from './store.ts';
export { storeCall } from './store-call.ts';
