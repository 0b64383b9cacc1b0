/**
 * Lists what has the id of an old volume, and so does not lead to its successor. The cluster has no record of the
 * definitions of guests, so it lists the export name that they would have.
 */
import type { OutdatedReference, ReplacedVolume } from '../../api/volumes/replacements.ts';
import { CLAIM_LABEL, MOUNTED_LABEL, type VolumeId } from '../../base/index.ts';
import { pinnedExportName } from '../../gateway/nbd/export-names.ts';
import { isReplaced, type Registry, type VolumeRecord } from '../../registry/index.ts';
import { isInternal, isListed } from './filters.ts';

/** The volume of another cluster, as of its backup. */
interface RemoteVolume {
  readonly clusterId: string;
  readonly id: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** Returns the references to the volume from which `successor` is promoted or restored. */
export function remoteReferences({ clusterId, id, labels }: RemoteVolume, successor: string): OutdatedReference[] {
  // A clone has the label of its origin.
  const [mountedId, node] = labels[MOUNTED_LABEL]?.split(' ') ?? [];
  return referencesOf(successor, true, {
    definition: [pinnedExportName(Number(id) as VolumeId, clusterId)],
    device: mountedId === id && node !== undefined ? [node] : [],
    claim: CLAIM_LABEL in labels ? [labels[CLAIM_LABEL]!] : [],
  });
}

/** Returns the references to a volume of this cluster that `successor` replaces. */
export function localReferences(
  registry: Registry,
  clusterId: string,
  { id, hold, labels }: VolumeRecord,
  successor: string,
): OutdatedReference[] {
  const holders = hold?.holders.map(({ node }) => node) ?? [];
  return referencesOf(successor, false, {
    definition: [pinnedExportName(id, clusterId)],
    device: holders,
    client: registry.clientNodesOf(id),
    claim: CLAIM_LABEL in labels ? [labels[CLAIM_LABEL]!] : [],
  });
}

function referencesOf(
  volume: string,
  remote: boolean,
  byKind: Partial<Record<OutdatedReference['kind'], readonly string[]>>,
): OutdatedReference[] {
  return Object.entries(byKind).flatMap(([kind, references]) =>
    references.map((reference) => ({ volume, kind: kind as OutdatedReference['kind'], reference, remote })),
  );
}

/** Describes a volume that is, or will be, set aside as `name`. */
export function describeReplaced(
  registry: Registry,
  record: VolumeRecord,
  name: string,
  successor: string,
): ReplacedVolume {
  const snapshots = registry
    .byIds(registry.indexes.byOrigin.ids(record.id))
    .filter((each) => isListed(each) && !isInternal(each))
    .map((each) => each.name);
  const writable = isReplaced(record) && record.replaced === undefined;
  return { id: String(record.id), name, successor, writable, snapshots: snapshots.sort() };
}
