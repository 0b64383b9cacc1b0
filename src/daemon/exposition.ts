/** Converts values that are collected elsewhere into metric families for prom-client. */
import type { Metric } from 'prom-client';
import { TIMING_BOUNDS_MS, type TimingStatistics } from '../base/index.ts';

export interface Sample {
  readonly value: number;
  readonly labels?: Readonly<Record<string, string | number>>;
  /** The series name, for a part of a histogram. */
  readonly metricName?: string;
}

export interface MetricFamily {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly help: string;
  readonly values: readonly Sample[];
}

type Values = number | readonly Sample[];

export const counter = (name: string, help: string, values: Values): MetricFamily =>
  family('counter', name, help, values);
export const gauge = (name: string, help: string, values: Values): MetricFamily => family('gauge', name, help, values);

/** Ends the help of a metric that all nodes report alike, so that a query must not sum it over the nodes. */
export const CLUSTER_WIDE = ' Cluster-wide.';
export const clusterCounter: typeof counter = (name, help, values) => counter(name, help + CLUSTER_WIDE, values);
export const clusterGauge: typeof gauge = (name, help, values) => gauge(name, help + CLUSTER_WIDE, values);

function family(type: MetricFamily['type'], name: string, help: string, values: Values): MetricFamily {
  return { name: `archipelago_${name}`, type, help, values: typeof values === 'number' ? [{ value: values }] : values };
}

interface HistogramRow {
  readonly labels?: Readonly<Record<string, string>>;
  readonly statistics: TimingStatistics;
}

export function histogram(name: string, help: string, rows: readonly HistogramRow[]): MetricFamily {
  const part = (suffix: string, value: number, labels: Sample['labels'] = {}): Sample => ({
    metricName: `archipelago_${name}_${suffix}`,
    value,
    labels,
  });
  const values = rows.flatMap(({ labels, statistics: { counts, sumMs } }) => {
    let count = 0;
    const buckets = counts.map((more, place) => {
      count += more;
      const boundMs = TIMING_BOUNDS_MS[place];
      return part('bucket', count, { ...labels, le: boundMs === undefined ? '+Inf' : boundMs / 1000 });
    });
    return [...buckets, part('sum', sumMs / 1000, labels), part('count', count, labels)];
  });
  return family('histogram', name, help, values);
}

/**
 * Wraps a family in the minimal interface that a prom-client registry uses. Its own classes cannot take external
 * values.
 */
export function toPromMetric(metric: MetricFamily): Metric {
  return { name: metric.name, get: async () => metric } as unknown as Metric;
}
