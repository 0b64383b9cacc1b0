/** What the overview says: the health sentence, the summary behind it, and the formats of figures. */
import { describe, expect, it } from 'vitest';
import type { ClusterView, NodeView, ScrubView, SummaryView } from '../../../src/api/admin.ts';
import * as format from '../../../src/gateway/dashboard/web/format.ts';
import { assessHealth, type HealthInput } from '../../../src/gateway/dashboard/web/health.ts';
import { DOUBT_LABEL } from '../../../src/registry/index.ts';
import { summarize } from '../../../src/services/volumes/summary.ts';
import { creation, NOON, RegistryHarness } from '../../registry/harness.ts';

const GIB = 2 ** 30;
const NOW_MS = Date.parse('2026-03-02T12:00:00Z');
const STORE = { kind: 'file', location: '/srv/store', usedBytes: GIB, availableBytes: 9 * GIB };
const SUMMARY: SummaryView = {
  volumes: 0,
  snapshots: 0,
  provisionedBytes: 0,
  doubtful: 0,
  lostWritesAt: null,
  gcSuspended: false,
};
const SCRUB: ScrubView = { running: null, last: null, canceledAt: null, nextAt: null };

const NODE_KINDS: Record<string, Partial<NodeView>> = {
  V: {},
  v: { up: false, lease: false },
  L: { role: 'learner' },
  l: { role: 'learner', up: false, lease: false },
  N: { lease: false },
  C: { clients: { attached: 10, limit: 10 } },
};

/** Each letter is a node: a voter or a learner, in lower case if it is down; without a lease; or full of clients. */
function assess(letters: string, view: Partial<ClusterView> = {}, input: Partial<HealthInput> = {}) {
  const node = { peerId: '', role: 'voter', up: true, lease: true, volumes: 0, version: '0.4.0' } as const;
  const pids = { control: null, data: [] };
  const nodes = [...letters].map((letter, index) => ({ ...node, pids, name: `n${index + 1}`, ...NODE_KINDS[letter] }));
  const cluster = {
    leader: 'n1',
    term: 1,
    quorum: true,
    nodes,
    level: 4,
    latestLevel: 4,
    volumes: 0,
    store: STORE,
    ...view,
  };
  return assessHealth({
    connection: 'live',
    isLagging: false,
    cluster,
    scrub: SCRUB,
    summary: SUMMARY,
    nowMs: NOW_MS,
    ...input,
  });
}

const lines = (...input: Parameters<typeof assess>) =>
  assess(...input).map(({ tone, title, detail }) => `${tone} ${title}: ${detail}`);
const titles = (...input: Parameters<typeof assess>) => assess(...input).map(({ title }) => title);
const damaged = (part: 'last' | 'running', damagedCount: number) => ({ scrub: { ...SCRUB, [part]: { damagedCount } } });

describe('the health sentence', () => {
  it.each([
    ['V', 'good Healthy: the node is up, and the cluster stops if it fails.'],
    ['VV', 'good Healthy: all 2 nodes are up, and the cluster stops if a node fails.'],
    ['VVV', 'good Healthy: all 3 nodes are up, and 1 node may fail.'],
    ['VVVVVLL', 'good Healthy: all 7 nodes are up, and 2 voters may fail.'],
    ['VvV', 'warning n2 is down: the cluster stops if another node fails.'],
    ['VVVVv', 'warning n5 is down: 1 more node may fail.'],
    ['VVVl', 'warning n4 is down: 1 voter may fail.'],
    ['VVVvvllll', 'warning n4, n5, n6 and 3 more are down: the cluster stops if another voter fails.'],
    ['VNV', 'warning n2 has no lease: a node without a lease cannot open volumes.'],
    ['CVC', 'warning n1 and n3 are at their client limits: further clients are refused.'],
    ['L', "warning This node is starting: it has joined, and is waiting for the leader's log."],
  ])('describes the nodes %s', (letters, expected) => {
    expect(lines(letters)).toEqual([expected]);
  });

  it('tells a lost quorum from an election, and offers no remedy that needs a quorum', () => {
    const lost = { quorum: false, leader: null, level: 3 };
    expect(lines('VvvL', lost)).toEqual([
      'danger No quorum: 1 of 3 voters is up and 2 are needed, so client I/O and all changes are blocked.',
    ]);
    expect(assess('VvvL', lost)[0].step).toMatch(/^Start n2 and n3/);
    expect(titles('VvV', lost)).toEqual(['No leader']);
    expect(titles('VVV', {}, { isLagging: true })).toEqual(['The leader does not respond']);
  });

  it('reports the state of the store', () => {
    const store = (change: object) => ({ store: { ...STORE, ...change } });
    expect(titles('V', store({ silent: true }))).toEqual(['The store is unresponsive']);
    expect(lines('V', store({ availableBytes: 0 }))[0]).toMatch(/^danger The store is full/);
    expect(lines('V', store({ availableBytes: GIB / 8 }))).toEqual([
      'warning The store is nearly full: 128 MiB is left.',
    ]);
    expect(titles('V', store({ availableBytes: null }))).toEqual(['Healthy']);
    expect(titles('V', store({ usedBytes: 85, availableBytes: 15 }))).toEqual(['Healthy']);
    expect(titles('V', store({ usedBytes: 86, availableBytes: 14 }))).toEqual(['The store is nearly full']);
  });

  it('reports damage, and lost writes for a day', () => {
    expect(titles('V', {}, damaged('last', 2))).toEqual(['Data is damaged']);
    expect(titles('V', {}, damaged('running', 1))).toEqual(['Data is damaged']);
    expect(titles('V', {}, damaged('last', 0))).toEqual(['Healthy']);
    const lostAt = (lostWritesAt: string) => titles('V', {}, { summary: { ...SUMMARY, lostWritesAt } });
    expect(lostAt('2026-03-01T12:00:01Z')).toEqual(['Writes were lost']);
    expect(lostAt('2026-03-01T12:00:00Z')).toEqual(['Healthy']);
  });

  it('lists all problems, the most severe first, each with a next step', () => {
    const view = { level: 3, store: { ...STORE, availableBytes: 1 } };
    const findings = assess('VvN', view, {
      ...damaged('last', 1),
      summary: { ...SUMMARY, doubtful: 2, gcSuspended: true },
    });
    expect(findings.map(({ title }) => title)).toEqual([
      'Data is damaged',
      'The store is nearly full',
      '2 volumes are not served',
      'The recovery is not finished',
      'n2 is down',
      'n3 has no lease',
      'The upgrade is not finished',
    ]);
    for (const { step, command, link } of findings) expect(step && (command ?? link)).toBeTruthy();
  });

  it('is never healthy on old or incomplete data', () => {
    expect(titles('VVV', {}, { connection: 'cut' })).toEqual(['Health unknown']);
    for (const input of [
      { connection: 'connecting' },
      { cluster: null },
      { scrub: undefined },
      { summary: undefined },
    ] as const)
      expect(titles('VVV', {}, input)).toEqual(['Checking']);
    expect(titles('VvV', {}, { scrub: undefined })).toEqual(['n2 is down']);
  });
});

it('the summary counts volumes and snapshots, and provisions only volumes', async () => {
  const harness = new RegistryHarness();
  expect(await summarize(harness.registry)).toEqual(SUMMARY);
  harness.do({ type: 'startNode', name: 'a', peerId: 'a', controlAddresses: [], dataAddresses: [], version: '0.4.0' });
  for (const level of [2, 3, 4]) harness.do({ type: 'raiseLevel', level });
  const { id } = harness.do({ ...creation('one'), sizeBytes: GIB });
  harness.do({ ...creation('two'), sizeBytes: 2 * GIB, labels: { [DOUBT_LABEL]: 'stale' } });
  harness.acquire(id, 'a');
  harness.snapshot(id, 'one@monday');
  expect(await summarize(harness.registry)).toEqual({
    ...SUMMARY,
    volumes: 2,
    snapshots: 1,
    provisionedBytes: 3 * GIB,
    doubtful: 1,
  });
  const { epoch } = harness.volume(id);
  harness.do({ type: 'noteLoss', id, epoch, lostEpoch: epoch, noticedAt: NOON });
  harness.do({ type: 'recover', incarnation: 1 });
  expect(await summarize(harness.registry)).toMatchObject({ lostWritesAt: NOON, gcSuspended: true });
});

describe('formats', () => {
  it('round into the next unit, and show a missing figure as a dash', () => {
    const shown = (formatter: (value: number | null) => string, ...values: (number | null)[]) =>
      values.map(formatter).join('|');
    expect(shown(format.formatBytes, 0, 999, 1000, 1.5 * GIB, 2 ** 20 - 1, null)).toBe(
      '0 B|999 B|0.977 KiB|1.5 GiB|1 MiB|–',
    );
    expect(shown(format.formatRate, 0.25, 999.4, 999.6, 12_440, 999_999, Number.NaN)).toBe('0.25|999|1k|12.4k|1M|–');
    expect(shown(format.formatLatency, 0.0053, 0.9999, 3.14, 999.9)).toBe('5 µs|1 ms|3.1 ms|1 s');
    expect(shown(format.formatPercent, 0, 0.001, 0.999, 1, 1.5)).toBe('0%|<1%|99%|100%|150%');
  });

  it('show bidirectional controls, and keep other text', () => {
    expect(format.plainText('a\u202egnp.exe\u200f')).toBe('a<U+202E>gnp.exe<U+200F>');
    expect(format.plainText('דיסק 007 💾')).toBe('דיסק 007 💾');
    expect(['the store is full', 'n1 is down.'].map(format.sentence)).toEqual(['The store is full.', 'n1 is down.']);
  });

  it('parse sizes as the CLI does', () => {
    for (const text of ['512', '10g', '3T']) expect(format.parseSize(text)).toBe(parseBytes(text, 'size'));
    for (const text of ['', '10GB', '1.5G', '-1', '99999P']) expect(format.parseSize(text)).toBeNull();
  });
});
