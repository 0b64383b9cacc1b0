export { ACCOUNT_USAGE_LEVEL } from './account-usage.ts';
export { Authentication, type Identity, REVOCATION_MS } from './auth/authentication.ts';
export { accessList, isReadableByOthers, mayDo, type Pass } from './auth/authorize.ts';
export { hashGeneratedKey, hashKey, newKey } from './auth/keys.ts';
export {
  type AskFiles,
  type Commit,
  type Committed,
  type DiskLayout,
  type DiskMap,
  type DiskQuery,
  type Doomed,
  type FileCalls,
  type Found,
  LISTED_AT_ONCE,
  type ListedContainer,
  type ListedObject,
  type ObjectCalls,
  objectCalls,
  RECEIPTS_LEVEL,
  REMOVED_AT_ONCE,
  type Refusal,
  type Refused,
} from './calls.ts';
export { snapshotTag } from './codec.ts';
export { type Conditions, judge } from './core/conditions.ts';
export { copiedMetadata, type Metadata, type MetadataChange } from './core/copies.ts';
export { HEADER_LIMITS, headersProblem } from './core/headers.ts';
export type { Place } from './core/keys.ts';
export { type ListQuery, listed, type Subdirectory } from './core/listing.ts';
export type { AccountRecord, ContainerRecord, Headers, ObjectRecord } from './core/records.ts';
export type { BlockNames } from './data/block-names.ts';
export { DiskBlocks } from './data/disk-blocks.ts';
export { GatewayNames } from './data/gateway-names.ts';
export { ObjectData, type ObjectDataOptions } from './data/object-data.ts';
export { IndexRequests } from './index-requests.ts';
export { type SnapshotReferences, snapshotReferences } from './kept-snapshots.ts';
export { ObjectService, type ObjectServiceOptions } from './object-service.ts';
export { containersIn, listInParts, objectsIn } from './packed-list.ts';
export { type IndexReport, NO_INDEX_REPORT } from './repair/findings.ts';
export { IndexRepairs } from './repair/index-repairs.ts';
export type { IndexProgress } from './repair/survey.ts';
export { TableOwner } from './table-owner.ts';
