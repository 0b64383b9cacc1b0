/** The names by which the backups of several clusters refer to each other's volumes. */

/** Identifies a volume among all clusters. The CSI driver's handles have this form. */
export const handleOf = (clusterId: string, id: string) => `${clusterId}-${id}`;

/** Qualifies the entries of a lineage that are ids in this cluster. */
export const toHandles = (clusterId: string, lineage: readonly string[]) =>
  lineage.map((entry) => (/^\d+$/.test(entry) ? handleOf(clusterId, entry) : entry));
