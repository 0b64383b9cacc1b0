/** Decides which labels of a backup a restored volume may get. */
import { labelPolicy } from '../../base/index.ts';

type Labels = Record<string, string>;

import { handleOf } from '../handles.ts';

export const filterLabels = (labels: Labels, keeps: (key: string) => boolean): Labels =>
  Object.fromEntries(Object.entries(labels).filter(([key]) => keeps(key)));

/** Returns true for the labels that attach a volume to an instance or a claim. */
export const isBinding = (key: string) => labelPolicy(key).restore === 'binding';

/** `foreignCluster` is the id of the backup's cluster, or null if that is this one. */
export function restorableLabels(labels: Labels, foreignCluster: string | null): Labels {
  const kept = filterLabels(labels, (key) => labelPolicy(key).restore !== 'drop');
  if (foreignCluster === null) return kept;
  for (const [key, value] of Object.entries(kept))
    if (labelPolicy(key).isVolumeId && /^\d{1,16}$/.test(value)) kept[key] = handleOf(foreignCluster, value);
  return kept;
}
