import type { VolumeContext } from '../context.ts';
import { releaseVolume } from '../operations.ts';
import type { Volume } from '../volume.ts';

const TAKEOVER_TIMEOUT_MS = 30_000;

/** Takes a volume over. One that another node has locked, or that is in the trash, is released again. */
export async function takeOverForGc(context: VolumeContext, volume: Volume): Promise<void> {
  const { hold } = volume.record;
  const isLocked = hold?.mode === 'locked' && hold.holders[0]!.node !== context.node;
  const { epoch } = await (isLocked ? volume.ownDespiteLock(TAKEOVER_TIMEOUT_MS) : volume.own(TAKEOVER_TIMEOUT_MS));
  if (!isLocked && !volume.record.trashed) return;
  await releaseVolume(context, volume, () => volume.served?.epoch !== epoch).catch((error: unknown) => {
    // GC needs only the takeover, and a lock is enforced by any owner.
    context.log.info({ volume: volume.record.id, error: String(error) }, 'could not release a volume that GC opened');
  });
}
