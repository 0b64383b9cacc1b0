export { type BlockSearch, type BlockUse, findUses, objectsOfEntries, searchFor } from './block-search.ts';
export { ABSENT, END, MISSING, PARTIAL } from './core/block-map.ts';
export { countBlocks, eachRange, hasBlock, nextBlock } from './core/block-ranges.ts';
export { type DiffStep, diffMaps } from './core/diff.ts';
export {
  type BlockEntry,
  changedSubBlocks,
  countUnits,
  type Extent,
  extentEnd,
  extentsOf,
  hasBitmapForm,
  MAX_SOURCES,
  objectsOf,
  plainEntry,
  refersTo,
  SUB_BLOCKS,
  sameObject,
  sourceAt,
  UNITS_PER_SUB_BLOCK,
  type UnitRange,
  withUnits,
} from './core/entry.ts';
export { decodeHeader } from './core/header.ts';
export { IdSet } from './core/id-set.ts';
export { UNITS } from './core/layout.ts';
export { MapBuilder, newMap } from './core/new-map.ts';
export { samePage } from './core/page.ts';
export type { BlockRun } from './core/types.ts';
export { entryChange, type MapChange } from './core/types.ts';
export { PageWalk } from './core/walk.ts';
export type { Term, WriterRecord } from './core/writer.ts';
export { ClosedLogs } from './gc/closed-logs.ts';
export { GcCycle, type GcProgress } from './gc/collector.ts';
export { isEmptyLog, mayHaveGaps } from './log-damage.ts';
export { expectedByOwner } from './log-evidence.ts';
export type { OpenLogOptions, RecordWaiter, SnapshotPoint } from './open-log-types.ts';
export { OpenMap, type OpenMapOptions } from './open-map.ts';
export { PageCache } from './page-cache.ts';
export { PagedTree } from './paged-tree.ts';
export { type StoredJournal, storedJournal } from './stored-map.ts';
export { hashOf } from './table/core/bloom-filter.ts';
export { type ByteString, toByteString, toBytes, toText } from './table/core/byte-string.ts';
export { decodeCell, encodeCell } from './table/core/cell.ts';
export type { Decision, Scanned, ScanQuery, TableEntry, TableValue } from './table/core/types.ts';
export { KeyTree } from './table/key-tree.ts';
export { rootCandidates } from './table/lost-root.ts';
export { OpenTable } from './table/open-table.ts';
export { type LostPage, PrunedTable, type PruneOptions } from './table/pruned-table.ts';
export { type SalvagedLog, salvageLog, sortChanges, type TableState } from './table/salvaged-log.ts';
export { StoredTable } from './table/stored-table.ts';
export type { Table } from './table/types.ts';
export type { RegistryState, ScanProgress } from './usage/marking.ts';
export { type GroupSpace, type SpaceReport, scanSpace, type VolumeSpace } from './usage/scan.ts';
