/**
 * The only wrong reads that the sweep accepts: damage that is indistinguishable from the result of a crash. "Lost logs"
 * in docs/design/storage.md states each one.
 */
import { logOf, type VolumeRecord } from '../../src/registry/index.ts';
import { ABSENT, type Contents } from './contents.ts';
import type { AppliedDamage } from './damages.ts';
import { NOTE } from './features.ts';
import { BACKUP_ITEM, NOTE_ITEM, type Reading } from './reads.ts';
import type { Situation } from './situations.ts';
import type { SweptStore } from './store.ts';

export interface Circumstances {
  readonly store: SweptStore;
  readonly situation: Situation;
  readonly damage: AppliedDamage;
  /** The registry at the time of the damage. */
  readonly records: readonly VolumeRecord[];
  readonly beforeLastRequests: Contents;
}

type Allowance = (circumstances: Circumstances, reading: Reading, found: string | number | boolean) => boolean;

export const ALLOWANCES = {
  /**
   * The owner died before it recorded its last flushes, and the damage removed only those. The read returns the earlier
   * data.
   */
  'torn journal end': ({ store, situation, damage, records, beforeLastRequests }, { expected }, found) => {
    const { object, attribute, before, after, frameEnds } = damage;
    const place = store.segmentOf(object);
    const end = records.find((record) => logOf(record) === place?.log)?.logEnd;
    if (situation.crash === undefined || attribute !== null || after === null || !end || end.segment !== place?.segment)
      return false;
    if (!after.data.subarray(0, end.length).equals(before.data.subarray(0, end.length))) return false;
    const isCut = after.data.length < before.data.length;
    // A killed process leaves a prefix of a frame, and on RADOS a whole frame or nothing. Only a power failure leaves
    // other bytes.
    const looksTorn =
      situation.crash === 'power failure' || (isCut && (!store.isExact || frameEnds.includes(after.data.length)));
    return looksTorn && expected(beforeLastRequests).includes(found);
  },

  /** The backup reverts to its state before that part was written, and recovery treats it as stale. */
  'last part of the registry backup deleted': ({ store, damage }, { item }) =>
    item === BACKUP_ITEM && damage.after === null && store.kindOf(damage.object) === 'backup increment',

  /** The node then starts as it does the first time. */
  'node status record deleted': ({ store, damage }, { item }, found) =>
    item === NOTE_ITEM && found === ABSENT && damage.after === null && store.kindOf(damage.object) === 'note',

  /** The `file` store writes two slots in turn, and a torn one leaves the record before. */
  'torn node status record': ({ store, damage }, { item }, found) =>
    item === NOTE_ITEM && found === NOTE.writes - 1 && !store.isExact && store.kindOf(damage.object) === 'note',
} satisfies Record<string, Allowance>;

export type AllowanceName = keyof typeof ALLOWANCES;
