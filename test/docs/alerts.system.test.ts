/** Tests each rule of docs/alerts.yml with `promtool`: it must fire in its target state, and not in a similar one. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { run } from '../../chaos/process/programs.ts';
import type { HealthCode } from '../../src/api/health/codes.ts';
import { requireTools } from '../support/tools.ts';

const FILE = resolve('docs/alerts.yml');
const TEXT = readFileSync(FILE, 'utf8');
const ALERTS = [...TEXT.matchAll(/^ +- alert: (\w+)$/gm)].map(([, name]) => name!);

/**
 * Values in the notation of promtool, by default one for each minute: `1x60` is 1 for an hour, `0+2x60` grows by 2.
 * Names other than `up` begin with `archipelago_`.
 */
type Series = Readonly<Record<string, string>>;

interface Case {
  readonly fires: Series;
  readonly quiet: Series;
  /** The evaluation time of both series. Defaults to 30 minutes. */
  readonly at?: string;
  /** A time at which the `fires` series must not have raised the alert yet. */
  readonly notYetAt?: string;
  /** The interval between samples, and between rule evaluations. */
  readonly every?: string;
}

const voters = (count: number, up: number): Series => ({
  cluster_voters: `${count}x60`,
  'cluster_voters_up{instance="n1"}': `${up}x60`,
});
const freeSpace = (available: number): Series => ({
  store_available_bytes: `${available}x60`,
  store_used_bytes: `${100 - available}x60`,
});
const quota = (unit: string, used: string, limit: number): Series => ({
  [`account_quota_used_${unit}{account="anna"}`]: used,
  [`account_quota_${unit}{account="anna"}`]: `${limit}x60`,
});
const links = (control: number, data: number): Series => ({
  'link_up{instance="n1",peer="n3",process="control"}': '0x60',
  'link_up{instance="n2",peer="n3",process="control"}': `${control}x60`,
  'link_up{instance="n2",peer="n3",process="data"}': `${data}x60`,
});
/** Ten syncs a minute, of which `slow` take longer than half a second. */
const syncs = (slow: number): Series => ({
  'raft_log_sync_seconds_bucket{le="0.5"}': `0+${10 - slow}x60`,
  'raft_log_sync_seconds_bucket{le="1"}': '0+10x60',
  'raft_log_sync_seconds_bucket{le="+Inf"}': '0+10x60',
});

/** A target whose scrapes succeed for five samples, and then continue, fail or end. */
function target(instance: string, then: 'continues' | 'fails' | 'vanishes', job = 'storage'): Series {
  const labels = `{job="${job}",instance="${instance}"}`;
  return {
    [`up${labels}`]: { continues: '1x99', fails: '1x4 0x94', vanishes: '1x4 stale' }[then],
    [`build_info${labels}`]: then === 'continues' ? '1x99' : '1x4 stale',
  };
}
const finding = (instance: string, severity: string, hasLeader: 0 | 1, values = '1x60'): Series => ({
  [`health_finding{instance="${instance}",code="some",severity="${severity}"}`]: values,
  [`raft_has_leader{instance="${instance}"}`]: `${hasLeader}x60`,
});
/** In the quiet case, n1 has muted the finding, n2 is partitioned, and n3 reports the other severity. */
const findingCase = (severity: string, other: string, hasLeader: 0 | 1): Case => ({
  fires: { ...finding('n1', severity, hasLeader), ...finding('n2', severity, hasLeader) },
  quiet: { ...finding('n1', severity, 1, '1x20 stale'), ...finding('n2', severity, 0), ...finding('n3', other, 1) },
  notYetAt: '0m',
});
const FOREIGN_JOBS: Series = { 'up{job="database"}': '0x99', 'up{job="archipelago-hosts"}': '1x99' };

const CASES: Readonly<Record<string, Case>> = {
  ArchipelagoClusterSilent: {
    fires: { ...target('n1', 'fails'), ...target('n2', 'fails'), ...target('n1', 'continues', 'second') },
    quiet: { ...target('n1', 'fails'), ...target('n2', 'continues'), ...FOREIGN_JOBS },
    at: '90h',
    notYetAt: '5h',
    every: '1h',
  },
  ArchipelagoNodeSilent: {
    fires: { ...target('n1', 'fails'), ...target('n2', 'continues') },
    quiet: { ...target('n1', 'fails'), ...target('n2', 'fails'), ...FOREIGN_JOBS },
    notYetAt: '9m',
  },
  ArchipelagoTargetsMissing: {
    fires: { ...target('n1', 'vanishes'), ...target('n1', 'continues', 'second') },
    quiet: { ...target('n1', 'vanishes'), ...target('n2', 'fails') },
    at: '24h',
    every: '1h',
  },
  ArchipelagoNoMetrics: {
    fires: { ...target('n1', 'vanishes'), ...FOREIGN_JOBS },
    quiet: target('n1', 'fails'),
    at: '48h',
    notYetAt: '24h',
    every: '1h',
  },
  ArchipelagoHealthCritical: findingCase('critical', 'warning', 0),
  ArchipelagoHealthWarning: findingCase('warning', 'critical', 1),
  ArchipelagoNoLeader: {
    fires: { 'raft_has_leader{instance="n1"}': '0x60', 'raft_has_leader{instance="n2"}': '0x60' },
    quiet: { 'raft_has_leader{instance="n1"}': '0x60', 'raft_has_leader{instance="n2"}': '1x60' },
    notYetAt: '0m',
  },
  ArchipelagoOneFailureLeft: { fires: voters(5, 3), quiet: voters(5, 4) },
  ArchipelagoNodeDown: { fires: links(0, 0), quiet: links(1, 0), notYetAt: '4m' },
  ArchipelagoLinkDown: { fires: links(1, 1), quiet: links(0, 0), notYetAt: '4m' },
  ArchipelagoSlowLink: { fires: { link_rtt_seconds: '0.2x60' }, quiet: { link_rtt_seconds: '0.01x10 0.9 0.01x49' } },
  ArchipelagoSlowLog: { fires: syncs(1), quiet: syncs(0) },
  ArchipelagoLeaderChanges: {
    fires: { raft_leader_changes_total: '0+1x60' },
    quiet: { raft_leader_changes_total: '0x20 1x3 2x3 3x34' },
  },
  ArchipelagoNoLease: { fires: { lease_valid: '1x10 0x50' }, quiet: { lease_valid: '1x10 0 1x49' } },
  ArchipelagoLeaseLost: { fires: { lease_lost_total: '0x20 1x40' }, quiet: { lease_lost_total: '1x60' } },
  ArchipelagoTakeovers: {
    fires: { 'node_lives_total{node="n1"}': '3+1x60' },
    quiet: { 'node_lives_total{node="n1"}': '7x25 8x35' },
  },
  ArchipelagoDataProcessSilent: { fires: { data_process_up: '0x60' }, quiet: { data_process_up: '1x29 0 1x30' } },
  ArchipelagoErrors: {
    fires: { 'io_errors_total{op="write",code="no-space"}': '0x28 1x32' },
    quiet: { 'io_errors_total{op="write",code="no-space"}': '1x60' },
  },
  ArchipelagoWaiting: { fires: { io_oldest_seconds: '11x60' }, quiet: { io_oldest_seconds: '9x60' } },
  ArchipelagoStoreNearlyFull: { fires: freeSpace(14), quiet: freeSpace(16) },
  ArchipelagoStoreFull: { fires: freeSpace(4), quiet: freeSpace(6) },
  ArchipelagoStoreFillsUp: {
    fires: { store_available_bytes: '500-1x100' },
    quiet: { store_available_bytes: '10000-1x100' },
    at: '8h',
    notYetAt: '30m',
    every: '5m',
  },
  ArchipelagoClassFillsUp: {
    fires: { 'class_available_bytes{class="cold"}': '500-1x100' },
    quiet: { 'class_available_bytes{class="cold"}': '10000-1x100' },
    at: '8h',
    every: '5m',
  },
  ArchipelagoStoreSilent: { fires: { store_silent: '1x60' }, quiet: { store_silent: '0x60' } },
  ArchipelagoOldCopy: {
    fires: { store_copy_behind_seconds: '0+60x60' },
    quiet: { store_copy_behind_seconds: '0.3x60' },
  },
  // The tests' clock begins in 1970.
  ArchipelagoLostWrites: {
    fires: { 'lost_writes_timestamp_seconds{volume="disk"}': '60x60' },
    quiet: { 'lost_writes_timestamp_seconds{volume="disk"}': '-86400x60' },
  },
  ArchipelagoCollectionFails: {
    fires: { collection_last_failed: '1x90' },
    quiet: { collection_last_failed: '1x45 0x45' },
    at: '80m',
  },
  ArchipelagoDamagedData: { fires: { scrub_damaged: '0x20 2x40' }, quiet: { scrub_damaged: '2x20 0x40' } },
  ArchipelagoChecksumMismatch: {
    fires: { object_checksum_mismatches_total: '0x20 1x40' },
    quiet: { object_checksum_mismatches_total: '1x60' },
  },
  ArchipelagoScrubStalled: {
    fires: { scrub_stalled: '1x120' },
    quiet: { scrub_stalled: '1x40 0 1x80' },
    at: '90m',
    notYetAt: '30m',
  },
  ArchipelagoScheduleOverdue: {
    fires: { schedule_overdue_timestamp_seconds: '900x60' },
    quiet: { schedule_overdue_timestamp_seconds: '900x20 2400x40' },
    notYetAt: '20m',
  },
  ArchipelagoScheduleFails: {
    fires: { schedule_last_run_failed: '1x24 0x35', schedule_last_run_volumes: '3x24 0x35' },
    quiet: { schedule_last_run_failed: '1x24 0x35', schedule_last_run_volumes: '3x60' },
  },
  ArchipelagoQuotaNearlyUsed: {
    fires: { ...quota('bytes', '91x20 0x40', 100), ...quota('objects', '0x20 91x40', 100) },
    quiet: { ...quota('bytes', '90x60', 100), ...quota('objects', '5x60', 0) },
    notYetAt: '14m',
  },
  ArchipelagoTwoVersions: {
    fires: { 'build_info{instance="n1",version="1"}': '1x310', 'build_info{instance="n2",version="2"}': '1x310' },
    quiet: { 'build_info{instance="n1",version="1"}': '1x310', 'build_info{instance="n2",version="1"}': '1x310' },
    at: '25h',
    notYetAt: '23h',
    every: '5m',
  },
};

/** The alerts that repeat a health finding, and the code whose mute silences them in their `fires` state. */
const MUTED_BY: Readonly<Record<string, HealthCode>> = {
  ArchipelagoOneFailureLeft: 'node-down',
  ArchipelagoNodeDown: 'node-down',
  ArchipelagoLinkDown: 'link-down',
  ArchipelagoErrors: 'io-errors',
  ArchipelagoDataProcessSilent: 'data-process-failing',
  ArchipelagoStoreNearlyFull: 'store-nearly-full',
  ArchipelagoStoreFull: 'store-nearly-full',
  ArchipelagoStoreSilent: 'store-unresponsive',
  ArchipelagoOldCopy: 'registry-backup-stale',
  ArchipelagoLostWrites: 'writes-lost',
  ArchipelagoCollectionFails: 'gc-failing',
  ArchipelagoDamagedData: 'data-damaged',
  ArchipelagoScrubStalled: 'scrub-stalled',
  ArchipelagoScheduleOverdue: 'schedule-overdue',
  ArchipelagoTwoVersions: 'versions-mixed',
  ArchipelagoScheduleFails: 'schedule-empty',
};
const muted = (code: HealthCode): Series => ({ [`health_finding_muted{code="${code}"}`]: '1x310' });

/** Returns a promtool test that checks whether the alert is firing at the given time. */
function alertTest(alert: string, series: Series, at: string, isThere: boolean, interval: string) {
  const firing = `ALERTS{alertname="${alert}",alertstate="firing"}`;
  return {
    interval,
    input_series: Object.entries(series).map(([name, values]) => ({
      series: name.startsWith('up{') ? name : `archipelago_${name}`,
      values,
    })),
    promql_expr_test: [
      { expr: `count(${firing}) or vector(0)`, eval_time: at, exp_samples: [{ labels: '{}', value: isThere ? 1 : 0 }] },
    ],
  };
}

/** Leaves the other alerts out, whose evaluation would take most of the time. */
async function runTests(alerts: readonly string[], tests: readonly object[], interval: string): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'alerts-'));
  try {
    const [head, ...rules] = TEXT.split(/^(?= +- alert: )/m);
    const ruleFile = join(directory, 'rules.yml');
    writeFileSync(ruleFile, head + alerts.map((alert) => rules[ALERTS.indexOf(alert)]).join(''));
    // JSON is valid YAML.
    const file = join(directory, 'test.json');
    writeFileSync(file, JSON.stringify({ rule_files: [ruleFile], evaluation_interval: interval, tests }));
    await run('promtool', ['test', 'rules', file]);
  } finally {
    rmSync(directory, { recursive: true });
  }
}

requireTools(['promtool'])('alerts', () => {
  it('pass the rule check of promtool', () => run('promtool', ['check', 'rules', '--lint-fatal', FILE]));

  it('each have a test case', () => expect(Object.keys(CASES)).toEqual(ALERTS));

  it.each(Object.entries(CASES))('%s', async (alert, { fires, quiet, at = '30m', notYetAt, every = '1m' }) => {
    const tests = [alertTest(alert, fires, at, true, every), alertTest(alert, quiet, at, false, every)];
    if (notYetAt !== undefined) tests.push(alertTest(alert, fires, notYetAt, false, every));
    const code = MUTED_BY[alert];
    if (code !== undefined) tests.push(alertTest(alert, { ...fires, ...muted(code) }, at, false, every));
    await runTests([alert], tests, every);
  });

  it('distinguish the mute of a failing schedule from that of an empty one', () => {
    const alert = 'ArchipelagoScheduleFails';
    const failing = { schedule_last_run_failed: '1x20', schedule_last_run_volumes: '0x20' };
    const tests = (['schedule-failing', 'schedule-empty'] as const).map((code) =>
      alertTest(alert, { ...failing, ...muted(code) }, '15m', code === 'schedule-empty', '1m'),
    );
    return runTests([alert], tests, '1m');
  });

  it('include exactly one for a job whose token was never valid, whatever its name', () => {
    const expected = { 'Archipelago-east': 'ArchipelagoClusterSilent', storage: 'ArchipelagoNoMetrics' };
    const tests = Object.entries(expected).flatMap(([job, firing]) =>
      Object.values(expected).map((alert) =>
        alertTest(alert, { [`up{job="${job}"}`]: '0x9' }, '6m', alert === firing, '1m'),
      ),
    );
    return runTests(Object.values(expected), tests, '1m');
  });
});

it('alerts use documented metrics, and have a severity, a summary and a description', () => {
  const metrics = new Map(
    [...readFileSync('docs/reference/metrics.md', 'utf8').matchAll(/^\| `(archipelago_\w+)` \| (\w+) \|/gm)].map(
      ([, name, type]) => [name, type],
    ),
  );
  for (const rule of TEXT.split(/^ +- alert: /m).slice(1)) {
    for (const [name] of rule.matchAll(/archipelago_\w+/g)) {
      const type = metrics.get(name) ?? metrics.get(name.replace(/_bucket$/, ''));
      expect(type, name).toBeDefined();
    }
    expect(rule).toMatch(/severity: (critical|warning)/);
    for (const annotation of ['summary', 'description'])
      expect(rule).toMatch(new RegExp(`^ +${annotation}: .{10,}`, 'm'));
  }
});
