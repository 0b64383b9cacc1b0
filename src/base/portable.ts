/** The part of base that also runs in browsers. */
export { batchesOf, forEachBounded, SerialQueue } from './concurrency.ts';
export { ArchipelagoError, type ErrorCode } from './errors.ts';
export { formatLabel, isPadded, matchesSelector, quotePadded } from './padding.ts';
export { type FoundPerson, isAddress, PEOPLE_LIMITS, type PersonLabel, SHARING_NAME } from './people.ts';
export {
  includesParty,
  type ListedReader,
  type OpenPath,
  type OpenPathPage,
  type ReaderList,
} from './reader-lists.ts';
export { describeAccess, describeCause, describeLimits, describeReader } from './reader-texts.ts';
export { Semaphore } from './semaphore.ts';
export { abbreviate, plural } from './text.ts';
export type {
  CallerDescription,
  IssuedKey,
  KeyDescription,
  MemberDescription,
  ResetReport,
  ReviewItem,
  Revocation,
} from './user-keys.ts';
export { DEFAULT_KEY } from './user-keys.ts';
