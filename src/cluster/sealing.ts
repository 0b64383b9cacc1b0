/** Seals logs for the commands that treat an expired ownership as ended (ADR 32). */
import { ArchipelagoError } from '../base/index.ts';
import type { Registry, VolumeRecord } from '../registry/index.ts';
import { type Seal, sealOfAllOwners, sealOfPreviousOwners } from '../volume/index.ts';
import type { ClusterLinks } from './cluster-links.ts';

const SEALS_PER_CALL = 256;

export interface SealingNode {
  readonly node: string;
  readonly registry: Registry;
  readonly atNode: ClusterLinks['call'];
  /** Without it, only this node's data process is used. */
  atDataNode?(method: 'sealLogs', parameters: { seals: readonly Seal[] }): Promise<void>;
}

export async function seal(sealing: SealingNode, seals: readonly Seal[]): Promise<void> {
  for (let at = 0; at < seals.length; at += SEALS_PER_CALL) {
    const batch = { seals: seals.slice(at, at + SEALS_PER_CALL) };
    await (sealing.atDataNode?.('sealLogs', batch) ?? sealing.atNode(sealing.node, 'sealLogs', batch));
  }
}

/** Seals the log that a revert or a removal is about to discard. A locked volume is refused, and keeps its guest. */
export async function sealToDiscard(sealing: SealingNode, record: VolumeRecord): Promise<void> {
  // The registry's own refusal would not do: the lock may be released before the commit.
  if (record.hold?.mode === 'locked')
    throw new ArchipelagoError('in-use', `volume '${record.name}' is locked`, { hint: 'unlock it first' });
  await seal(sealing, sealOfAllOwners(record));
}

/** Removes a node by `commit`, and stops it from serving the volumes that it lost with its lease. */
export async function removeSealed(sealing: SealingNode, name: string, commit: () => Promise<unknown>): Promise<void> {
  const { registry } = sealing;
  const sealLost = () =>
    seal(sealing, registry.byIds(registry.indexes.byExpiredOwner.ids(name)).flatMap(sealOfPreviousOwners));
  await sealLost();
  await commit();
  // The lease may have expired in between.
  await sealLost();
}
