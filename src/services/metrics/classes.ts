/** The metrics of storage classes, and of the moves between them. */
import type { ClassSpaceView } from '../../api/cluster.ts';
import { clusterGauge, type MetricFamily } from '../../daemon/exposition.ts';
import { classOf, type Registry } from '../../registry/index.ts';

/** A cluster with only the default class has no series. */
export function classMetrics(classes: readonly ClassSpaceView[], registry: Registry): MetricFamily[] {
  const byClass = (valueFor: (each: ClassSpaceView) => number | null) =>
    classes.flatMap((each) => {
      const value = valueFor(each);
      return value === null ? [] : { value, labels: { class: each.name } };
    });
  const moving = registry.byIds(registry.indexes.byTrait.ids('moving'));
  return [
    clusterGauge(
      'class_used_bytes',
      'By class: used space in its pool, including that of other programs. Missing while it is unknown.',
      byClass(({ usedBytes }) => usedBytes),
    ),
    clusterGauge(
      'class_available_bytes',
      'By class: free space for guests. Missing while it is unknown, or the pool is lost.',
      byClass(({ availableBytes }) => availableBytes),
    ),
    clusterGauge(
      'class_moves',
      'By class: the running moves of volumes to it.',
      byClass(({ name }) => moving.filter((record) => classOf(record) === name).length),
    ),
  ];
}
