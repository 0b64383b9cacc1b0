/** GC trusts a log only once the volume's latest epoch has taken it over. A recovery or crash leaves that undone. */
import { ArchipelagoError, supports } from '../../base/index.ts';
import type { VolumeContext } from '../context.ts';
import { releaseVolume } from '../operations.ts';
import type { Volume } from '../volume.ts';

const TAKEOVER_TIMEOUT_MS = 30_000;

/** Takes a volume over. One that another node has locked, or that is in the trash, is released again. */
export async function takeOverForGc(context: VolumeContext, volume: Volume): Promise<void> {
  const { name, hold } = volume.record;
  const holder = hold?.mode === 'locked' ? hold.holders[0]!.node : context.node;
  const isLocked = holder !== context.node;
  if (isLocked && !supports(context.level(), 'gcPreparation')) {
    throw new ArchipelagoError('in-use', `GC must open volume '${name}', which node ${holder} has locked`, {
      hint: 'run `archipelago cluster upgrade --finish`, or break the lock with `archipelago volume unlock --force`',
    });
  }
  const { epoch } = await (isLocked ? volume.ownDespiteLock(TAKEOVER_TIMEOUT_MS) : volume.own(TAKEOVER_TIMEOUT_MS));
  if (!isLocked && !volume.record.trashed) return;
  await releaseVolume(context, volume, () => volume.served?.epoch !== epoch).catch((error: unknown) => {
    // GC needs only the takeover, and a lock is enforced by any owner.
    context.log.info({ volume: volume.record.id, error: String(error) }, 'could not release a volume that GC opened');
  });
}
