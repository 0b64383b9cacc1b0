/**
 * What an index process needs of this library. Every data process keeps it loaded, and `index.ts` would add the
 * operations of the object gateway.
 */

export { chargedAccount, isLightCall } from './account-scheduler.ts';
export { dependsOnLevel, isChange } from './calls.ts';
export { IndexOwner } from './index/index-owner.ts';
export { type SnapshotReferences, snapshotReferences } from './index/kept-snapshots.ts';
export type { IndexReport } from './repair/findings.ts';
export { IndexRepairs } from './repair/index-repairs.ts';
