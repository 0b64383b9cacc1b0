/**
 * Going on from a registry that lacks something, because no node is left that knows more, while the store is as new as
 * it was. There are volumes in it that this registry has never heard of, and later owners of those that it knows. So
 * each incarnation of a cluster has numbers of its own.
 */
import type { Epoch } from '../base/index.ts';
import { command } from './command.ts';
import { refusal } from './lookup.ts';
import { voided } from './ownerships.ts';
import { collectionRecord, counter, type VolumeRecord } from './records.ts';

/** The level that brings it. */
const LEVEL = 3;
/** How many ids, generations and epochs an incarnation has: more than any cluster gives out. */
export const NUMBERS = 2 ** 32;
/** All numbers are safe integers. */
const LAST_INCARNATION = Number.MAX_SAFE_INTEGER / NUMBERS - 1;

/** In which a volume id, generation or epoch was given out. */
export function incarnationOf(number: number): number {
  return Math.floor(number / NUMBERS);
}

/**
 * For a volume of an earlier incarnation: a recovery gives it the first epoch of the new one, and each owner or revert
 * raises that.
 */
export function wasOpenedSinceRecovery({ epoch }: VolumeRecord): boolean {
  return epoch % NUMBERS > 0;
}

export const recoveryCommands = {
  /**
   * Proposed by nobody: it stands in the log of the one node that goes on, before that is started. Collection is
   * suspended, since it would remove what is not known.
   */
  recover: command(
    { incarnation: counter },
    collectionRecord,
    (state, { incarnation }) => {
      if (incarnation > LAST_INCARNATION) throw refusal('invalid-argument', `there is no incarnation ${incarnation}`);
      const first = incarnation * NUMBERS;
      state.skipNumbersTo(first);
      for (const name of state.names().sort()) {
        const id = state.idOfName(name);
        const volume = id === undefined ? undefined : state.volume(id);
        if (volume === undefined || volume.record.kind === 'snapshot') continue;
        const { record } = voided(volume.record);
        // Snapshots that are not known here may have closed its generations; its next owner, who comes before any
        // collection, names by none of them.
        const closed = { ...record, openGenerations: [], reservation: null, ...(record.uploads && { uploads: [] }) };
        // It may have grown since it was shrunk: what is beyond that end then is data.
        const recovered = {
          ...closed,
          zeroFromBytes: null,
          epoch: Math.max(record.epoch, first) as Epoch,
          clean: false,
        };
        state.putVolume({ record: recovered, acquired: null });
      }
      return state.putCollection({ ...state.collection(), running: null, suspended: true });
    },
    LEVEL,
  ),
};
