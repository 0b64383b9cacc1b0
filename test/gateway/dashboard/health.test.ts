/** What the overview says: the health sentence, the summary behind it, and the formats of figures. */
import { describe, expect, it } from 'vitest';
import type { NodeView, SummaryView } from '../../../src/api/admin.ts';
import type { HealthFinding, HealthView } from '../../../src/api/health/health.ts';
import { DOUBT_LABEL } from '../../../src/base/index.ts';
import {
  type HealthInput,
  pageOfAffected,
  summarizeHealth,
  titleOf,
} from '../../../src/gateway/dashboard/web/health.ts';
import * as format from '../../../src/gateway/web/format.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { summarize } from '../../../src/services/volumes/summary.ts';
import { creation, NOON, RegistryHarness } from '../../registry/harness.ts';

const GIB = 2 ** 30;
const STORE = { kind: 'file', location: '/srv/store', usedBytes: GIB, availableBytes: 9 * GIB };
const SUMMARY: SummaryView = {
  volumes: 0,
  snapshots: 0,
  provisionedBytes: 0,
  doubtful: 0,
  lostWritesAt: null,
  gcSuspended: false,
};

const NODE_KINDS: Record<string, Partial<NodeView>> = {
  V: {},
  m: { up: false, lease: false, drained: 'maintenance' },
  L: { role: 'learner' },
};
const WARNING: HealthFinding = {
  code: 'node-down',
  severity: 'warning',
  message: '',
  hint: '',
  affected: [],
  count: 1,
};
const NOTE = { ...WARNING, severity: 'note' } as const;
const MUTED = { ...WARNING, mutedUntil: NOON };
const assessed = (status: HealthView['status'], ...findings: HealthFinding[]) => ({
  assessment: { status, checkedAt: NOON, findings },
});

/** Each letter is a node: a voter, a learner, or a voter that is down for maintenance. */
function sentenceOf(letters: string, input: Partial<HealthInput> = {}): string {
  const node = { peerId: '', role: 'voter', up: true, lease: true, volumes: 0, version: '0.5.0' } as const;
  const pids = { control: null, data: [] };
  const nodes = [...letters].map((letter, index) => ({ ...node, pids, name: `n${index + 1}`, ...NODE_KINDS[letter] }));
  const cluster = {
    leader: 'n1',
    term: 1,
    quorum: true,
    nodes,
    level: 5,
    latestLevel: 5,
    volumes: 0,
    snapshots: 0,
    objectIndex: { state: 'unused', node: null } as const,
    store: STORE,
  };
  const { title, detail } = summarizeHealth({
    connection: 'live',
    isLagging: false,
    isStale: false,
    cluster,
    ...assessed('ok'),
    ...input,
  });
  return `${title}: ${detail}`;
}

describe('the health sentence', () => {
  it.each([
    ['V', 'Healthy: the node is up.'],
    ['VL', 'Healthy: all 2 nodes are up, with no voter to spare.'],
    ['VVV', 'Healthy: all 3 nodes are up, and the cluster tolerates the loss of any one of them.'],
    ['VVVVVLL', 'Healthy: all 7 nodes are up, and the cluster tolerates the loss of any 2 of them.'],
    ['VmV', 'Healthy: 2 of 3 nodes are up, with no voter to spare.'],
  ])('describes the nodes %s', (letters, expected) => {
    expect(sentenceOf(letters)).toBe(expected);
  });

  it('counts neither notes nor muted findings, but is not healthy with a muted problem', () => {
    expect(sentenceOf('V', assessed('warning', WARNING, NOTE, MUTED))).toBe('Warning: 1 problem needs attention.');
    expect(sentenceOf('V', assessed('ok', NOTE, MUTED))).toBe('No new problems: 1 problem is muted.');
    expect(sentenceOf('V', assessed('ok', NOTE))).toMatch(/^Healthy/);
  });

  it('is never healthy on old or incomplete data', () => {
    for (const input of [{ connection: 'cut' }, { isStale: true }, { isLagging: true }] as const)
      expect(sentenceOf('VVV', input)).toMatch(/^Health unknown/);
    for (const input of [{ connection: 'connecting' }, { cluster: null }, { assessment: null }] as const)
      expect(sentenceOf('VVV', input)).toMatch(/^Checking/);
    expect(
      sentenceOf('VVV', { isLagging: true, ...assessed('critical', { ...WARNING, severity: 'critical' }) }),
    ).toMatch(/^Critical/);
  });
});

it('a finding has a title for a code of a later version, and links for any name', () => {
  expect([WARNING, { ...WARNING, code: 'later' }].map(titleOf)).toEqual(['Node down', 'later']);
  expect(pageOfAffected({ kind: 'snapshot', name: 'a&b#' })).toBe('#/volumes?kind=all&search=a%26b%23');
});

it('the summary counts volumes and snapshots, and provisions only volumes', async () => {
  const harness = new RegistryHarness();
  expect(await summarize(harness.registry)).toEqual(SUMMARY);
  harness.do({ type: 'startNode', name: 'a', peerId: 'a', controlAddresses: [], dataAddresses: [], version: '1.0.0' });
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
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
});
