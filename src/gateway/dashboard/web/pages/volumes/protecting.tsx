/** Protection against removal, revert and shrinking, and what the trash means for each of them. */

import type { ComponentChildren } from 'preact';
import type { VolumeView } from '../../../../../api/admin.ts';
import { DOUBT_LABEL } from '../../../../../base/labels.ts';
import { exactDuration } from '../../../../web/format.ts';
import { ApiError, api } from '../../api.ts';
import { Notice, toast, toastResult } from '../../ui.ts';
import { addressOf } from './target.ts';

export async function toggleProtection(volume: VolumeView): Promise<void> {
  const name = await addressOf(volume);
  const state = 'protected against removal, revert and shrinking';
  if (volume.protected) {
    await api('unprotectVolume', { name });
    toast(`${volume.name} is no longer ${state}.`);
  } else {
    const { warnings } = await api('protectVolume', { name });
    toastResult(`${volume.name} is now ${state}.`, warnings);
  }
}

export function refuseProtected({ kind, name, protected: isProtected }: VolumeView): void {
  if (isProtected) throw new ApiError('conflict', `${kind} '${name}' is protected`, 'unprotect it first');
}

/** What a dialog promises about a removal, under the retention at the time of its question. */
interface RemovalTerms {
  readonly effect: ComponentChildren;
  /** Makes the node refuse a removal that would break the promise. */
  readonly query: { minRetentionMs?: number };
  /** Returns false if the retention has become shorter, so that the user must confirm again. */
  stillHold(): Promise<boolean>;
}

export async function removalTerms(subject: ComponentChildren, pronoun: 'its' | 'their'): Promise<RemovalTerms> {
  const { retentionMs } = await api('trashStatus');
  if (retentionMs === 0) {
    const effect = (
      <>
        This destroys {subject} and {pronoun} data. It cannot be undone.
      </>
    );
    return { effect, query: {}, stillHold: async () => true };
  }
  return {
    effect: (
      <>
        This moves {subject} to the trash. It can be undone for {exactDuration(retentionMs)}.
      </>
    ),
    query: { minRetentionMs: retentionMs },
    stillHold: async () => (await api('trashStatus')).retentionMs >= retentionMs,
  };
}

/** What a dialog promises about a revert or a shrink. `body` makes the node hold to that. */
export async function discardTerms({ labels }: VolumeView) {
  const { retentionMs } = await api('trashStatus');
  // A doubtful volume allows no snapshot.
  if (retentionMs === 0 || DOUBT_LABEL in labels)
    return { verb: 'destroys', undo: 'It cannot be undone. To keep that data, take a snapshot first.', body: {} };
  const undo = `The trash keeps the current state as a snapshot for ${exactDuration(retentionMs)}.`;
  return { verb: 'discards', undo, body: { minRetentionMs: retentionMs } };
}

export function ChangedTermsNotice() {
  return <Notice tone="warning">Nothing was removed, because the retention of the trash has changed.</Notice>;
}
