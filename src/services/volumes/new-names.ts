/**
 * Keeps new names and labels from differing from others only by spaces at their ends. These rules are not the
 * registry's, so they apply at every feature level, and restores and recoveries can bring back any older name.
 */
import { ArchipelagoError, refusePadded, refusePaddedLabels } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { Registry, VolumeRecord } from '../../registry/index.ts';

interface NameRequest {
  readonly name: string;
  readonly labels?: Readonly<Record<string, string>> | undefined;
  /** The record that a rename changes. */
  readonly renamed?: string | undefined;
  /** The volume of a new snapshot. */
  readonly snapshotOf?: string | null | undefined;
}

export function checkNewName(cluster: ClusterAccess, request: NameRequest): Promise<void> {
  return checkCurrent(cluster, () => refuseName(cluster.registry, request));
}

/** A backup may bring back a padded name, but not beside the same name with other padding, or with none. */
export function checkRestoredName(cluster: ClusterAccess, name: string): Promise<void> {
  const { registry } = cluster;
  return checkCurrent(cluster, () => {
    if (registry.byName(name) !== null) return;
    const similar = [registry.byName(name.trim()), ...paddedTwins(registry, name)];
    // The members of a group are hidden until all are complete, and may have been twins before.
    const twin = similar.find((each) => each?.importer === null);
    if (twin) throw twinError(name, twin);
  });
}

export function checkLabelChanges(
  cluster: ClusterAccess,
  volume: string,
  changes: Readonly<Record<string, string | null>>,
): Promise<void> {
  return checkCurrent(cluster, () => refusePaddedLabels(changes, cluster.registry.byName(volume)?.labels));
}

/** Only a refusal needs a read barrier, because it may rest on a record that has changed at another node. */
async function checkCurrent(cluster: ClusterAccess, check: () => void): Promise<void> {
  try {
    check();
  } catch {
    await cluster.barrier();
    check();
  }
}

function refuseName(registry: Registry, { name, labels = {}, renamed, snapshotOf }: NameRequest): void {
  const existing = registry.byName(name);
  refusePaddedLabels(labels, existing?.labels);
  // The request fails with `exists`, or is an idempotent retry.
  if (existing !== null) return;
  // The snapshots of an older volume begin with its name.
  const origin = snapshotOf ? registry.byName(snapshotOf) : null;
  const isDerived = origin !== null && name.startsWith(`${origin.name}@`);
  if (!isDerived || name !== name.trimEnd()) refusePadded('the name', name);
  const ownId = renamed === undefined ? null : registry.idOf(renamed);
  const twin = paddedTwins(registry, name).find(
    (each) => each.id !== ownId && (!isDerived || each.name.trimEnd() === name),
  );
  if (twin !== undefined) throw twinError(name, twin);
}

function paddedTwins(registry: Registry, name: string): readonly VolumeRecord[] {
  return registry.byIds(registry.indexes.byTrimmedName.ids(name.trim()));
}

function twinError(name: string, twin: VolumeRecord): ArchipelagoError {
  return new ArchipelagoError('exists', `the name "${name}" differs from ${twin.kind} "${twin.name}" only by spaces`, {
    hint: `choose another name, or rename that ${twin.kind}`,
  });
}
