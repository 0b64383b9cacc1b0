/**
 * Evaluates each query of docs/grafana.json with `promtool` on known series. `test/e2e/monitoring/metrics.system.test.ts` checks that a
 * real node exports those series, with the same labels.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { run } from '../../chaos/process/programs.ts';
import { DASHBOARD, knownSeries, QUERIES } from '../support/grafana.ts';
import { requireTools } from '../support/tools.ts';

/** By panel title and query: a single value, or the values by the label that the legend shows. */
const EXPECTED: Readonly<Record<string, number | Readonly<Record<string, number>>>> = {
  'Status A': 1,
  'Findings A': { 'fault-2': 2, 'risk-2': 1 },
  'Leader A': 1,
  'Voters down A': 1,
  'Serving nodes A': 2,
  'Store usage A': 0.75,
  'NBD clients A': 15,
  'Damaged data A': 2,
  'IOPS A': { read: 300, flush: 30 },
  'Throughput A': { write: 3000 },
  'Latency A': { read: 50 },
  'Latency B': { read: 99 },
  'IOPS by node A': { n1: 110, n2: 220 },
  'Oldest request A': { n1: 7, n2: 14 },
  'I/O errors A': { 'no-space': 3 },
  'IOPS by volume A': { db: 63 },
  'Throughput by volume A': { db: 60 * 4096 },
  'Latency by volume A': { db: 0.5 },
  'Link round-trip time A': { n3: 0.5 },
  'Raft log sync latency A': { n1: 49.5, n2: 99 },
  'Registry commands A': { applied: 9 },
  'Handover pause A': 0.1875,
  'Failures A': 20,
  'Failures B': 30,
  'Failures C': 4,
  'Space A': 300,
  'Space B': 100,
  'Space C': { cold: 70 },
  'Store latency A': { write: 99 },
  'Garbage collection A': 7200,
  'Object requests A': { 201: 12 },
  'Object throughput A': 60,
  'Object throughput B': 90,
  'Largest accounts A': { demo: 500 },
};

/** The labels that Prometheus adds to each series. */
const TARGET_LABELS = ['job', 'instance'];

function inputSeries(job: string, node: 1 | 2) {
  return Object.entries(knownSeries(node)).map(([series, values]) => {
    const [name, labels = '}'] = series.split('{');
    return { series: `archipelago_${name}{job="${job}",instance="host${node}",${labels}`, values };
  });
}

requireTools(['promtool'])('the Grafana dashboard', () => {
  it('has the expected result for each query, beside a second cluster', async () => {
    expect(QUERIES.map(({ name }) => name)).toEqual(Object.keys(EXPECTED));
    const checks = QUERIES.map(({ name, expr, legendFormat }) => {
      const expected = EXPECTED[name]!;
      const label = /\{\{(\w+)\}\}/.exec(legendFormat)?.[1];
      const query = expr.replaceAll('$job', 'ours').replaceAll('$__rate_interval', '5m');
      return {
        // promtool compares exactly.
        expr: `round((${query}) * 10000) / 10000`,
        eval_time: '61m',
        exp_samples:
          typeof expected === 'number'
            ? [{ labels: '{}', value: expected }]
            : Object.entries(expected).map(([text, value]) => ({ labels: `{${label}="${text}"}`, value })),
      };
    });
    const series = [...inputSeries('ours', 1), ...inputSeries('ours', 2), ...inputSeries('theirs', 2)];
    const directory = mkdtempSync(join(tmpdir(), 'grafana-'));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    // JSON is valid YAML.
    const file = join(directory, 'test.json');
    writeFileSync(
      file,
      JSON.stringify({ tests: [{ interval: '1m', input_series: series, promql_expr_test: checks }] }),
    );
    await run('promtool', ['test', 'rules', file]);
  });

  it.each(QUERIES)('selects one cluster and only known metrics and labels in $name', ({ expr }) => {
    const known = Object.keys(knownSeries(1));
    const selectors = [...expr.matchAll(/archipelago_(\w+)(\{[^}]*\})?/g)];
    const labels = new Set(TARGET_LABELS);
    for (const [, name, matchers] of selectors) {
      expect(matchers).toContain('job="$job"');
      const series = known.filter((each) => each.split('{')[0] === name);
      expect(series, name).not.toEqual([]);
      for (const [, label] of series.join().matchAll(/(\w+)="/g)) labels.add(label!);
    }
    const matched = Array.from(expr.matchAll(/(\w+)(?:=~?|![=~])"/g), ([, label]) => label!);
    const grouped = [...expr.matchAll(/\b(?:by|on|group_left) \(([^)]*)\)/g)].flatMap(([, list]) => list!.split(', '));
    expect([...matched, ...grouped].filter((label) => !labels.has(label))).toEqual([]);
  });

  it('has unique panel ids, and defines the variables that it uses', () => {
    const { panels, templating } = DASHBOARD;
    expect(new Set(panels.map(({ id }) => id)).size).toBe(panels.length);
    const used = new Set(Array.from(JSON.stringify(DASHBOARD).matchAll(/\$\{?([a-z]\w*)/g), ([, name]) => name));
    expect(templating.list).toMatchObject([
      { name: 'datasource', query: 'prometheus' },
      { name: 'job', query: 'label_values(archipelago_build_info, job)' },
    ]);
    expect([...used].sort()).toEqual(['datasource', 'job']);
  });
});
