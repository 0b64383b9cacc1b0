export { AccountOverload } from './account-overload.ts';
export { AccountScheduler, chargedAccount, isLightCall } from './account-scheduler.ts';
export { parseAccessKey, type Signer, s3KeyMaskFor, s3KeysOf } from './auth/access-keys.ts';
export { normalizeAcl, TEMPORARY_URL_KEY } from './auth/acl.ts';
export { Authentication, type IssuedToken, REVOCATION_MS, type UserSecrets } from './auth/authentication.ts';
export type { Resource } from './auth/authorize.ts';
export type {
  CredentialCall,
  CredentialChange,
  CredentialResult,
  CredentialService,
  KeyReset,
  SignOut,
} from './auth/credential-service.ts';
export type { UserChanges } from './auth/freshness.ts';
export { hashGeneratedKey, hashKey, newKey } from './auth/keys.ts';
export type { PeopleService, Person, PersonQuery, PersonResult } from './auth/people.ts';
export {
  isProjectUser,
  KEYSTONE_ISSUER,
  PROJECT_USER,
  type ProjectSession,
  type ProjectTokens,
  projectAsPerson,
  projectIdentity,
  TokenRefusal,
} from './auth/projects.ts';
export { AccountRateLimiter, RequestBudgets, type RequestGrant } from './auth/rate-limit.ts';
export { describeKey, describeKeys, findKey, keyOfIdentity, type UserKey } from './auth/user-keys.ts';
export { AccessFilter, type AccessOptions, type CopyOptions } from './backup/access.ts';
export type { BucketIdentity } from './backup/calls.ts';
export type { PieceSource } from './backup/contents.ts';
export {
  bucketsOf,
  isBucketUsed,
  type PresentName,
  readBucketSettings,
  removeCopy,
  scanNames,
  type VersionSummary,
} from './backup/copies.ts';
export type { RestoreScope } from './backup/restore-scope.ts';
export { ObjectRestorer, type PendingDisk } from './backup/restorer.ts';
export { resumeDeletion } from './backup/resume-deletion.ts';
export type { BackupRow, Replacing } from './backup/rows.ts';
export { ObjectBackupSource, type ScannedRow, storedAccounts } from './backup/source.ts';
export type { ManifestVersions, UsedSegments } from './backup/used-segments.ts';
export { decodeRules, encodeRules, isCount, isText, listOf, shape } from './buckets/stored-rules.ts';
export type {
  Committed,
  DeleteTarget,
  DiskLayout,
  DiskMap,
  DiskQuery,
  IndexCaller,
  IndexCalls,
  ListedContainer,
  ListedObject,
  ListedVersion,
  Refusal,
  Removed,
  StatResult,
} from './calls.ts';
export { type CallOrigin, LISTED_AT_ONCE, objectCalls, REMOVED_AT_ONCE } from './calls.ts';
export type { AttributeChange, ObjectAttributes, Retention, Tag } from './core/attributes.ts';
export { type Classified, classOf } from './core/classes.ts';
export { type Conditions, evaluateConditions, exactTime } from './core/conditions.ts';
export type { Metadata } from './core/copies.ts';
export type { SnapshotMap } from './core/hashmaps.ts';
export { EMPTY_VALUE, HEADER_LIMITS, mergeHeaders, swiftHeadersProblem } from './core/headers.ts';
export type { Identity, ProjectGrant } from './core/identity.ts';
export type { ObjectKey } from './core/keys.ts';
export type { AccountLimits, LimitRefusal } from './core/limits.ts';
export type { ListQuery, Subdirectory } from './core/listing.ts';
export { type LockConfiguration, MAX_RETENTION } from './core/locks.ts';
export {
  type ByteRange,
  isManifest,
  MANIFEST_HEADER,
  MANIFEST_LIMITS,
  parseSegmentPath,
  rangeOf,
} from './core/manifests.ts';
export { BLOCK_BYTES, hasPieces, type ObjectPart } from './core/pieces.ts';
export { CONTAINER_QUOTA_HEADERS, containerQuota, parseLimit, type QuotaChange, quotaStatus } from './core/quotas.ts';
export type {
  AccountRecord,
  Checksum,
  ContainerRecord,
  Headers,
  ObjectRecord,
  Quota,
  VersionFields,
} from './core/records.ts';
export { MAX_NAME_BYTES } from './core/records.ts';
export { idOf, numberOf, type VersionId } from './core/versions.ts';
export { userOfWriter } from './core/writers.ts';
export { hashRestoredBlock, type RestoredBlock } from './damage/acceptance.ts';
export { Healer } from './damage/healer.ts';
export { type DamageCommand, DamageRecord } from './damage/record.ts';
export { isCopiedDamage } from './damage/samples.ts';
export type { GenerationSource } from './data/block-ids.ts';
export { DigestThreads } from './data/digest-threads.ts';
export { DiskBlocks } from './data/disk-blocks.ts';
export { GatewayGenerations } from './data/gateway-generations.ts';
export { HashmapPages, type HashmapPagesOptions } from './data/hashmaps.ts';
export type { ObjectRange } from './data/map-calls.ts';
export { mapRanges } from './data/map-ranges.ts';
export { ObjectData, type ObjectDataOptions } from './data/object-data.ts';
export type { StoredObject } from './data/stored-object.ts';
export { newUploadId } from './data/upload-ids.ts';
export { IndexOwner } from './index/index-owner.ts';
export { type SnapshotReferences, snapshotReferences } from './index/kept-snapshots.ts';
export { CLEANUP_CALLS, type Cleanup } from './index/name-cleanup.ts';
export { ObjectService, type ObjectServiceOptions } from './index/object-service.ts';
export { type IndexRequest, IndexRequests } from './index-requests.ts';
export {
  currentExpiry,
  decodeLifecycle,
  encodeLifecycle,
  type LifecycleFilter,
  type LifecycleRule,
  type LifecycleSubject,
  lifecycleSubject,
} from './lifecycle/rules.ts';
export type { ListedPart } from './multipart/calls.ts';
export { objectParts } from './multipart/object-parts.ts';
export { MULTIPART_LIMITS, type UploadSettings } from './multipart/records.ts';
export { snapshotTag } from './object-codec.ts';
export { accessFence } from './operations/access-fence.ts';
export { changeAttributes } from './operations/attributes.ts';
export * from './operations/bucket-access.ts';
export * from './operations/buckets.ts';
export { deleteMany } from './operations/bulk-delete.ts';
export * from './operations/configurations.ts';
export * from './operations/containers.ts';
export {
  chargeTo,
  confirmAuthorized,
  coreForRequest,
  enforce,
  enforceUnrestricted,
  isAllowed,
  isFiltered,
  isOwner,
  isVirtual,
  MAX_ACCOUNT_NAME_BYTES,
  type ObjectCore,
  openOther,
  openRequest,
  type RequestContext,
  whileAuthorized,
  withConditionValues,
} from './operations/context.ts';
export { copyObject } from './operations/copy.ts';
export {
  changeCredentials,
  describeCaller,
  listKeys,
  listMembers,
  resetAccountKeys,
  signOut,
} from './operations/credentials.ts';
export { enforceSharing } from './operations/effects.ts';
export { deleteFolder } from './operations/folders.ts';
export { checkShareEntries } from './operations/grantees.ts';
export { forEachHash, type Hashmap } from './operations/hashmap-blocks.ts';
export { type HashmapResult, MAX_HASHES, postBlocks, putHashmap } from './operations/hashmap-uploads.ts';
export { withOwnSegments } from './operations/large/deletion.ts';
export { LostSegments, manifestHeaders } from './operations/large/dynamic.ts';
export { openLargeObjectAsWriter } from './operations/large/open.ts';
export { entriesOf, SegmentError } from './operations/large/segments.ts';
export {
  deleteWithSegments,
  InvalidSegments,
  type ManifestUpload,
  putStaticManifest,
  type RequestedEntry,
  type SegmentMismatch,
  type SegmentProblem,
} from './operations/large/static.ts';
export * from './operations/links.ts';
export * from './operations/listing-pages.ts';
export { getLockConfiguration, putLockConfiguration } from './operations/locks.ts';
export { updateObject } from './operations/metadata-changes.ts';
export { findExposures, moveShares } from './operations/moves.ts';
export { completeUpload } from './operations/multipart/complete.ts';
export { copyPart } from './operations/multipart/part-copies.ts';
export {
  abortUpload,
  createUpload,
  listParts,
  listUploads,
  openUpload,
  putPart,
} from './operations/multipart/uploads.ts';
export { endNamedAccess, getObjectAccess, hasPublicObjects, setObjectAccess } from './operations/object-access.ts';
export {
  checkManifestWriter,
  DEDUPLICATION_POLICY,
  deleteObject,
  getObject,
  MAX_OBJECT_BYTES,
  type ObjectContext,
  putObject,
  targetOf,
} from './operations/objects.ts';
export { getOwnContent, objectWith } from './operations/own-content.ts';
export { type ChargedRequest, pacedChunks, payerOf, runBulkChange, takeTurn } from './operations/pacing.ts';
export { abortHashmaps, abortOwnHashmap, listHashmaps } from './operations/pending-uploads.ts';
export { findAddress, hiddenShares, labelPeople } from './operations/people.ts';
export { enforcePossibleWrite } from './operations/possible-rights.ts';
export { setAccountQuota } from './operations/quotas.ts';
export { countRequest } from './operations/rate-limit.ts';
export { getReaders, listOpenPaths } from './operations/reader-lists.ts';
export { endShares, findReaderGains, revokeEnded } from './operations/readers.ts';
export * from './operations/sharing.ts';
export type { RequestTrace, TracedResource } from './operations/trace.ts';
export { moveTrash, revertObject } from './operations/trash/changes.ts';
export { emptyTrash } from './operations/trash/empty.ts';
export { restoreFromTrash } from './operations/trash/restore.ts';
export type { TrashSelection } from './operations/trash/selection.ts';
export { getTrash, getUsage, listTrash, setTrash } from './operations/trash/status.ts';
export { ObjectError, type ObjectErrorReason, type VirtualContainers } from './operations/types.ts';
export * from './operations/versions.ts';
export { containersIn, listInParts, objectsIn } from './packed-list.ts';
export { CANNED_ACL_HEADER, type CannedAcl } from './policy/canned-acls.ts';
export type { ConditionValues } from './policy/conditions.ts';
export { InvalidPolicy, POLICY_LIMITS } from './policy/document.ts';
export type { Permission } from './policy/permissions.ts';
export { parseStoredPolicy } from './policy/stored.ts';
export { type IndexReport, NO_INDEX_REPORT } from './repair/findings.ts';
export { IndexRepairs } from './repair/index-repairs.ts';
export type { UserRoles } from './repair/manifests.ts';
export type { IndexProgress } from './repair/survey.ts';
export { isTruncated, mayOmitCopiedDamage } from './scrub/findings.ts';
export { Scrub } from './scrub/scrub.ts';
export type { Sharer, SharingChange } from './sharing/calls.ts';
export { formatGrants, GROUP_HEADER, groupsOf, normalizeGroup, parseGrants, SHARING_LIMITS } from './sharing/grants.ts';
export type { Link } from './sharing/links.ts';
export { decodeRetention, isRetention, MAX_RETENTION_MS } from './trash/retention.ts';
export { isVersioningRequested, servesTrash } from './trash/versioning-status.ts';
