/** Decides which labels of a backup a restored volume may get. */

export const ACCOUNT_LABEL = 'archipelago/account';
export const DOUBT_LABEL = 'archipelago/doubtful';
export const CLAIM_LABEL = 'kubernetes/claim';
/** Ganeti finds a disk by this label, so two volumes must not have the same value. */
export const GANETI_LABEL = 'ganeti.volume';
/** The values are volume ids, which mean other volumes in another cluster. */
const ID_LABELS = ['archipelago/group', 'kubernetes/clone-of'];

type Labels = Record<string, string>;

/** Identifies a volume among all clusters. The CSI driver's handles have this form. */
export const handleOf = (clusterId: string, id: string) => `${clusterId}-${id}`;

export const filterLabels = (labels: Labels, keeps: (key: string) => boolean): Labels =>
  Object.fromEntries(Object.entries(labels).filter(([key]) => keeps(key)));

/** Returns true for the labels that attach a volume to an instance or a claim. */
export const isBinding = (key: string) => key.startsWith('ganeti.') || key.startsWith('kubernetes/');

/** The other internal labels describe mounts, sessions and backups of the old volume. */
const isLasting = (key: string) =>
  key.startsWith('archipelago/') ? key === ACCOUNT_LABEL || ID_LABELS.includes(key) : key !== 'kubernetes/unfinished';

/** `foreignCluster` is the id of the backup's cluster, or null if that is this one. */
export function restorableLabels(labels: Labels, foreignCluster: string | null): Labels {
  const kept = filterLabels(labels, isLasting);
  for (const key of ID_LABELS)
    if (foreignCluster !== null && /^\d{1,16}$/.test(kept[key] ?? '')) kept[key] = handleOf(foreignCluster, kept[key]!);
  return kept;
}
