/** What a promotion leaves for the operator to update. */
import type { OutdatedReference, ReplacedVolume } from '../../api/volumes/replacements.ts';
import { isReplaced, type Registry, type ReplicaRecord } from '../../registry/index.ts';
import { describeReplaced, localReferences, remoteReferences } from '../volumes/replacement-report.ts';
import { findReplaced, replacedName } from './replaced-volumes.ts';

/** A repeated promotion reports the same, except for the volumes that were accepted or removed since. */
export function reportReplacements(
  registry: Registry,
  clusterId: string,
  standbyId: string,
  records: readonly ReplicaRecord[],
) {
  const outdatedReferences: OutdatedReference[] = [];
  const replacedVolumes: ReplacedVolume[] = [];
  const sorted = records.toSorted((a, b) => (a.replica.settings.name < b.replica.settings.name ? -1 : 1));
  for (const record of sorted) {
    const { id, replica } = record;
    const { name, labels } = replica.settings;
    const isPending = registry.byId(id)?.replica?.state === 'current';
    const old = findReplaced(registry, record, clusterId).filter((each) => isPending || isReplaced(each));
    const remote = remoteReferences({ clusterId: replica.clusterId, id: replica.volumeId, labels }, name);
    // A claim follows its volume from site to site, so both volumes may have it.
    const local = old
      .flatMap((each) => localReferences(registry, clusterId, each, name))
      .filter(({ kind, reference }) => kind !== 'claim' || !remote.some((each) => each.reference === reference));
    outdatedReferences.push(...local, ...remote);
    for (const each of old)
      replacedVolumes.push(
        describeReplaced(registry, each, isPending ? replacedName(each, standbyId) : each.name, name),
      );
  }
  return { outdatedReferences, replacedVolumes };
}
