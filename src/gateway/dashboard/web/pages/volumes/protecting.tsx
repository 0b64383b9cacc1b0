/** Protection against removal, revert and shrinking, and what the trash means for a removal. */

import type { ComponentChildren } from 'preact';
import type { VolumeView } from '../../../../../api/admin.ts';
import { formatDuration } from '../../../../web/format.ts';
import { ApiError, api } from '../../api.ts';
import { toast, toastResult } from '../../ui.ts';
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

/** Says what the removal of `subject` does under the current retention. */
export async function removalEffect(subject: ComponentChildren, pronoun: 'its' | 'their'): Promise<ComponentChildren> {
  const { retentionMs } = await api('trashStatus');
  return retentionMs === 0 ? (
    <>
      This destroys {subject} and {pronoun} data. It cannot be undone.
    </>
  ) : (
    <>
      This moves {subject} to the trash. It can be undone for {formatDuration(retentionMs)}.
    </>
  );
}
