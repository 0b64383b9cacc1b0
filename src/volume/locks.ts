/** Decides from a volume's record which nodes' clients may change it. All attached clients may read it. */
import { ArchipelagoError, REMOVING_LABEL, replacedError } from '../base/index.ts';
import type { VolumeRecord } from '../registry/index.ts';

/**
 * Returns true if the clients of some node may not change the volume. Cheap enough for every I/O; `changeRefusal` gives
 * the details.
 */
export function isRestricted({ hold, fenced, replaced }: VolumeRecord): boolean {
  return replaced !== undefined || fenced.length > 0 || (hold !== null && hold.mode !== 'shared');
}

/** Returns true if `node` has had the volume open continuously since the opening with that number. */
export function isOpenSince({ hold }: Pick<VolumeRecord, 'hold'>, node: string, opening: number): boolean {
  return hold?.holders.some((holder) => holder.node === node && holder.opening === opening) ?? false;
}

/** A host device reconnects at once, so disconnecting it does not help a removal. */
export function refusesHostDevices({ labels, hold }: Pick<VolumeRecord, 'labels' | 'hold'>, node: string): boolean {
  return labels[REMOVING_LABEL] !== undefined && !hold?.holders.some((holder) => holder.node === node);
}

/** Returns the reason why the clients of `node` may not change the volume, or null. */
export function changeRefusal(record: VolumeRecord, node: string): ArchipelagoError | null {
  const { name, hold, fenced, replaced } = record;
  if (replaced !== undefined) return replacedError(record, 'read-only');
  if (fenced.includes(node)) {
    const hint = 'open it at that node to write to it again';
    return new ArchipelagoError('read-only', `node ${node} lost volume '${name}' when its lock was broken`, { hint });
  }
  const holder = hold === null || hold.mode === 'shared' ? undefined : hold.holders[0]?.node;
  if (holder === undefined || holder === node) return null;
  const how = hold?.mode === 'locked' ? 'locked by' : 'open exclusively at';
  return new ArchipelagoError('read-only', `volume '${name}' is ${how} node ${holder}; others only read it`, {
    hint: 'close it there first',
  });
}
