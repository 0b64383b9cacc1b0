/** What a control process runs of this library. `index.ts` would add the index and the operations of the gateway. */
export { s3KeyMaskFor, s3KeysOf } from './auth/access-keys.ts';
export { TEMPORARY_URL_KEY } from './auth/acl.ts';
export { REVOCATION_MS } from './auth/authentication.ts';
export type {
  CredentialCall,
  CredentialChange,
  CredentialResult,
  CredentialService,
  KeyReset,
  SignOut,
} from './auth/credential-service.ts';
export { hashGeneratedKey, hashKey, newKey } from './auth/keys.ts';
export type { Person, PersonQuery, PersonResult } from './auth/people.ts';
export { isProjectUser, PROJECT_ID } from './auth/projects.ts';
export { RequestBudgets } from './auth/rate-limit.ts';
export type { UserKey } from './auth/user-keys.ts';
export { describeKey, describeKeys, findKey, keyOfIdentity } from './auth/user-keys.ts';
export type { BucketIdentity } from './backup/calls.ts';
export { findBucketsOfClass } from './backup/class-users.ts';
export type { PresentName } from './backup/copies.ts';
export { bucketsOf, isBucketUsed, readBucketSettings, removeCopy, scanNames } from './backup/copies.ts';
export { resumeDeletion } from './backup/resume-deletion.ts';
export { storedAccounts } from './backup/source.ts';
export type { CallOrigin, DeleteTarget, IndexCaller, ListedObject, Refusal } from './calls.ts';
export { LISTED_AT_ONCE, objectCalls, REMOVED_AT_ONCE } from './calls.ts';
export type { Identity } from './core/identity.ts';
export type { ObjectKey } from './core/keys.ts';
export type { ListQuery, Subdirectory } from './core/listing.ts';
export { isManifest } from './core/manifests.ts';
export { quotaStatus } from './core/quotas.ts';
export type { AccountRecord, ContainerRecord, Headers, ObjectRecord } from './core/records.ts';
export { MAX_NAME_BYTES } from './core/records.ts';
export { numberOf } from './core/versions.ts';
export type { DamageCommand } from './damage/record.ts';
export { isCopiedDamage } from './damage/samples.ts';
export { newUploadId } from './data/upload-ids.ts';
export type { Cleanup } from './index/name-cleanup.ts';
export { CLEANUP_CALLS } from './index/name-cleanup.ts';
export type { IndexRequest } from './index-requests.ts';
export { IndexRequests } from './index-requests.ts';
export { decodeLifecycle } from './lifecycle/rules.ts';
export { lookUpPublicAccess } from './operations/bucket-access.ts';
export { ReaderSurvey } from './operations/reader-survey.ts';
export { containersIn, listInParts, objectsIn } from './packed-list.ts';
export { parseStoredPolicy } from './policy/stored.ts';
export { NO_INDEX_REPORT } from './repair/findings.ts';
export { isTruncated, mayOmitCopiedDamage } from './scrub/findings.ts';
export { findGranteeProblem } from './sharing/grantees.ts';
export { accessOf, audiencesOf, GROUP_HEADER, readerOf } from './sharing/grants.ts';
export { decodeRetention } from './trash/retention.ts';
export { surveyBuckets } from './upgrade/bucket-survey.ts';
export type { BucketConcern } from './upgrade/concerns.ts';
