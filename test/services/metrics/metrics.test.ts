/**
 * `/metrics` for the registry's state, and for a node whose data process or peers are unresponsive.
 * `test/e2e/monitoring/metrics.system.test.ts` scrapes real nodes.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import type { AccountView } from '../../../src/api/admin.ts';
import { ArchipelagoError, BACKUP_BASE_LABEL, pause } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { CLUSTER_WIDE } from '../../../src/daemon/exposition.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { ControlCounts } from '../../../src/services/metrics/counts.ts';
import { type MetricSources, NodeMetrics } from '../../../src/services/metrics/metrics.ts';
import { IO_NAMES } from '../../../src/volume/index.ts';
import { RegistryHarness } from '../../registry/harness.ts';

const NO_LINKS = { isConnected: () => false, isDormant: () => false, connectedHubs: () => [] };

const AT = (second: number) => `2026-01-31T12:00:0${second}.000Z`;

/** Behaves like a link to an unresponsive node. */
async function silence(_node: string, _method: string, _parameters: unknown, timeoutMs = 0): Promise<never> {
  await pause(systemClock, timeoutMs);
  throw new ArchipelagoError('timeout', 'no answer');
}

const never = () => new Promise<never>(() => undefined);

function nodeMetrics(story: RegistryHarness, sources: Partial<MetricSources> = {}): NodeMetrics {
  const { registry } = story;
  return new NodeMetrics({
    version: '1.2.3',
    node: 'a',
    clock: systemClock,
    registry,
    accounts: { list: async () => [] },
    seenByGc: () => 0,
    skippedByGc: () => 4,
    drainMark: { mode: undefined },
    raft: {
      status: () => ({
        id: 'a',
        role: 'leader',
        term: 7,
        leader: 'a',
        commitIndex: 5,
        appliedIndex: 5,
        voters: ['a', 'b', 'c'],
        learners: [],
      }),
    },
    links: {
      memberNames: () => ['a', 'b', 'c', 'idle'],
      isConnected: (name) => name === 'b',
      isDormant: (name) => name === 'idle',
      connectedHubs: () => ['b'],
      call: silence,
    },
    counts: new ControlCounts('a'),
    liveness: { expirations: 0 },
    isReady: () => true,
    certificates: () => [],
    health: async () => ({ status: 'ok', checkedAt: '', findings: [] }),
    store: async () => ({ kind: 'memory', location: '', usedBytes: 0, availableBytes: null, copyBehindMs: 0 }),
    dataStatistics: () => Promise.reject(new Error('no data process')),
    volumeSeries: () => Promise.reject(new Error('no data process')),
    gatewayStatistics: () => null,
    ...sources,
  });
}

async function values(metrics: NodeMetrics, prefix: string): Promise<Record<string, number>> {
  const lines = (await metrics.metrics()).split('\n').filter((line) => line.startsWith(prefix));
  return Object.fromEntries(
    lines.map((line) => line.split(' ')).map(([name = '', value]) => [name.replace(prefix, ''), Number(value)]),
  );
}

it('reports no used space before the store has a status, or while Ceph has no manager', async () => {
  const links = { memberNames: () => [], ...NO_LINKS, call: never };
  const usedAt = (location: string) => {
    const store = async () => ({ kind: 'file' as const, location, usedBytes: 0, availableBytes: null });
    return values(nodeMetrics(new RegistryHarness(), { links, store }), 'archipelago_store_used_');
  };
  expect([await usedAt(''), await usedAt('/store')]).toEqual([{}, { bytes: 0 }]);
  const store = async () => ({ kind: 'rados' as const, location: 'pool', usedBytes: 0, availableBytes: null });
  expect(await values(nodeMetrics(new RegistryHarness(), { links, store }), 'archipelago_store_used_')).toEqual({});
});

it("reports the registry's current GC statistics at each scrape", async () => {
  const story = new RegistryHarness();
  story.startNode('a');
  let seen = 0;
  const links = { memberNames: () => [], ...NO_LINKS, call: () => Promise.reject(new Error('nobody')) };
  const metrics = nodeMetrics(story, { seenByGc: () => seen, links });
  const told = () => values(metrics, 'archipelago_collection_');
  const nothing = {
    cycles_total: 0,
    freed_objects_total: 0,
    freed_bytes_total: 0,
    seen_objects_total: 0,
    skipped_scans_total: 4,
    running: 0,
    backlog: 0,
    last_seconds: 0,
    last_failed: 0,
  };
  expect(await told()).toEqual(nothing);
  story.do({ type: 'requestCollection' });
  expect(await told()).toEqual({ ...nothing, backlog: 1 });
  const { cycle } = story.do({
    type: 'beginCollection',
    node: 'a',
    livenessEpoch: story.lifeOf('a'),
    startedAt: AT(1),
  });
  expect(await told()).toEqual({ ...nothing, running: 1 });
  seen = 9;
  const error = { code: 'corrupt', message: 'planted', hint: null } as const;
  story.do({ type: 'finishCollection', cycle, finishedAt: AT(4), freedObjects: 2, freedBytes: 8192, error });
  const ended = {
    ...nothing,
    cycles_total: 1,
    freed_objects_total: 2,
    freed_bytes_total: 8192,
    seen_objects_total: 9,
    last_seconds: 3,
    last_failed: 1,
  };
  expect(await told()).toEqual(ended);
  expect(await told()).toEqual(ended);
  const next = story.do({ type: 'beginCollection', node: 'a', livenessEpoch: story.lifeOf('a'), startedAt: AT(5) });
  const cancelled = { freedObjects: 0, freedBytes: 0, error: { ...error, code: 'cancelled' } } as const;
  story.do({ type: 'finishCollection', cycle: next.cycle, finishedAt: AT(6), ...cancelled });
  expect(await told()).toMatchObject({ cycles_total: 2, last_failed: 0 });
});

it('completes although the data process and a peer are unresponsive', async () => {
  const metrics = nodeMetrics(new RegistryHarness(), { dataStatistics: never, volumeSeries: never });
  const told = await values(metrics, 'archipelago_');
  expect(told).toMatchObject({
    data_process_up: 0,
    cluster_voters: 3,
    cluster_voters_up: 2,
    'link_up{peer="b",process="control"}': 1,
    'link_up{peer="c",process="control"}': 0,
  });
  expect(told['link_rtt_seconds{peer="b"}']).toBeGreaterThan(0.9);
  expect(Object.keys(told).filter((name) => /^(io|nbd|volume|handover)_/.test(name))).toEqual([]);
});

it('counts takeovers, unclean volumes and liveness epochs', async () => {
  const story = new RegistryHarness();
  const counts = new ControlCounts('b');
  story.registry.onChange((change) => counts.registryChanged(change));
  const links = { memberNames: () => [], ...NO_LINKS, call: silence };
  const metrics = nodeMetrics(story, { counts, links });
  story.startNode('a');
  story.startNode('b');
  const { id } = story.create('disk');
  story.acquire(id, 'a');
  story.release(id);
  story.acquire(id, 'b');
  expect(counts.takeovers).toBe(0);
  story.do({ type: 'releaseUnclean', id, epoch: story.volume(id).epoch });
  story.create('unused');
  expect(await values(metrics, 'archipelago_')).toMatchObject({ unclean_volumes: 1 });
  story.acquire(id, 'b');
  story.startNode('a');
  expect(await values(metrics, 'archipelago_')).toMatchObject({
    takeovers_total: 1,
    unclean_volumes: 0,
    'node_lives_total{node="a"}': 2,
    'node_lives_total{node="b"}': 1,
  });
});

it('leaves the liveness epochs of other nodes to the voters of a large cluster', async () => {
  const story = new RegistryHarness();
  story.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const start = (name: string) =>
    story.do({
      type: 'startNode',
      name,
      peerId: `peer${name}`,
      controlAddresses: [],
      dataAddresses: [],
      version: '9.0.0',
    });
  const links = { memberNames: () => [], ...NO_LINKS, call: never };
  const seriesAt = async (node: string) =>
    Object.keys(await values(nodeMetrics(story, { node, links }), 'archipelago_node_lives_total'));
  for (let place = 1; place <= 64; place++) start(`n${place}`);
  expect(await seriesAt('n1')).toHaveLength(64);
  start('a');
  expect(await seriesAt('n1')).toEqual(['{node="n1"}']);
  expect(await seriesAt('a')).toHaveLength(65);
});

it('names the volumes that have lost writes, with the time', async () => {
  const story = new RegistryHarness();
  story.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  story.startNode('a');
  const { id } = story.create('disk');
  story.create('other');
  const { epoch } = story.acquire(id, 'a').record;
  const lost = () => values(nodeMetrics(story), 'archipelago_lost_writes_timestamp_seconds');
  expect(await lost()).toEqual({});
  story.do({ type: 'noteLoss', id, epoch, lostEpoch: epoch, noticedAt: AT(3) });
  expect(await lost()).toEqual({ '{volume="disk"}': Date.parse(AT(3)) / 1000 });
});

it('shows the 100 largest accounts and the sum of the rest, without making the node own the object index', async () => {
  const usage = (bytes: number) => ({
    account: `a${bytes}`,
    users: 1,
    volumes: 0,
    containers: 1,
    objects: 1,
    bytes,
    unpackedBytes: null,
    versions: 0,
    versionBytes: 0,
    partBytes: 0,
    usedBytes: 0,
    usedObjects: 0,
    quotaBytes: null,
    quotaObjects: null,
  });
  const accounts = { list: async () => Array.from({ length: 103 }, (_, index) => usage(index + 1)) };
  const links = { memberNames: () => [], ...NO_LINKS, call: () => Promise.reject(new Error('no peer')) };
  const story = new RegistryHarness();
  const scrape = (owner: object | null) => {
    const registry = Object.assign(Object.create(story.registry), { table: () => ({ owner }) });
    return values(nodeMetrics(story, { accounts, links, registry }), 'archipelago_account_');
  };
  const series = await scrape({ node: 'b' });
  expect(Object.keys(series)).toHaveLength(2 * 101);
  expect(series).toMatchObject({
    'used_bytes{account="a4"}': 4,
    'used_bytes{account="_other"}': 6,
    'objects{account="_other"}': 3,
  });
  expect(await scrape(null)).toEqual({});
});

it('shows the 100 fullest quotas of each kind, and none that is unknown', async () => {
  const none = { bytes: null, objects: null, unpackedBytes: null, usedObjects: 1, quotaObjects: null };
  const account = (name: string, usedBytes: number | null, quotaBytes: number | null, more = {}) =>
    ({ ...none, account: name, usedBytes, quotaBytes, ...more }) as AccountView;
  const all = [
    ...Array.from({ length: 2000 }, (_, index) => account(`large${index}`, index, 10_000)),
    account('small', 99, 100),
    account('closed', 5, 0),
    account('unlimited', 1e12, null, { usedObjects: 7, quotaObjects: 8 }),
    account('unknown', null, null, { usedObjects: null }),
  ];
  const links = { memberNames: () => [], ...NO_LINKS, call: never };
  const story = new RegistryHarness();
  const registry = Object.assign(Object.create(story.registry), { table: () => ({ owner: { node: 'b' } }) });
  const metrics = nodeMetrics(story, { accounts: { list: async () => all }, links, registry });
  const series = await values(metrics, 'archipelago_account_quota_');
  expect(Object.keys(series)).toHaveLength(2 * 100 + 2);
  expect(series).toMatchObject({
    'bytes{account="small"}': 100,
    'used_bytes{account="small"}': 99,
    'used_bytes{account="large1901"}': 1901,
    'objects{account="unlimited"}': 8,
    'used_objects{account="unlimited"}': 7,
  });
});

it('reports the first expiry among the processes of a listener, and none for a file that is not loaded', async () => {
  const certificate = (listener: string, expiresAt: string | null) =>
    ({ listener, kind: 'certificate', file: '/c', expiresAt }) as const;
  const certificates = () => [certificate('objects', AT(2)), certificate('objects', AT(1)), certificate('nbd', null)];
  const links = { memberNames: () => [], ...NO_LINKS, call: never };
  const metrics = nodeMetrics(new RegistryHarness(), { links, certificates });
  expect(await values(metrics, 'archipelago_certificate_expiry_timestamp_seconds')).toEqual({
    '{listener="objects",kind="certificate"}': Date.parse(AT(1)) / 1000,
  });
});

it('shows the last backup of 100 volumes: the scheduled ones, and then the oldest', async () => {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const { createdAt } = harness.create('never');
  const schedule = { scheduleId: '0123456789abcdef', name: 's', labels: { tier: 'gold' }, cron: '@daily', keep: 1 };
  harness.do({ type: 'createSchedule', schedule: { ...schedule, createdAt, target: { location: '/t', id: 't' } } });
  const times = Array.from({ length: 250 }, (_, index) => {
    const { id, name } = harness.create(`v${index}`, { labels: index === 249 ? schedule.labels : {} });
    const { epoch } = harness.acquire(id, 'a').record;
    const snapshot = { id, epoch, generation: harness.reserve(id), name: `${name}@base`, root: null };
    // 7 and 250 are coprime, so the times are distinct, and not in the order of the names.
    const takenAt = new Date(Date.parse(createdAt) + ((7 * index) % 250) * 1000).toISOString();
    const base = harness.do({ type: 'snapshot', ...snapshot, createdAt: takenAt });
    harness.do({ type: 'label', id: base.id, labels: { [`${BACKUP_BASE_LABEL}1`]: schedule.scheduleId } });
    return Date.parse(base.createdAt) / 1000;
  });
  const links = { memberNames: () => [], ...NO_LINKS, call: never };
  const series = await values(nodeMetrics(harness, { links }), 'archipelago_last_backup_timestamp_seconds');
  expect(Object.values(series)).toEqual([times[249], ...times.toSorted().slice(0, 99)]);
  expect(Object.keys(series).slice(0, 2)).toEqual([
    '{volume="v249",scheduled="true"}',
    '{volume="v0",scheduled="false"}',
  ]);
});

it('reports the object gateway, and only that it is down while it does not respond', async () => {
  const scrape = (gatewayStatistics: MetricSources['gatewayStatistics']) =>
    values(
      nodeMetrics(new RegistryHarness(), {
        gatewayStatistics,
        links: { memberNames: () => ['a'], ...NO_LINKS, call: silence },
      }),
      'archipelago_object_',
    );
  const latency = { counts: [3], sumMs: 250 };
  const put = {
    operation: 'put_object',
    requests: { 201: 2, aborted: 1 },
    latency,
    inFlight: 4,
    receivedBytes: 5,
    sentBytes: 6,
  };
  const totals = { connections: 7, droppedLogLines: 8, checksumMismatches: 9, rateLimited: 10, operations: [put] };
  expect(await scrape(async () => ({ ...totals, processes: 2 }))).toMatchObject({
    gateway_up: 1,
    gateway_processes: 2,
    rate_limited_total: 10,
    access_log_dropped_total: 8,
    checksum_mismatches_total: 9,
    connections: 7,
    'requests_total{op="put_object",status="201"}': 2,
    'requests_total{op="put_object",status="aborted"}': 1,
    'request_seconds_sum{op="put_object"}': 0.25,
    'requests_in_flight{op="put_object"}': 4,
    'received_bytes_total{op="put_object"}': 5,
    'sent_bytes_total{op="put_object"}': 6,
  });
  expect(await scrape(async () => ({ ...totals, processes: 0 }))).toEqual({ gateway_up: 0 });
  expect(await scrape(() => null), 'a node that runs no gateway').toEqual({});
});

it('counts the volumes without a recent backup', async () => {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  const labels = { tier: 'gold' };
  const scheduleId = '0123456789abcdef';
  const { createdAt } = harness.create('never');
  const schedule = { scheduleId, name: 's', labels, cron: '@weekly', keep: 1, createdAt };
  harness.do({ type: 'createSchedule', schedule: { ...schedule, target: { location: '/t', id: 't' } } });
  for (const { id, name } of [harness.create('manual'), harness.create('weekly', { labels })]) {
    harness.acquire(id, 'a');
    harness.do({
      type: 'label',
      id: harness.snapshot(id, `${name}@base`).id,
      labels: { [`${BACKUP_BASE_LABEL}1`]: scheduleId },
    });
  }
  const after = async (days: number) => {
    const clock = { ...systemClock, wallMs: () => Date.parse(createdAt) + days * 86_400_000 };
    const links = { memberNames: () => [], ...NO_LINKS, call: never };
    return Object.values(await values(nodeMetrics(harness, { clock, links }), 'archipelago_volumes_without_recent'));
  };
  expect(await Promise.all([-3, 1, 3, 15].map(after))).toEqual([
    [0, 2],
    [0, 1],
    [0, 2],
    [1, 2],
  ]);
});

function idleStatistics() {
  const idle = { counts: [], sumMs: 0 };
  return {
    ...{ io: IO_NAMES.map(() => idle), bytes: [], failures: IO_NAMES.map(() => []), store: [], handoverPauses: idle },
    ...{ waiting: 0, oldestMs: 0, clients: 0, clientLimit: 0, unfencedBytes: 0, links: [] },
    readAhead: { memoryBytes: 0, fetchedBytes: 0, hitBytes: 0, failures: 0 },
  };
}

it('exports each statistic of the write logs', async () => {
  const writeLog = {
    ...{ heldBytes: 1, writers: 2, limitBytes: 3 },
    ...{ loggedWrites: 4, loggedBytes: 5, frames: 6, writeHomes: 7, replayedFrames: 8 },
  };
  const metrics = nodeMetrics(new RegistryHarness(), {
    links: { memberNames: () => [], ...NO_LINKS, call: never },
    dataStatistics: async () => ({ ...idleStatistics(), writeLog }),
    volumeSeries: async () => ({ volumes: [], other: [] }),
  });
  expect(await values(metrics, 'archipelago_write_log_')).toEqual({
    held_bytes: 1,
    writers: 2,
    limit_bytes: 3,
    writes_total: 4,
    written_bytes_total: 5,
    frames_total: 6,
    write_homes_total: 7,
    replayed_frames_total: 8,
  });
});

it('has every metric with its help in docs/reference/metrics.md', async () => {
  const families = await nodeMetrics(new RegistryHarness(), {
    links: { memberNames: () => [], ...NO_LINKS, call: never },
    dataStatistics: async () => idleStatistics(),
    volumeSeries: async () => ({ volumes: [], other: [] }),
  }).collect();
  const rows = families.map(({ name, type, help }) => {
    const scope = help.endsWith(CLUSTER_WIDE) ? 'cluster' : 'node';
    return `| \`${name}\` | ${type} | ${scope} | ${help.replace(CLUSTER_WIDE, '').replace(/\.$/, '')} |`;
  });
  const text = `# Metrics

[Diagnostics](diagnostics.md#metrics) explains the scopes and labels, and [Monitoring](../guides/monitoring.md) how to
scrape the nodes.

This page is generated from the help strings in \`src/services\`, by \`UPDATE_DOCS=1 npm test -- services/metrics\`.

| Metric | Type | Scope | Meaning |
|---|---|---|---|
${rows.join('\n')}
`;
  if (process.env['UPDATE_DOCS']) writeFileSync('docs/reference/metrics.md', text);
  expect(readFileSync('docs/reference/metrics.md', 'utf8')).toBe(text);
});
