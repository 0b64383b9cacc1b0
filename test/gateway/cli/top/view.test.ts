/** The layout of `archipelago top`. `test/e2e/volumes/load.long.test.ts` runs the command on a terminal. */
import { expect, it } from 'vitest';
import type { Rates } from '../../../../src/api/admin.ts';
import { LOAD_ORDERS } from '../../../../src/api/load.ts';
import { loadLines, type TopView } from '../../../../src/gateway/cli/top/view.ts';
import { width } from '../../../../src/terminal/text.ts';

const BUSY: Rates = {
  readIops: 123_456.7,
  writeIops: 9999.6,
  otherIops: 0.8,
  readBytesPerSecond: 3 << 20,
  writeBytesPerSecond: 4096,
  readLatencyMs: 0.034,
  writeLatencyMs: null,
  p50Ms: 0.03,
  p99Ms: 1250,
};

function viewOf(names: readonly string[], nodes = 1, missing: string[] = []): TopView {
  return {
    time: '2026-01-31T12:00:00.000Z',
    intervalMs: 1000,
    total: BUSY,
    nodes: Array.from({ length: nodes }, (_, at) => ({ ...BUSY, name: `n${at + 1}`, readIops: at })),
    volumes: names.map((name, at) => ({ ...BUSY, id: String(at), name, owner: at === 0 ? 'n1' : null, clients: 2 })),
    missing,
    objects: { ...objectsOf([]), nodes: [], missing: [] },
  };
}

const textOf = (...call: Parameters<typeof loadLines>) => loadLines(...call).map(({ text }) => text);

it('shows nodes, their total and volumes in the same columns, and names the nodes without a report', () => {
  expect(textOf(viewOf(['007', 'a\u202eb'], 1, ['n2']), 'iops')).toEqual([
    'No report from n2: the I/O of its clients is not counted.',
    'NODE        R-IOPS  W-IOPS  OTHER  READ/S  WRITE/S   R-LAT   W-LAT     P99',
    'n1               0   10.0k    0.8      3M       4K  0.03ms       -    1.3s',
    'total         123k   10.0k    0.8      3M       4K  0.03ms       -    1.3s',
    '',
    'VOLUME      R-IOPS  W-IOPS  OTHER  READ/S  WRITE/S   R-LAT   W-LAT     P99  OWNER  CLIENTS',
    '007           123k   10.0k    0.8      3M       4K  0.03ms       -    1.3s     n1        2',
    'a\\u{202e}b    123k   10.0k    0.8      3M       4K  0.03ms       -    1.3s      -        2',
  ]);
});

it('adds the hit ratio and the size of disk caches to the nodes', () => {
  const view = viewOf(['a'], 2);
  const counts = { hits: 0, misses: 9, hitsPerSecond: 999, missesPerSecond: 1 };
  const diskCache = { state: 'ok', location: '/ssd', sizeBytes: 2 ** 30, usedBytes: 5 << 20, ...counts } as const;
  const lines = textOf({ ...view, nodes: [{ ...view.nodes[0]!, diskCache }, view.nodes[1]!] }, 'iops');
  expect(lines.slice(0, 3).map((line) => line.slice(-16))).toEqual([
    '   HITS   CACHED',
    '    99%       5M',
    '      -        -',
  ]);
});

it.each(LOAD_ORDERS)('fits hostile names into any terminal, and keeps the columns of the order %s', (order) => {
  const view = viewOf(['\x1b[2J\x07\r', '磁盘'.repeat(40), `${'👩‍🔬'.repeat(20)}@end`, `e${'\u0301'.repeat(99)}`], 2, [
    'n3',
  ]);
  for (const columns of [20, 21, 39, 40, 60, 79, 80, 132]) {
    const lines = textOf(view, order, { columns, rows: 24 });
    expect(Math.max(...lines.map(width))).toBeLessThanOrEqual(columns);
    expect(lines.join('')).not.toMatch(/[\p{Cc}\p{Cf}]/u);
    const volumes = lines.slice(-5);
    expect(new Set(volumes.map(width)).size, 'the columns line up').toBe(1);
    expect(volumes[0]).toContain({ iops: 'W-IOPS', throughput: 'WRITE/S', latency: 'W-LAT' }[order]);
    if (columns >= 40) expect(volumes[3]).toMatch(/….*@end /);
  }
});

it('chooses the nodes of a large cluster by the sort order, and counts those without a report', () => {
  const view = viewOf([], 300, ['a', 'b', 'c', 'd']);
  const nodes = view.nodes.with(7, { ...view.nodes[7]!, writeLatencyMs: 90 });
  const [warning, , first] = textOf({ ...view, nodes }, 'latency', { columns: 80, rows: 24 });
  expect(warning).toBe('No report from 4 nodes: the I/O of their clients is not counted.');
  expect(first).toMatch(/^n8 /);
});

it('leaves room for volumes in a large cluster, and shows its busiest nodes', () => {
  const view = viewOf(['a', 'b', 'c', 'd', 'e'], 300);
  const names = textOf(view, 'iops', { columns: 80, rows: 9 }).map((line) => line.split('  ')[0]);
  expect(names).toEqual(['NODE', 'n300', 'n299', 'n298', 'all 300', '', 'VOLUME', 'a', 'b']);
  expect(textOf(view, 'iops', { columns: 80, rows: 0 })).toEqual([]);
});

function objectsOf(names: readonly string[]) {
  const total = {
    requestsPerSecond: 120,
    errorsPerSecond: 0.5,
    readBytesPerSecond: 3 << 20,
    writeBytesPerSecond: 0,
    latencyMs: 2,
  };
  const accounts = names.map((name) => ({ ...total, name }));
  const buckets = accounts.map((row, at) => ({ ...row, account: 'acme', public: [true, false][at] ?? null }));
  return { time: '', total, nodes: [{ ...total, name: 'n1' }], accounts, buckets, missing: ['n2'] };
}

it('shows gateways, accounts and buckets, and marks the public ones', () => {
  expect(textOf({ ...viewOf([]), objects: objectsOf(['a', 'b', 'c']) }, 'iops').slice(6)).toEqual([
    'GATEWAY   REQ/S   ERR/S  READ/S  WRITE/S  LATENCY',
    'n1          120     0.5      3M        0   2.00ms',
    'total       120     0.5      3M        0   2.00ms',
    'No report from n2: the object traffic of its clients is not counted.',
    '',
    'ACCOUNT   REQ/S   ERR/S  READ/S  WRITE/S  LATENCY',
    'a           120     0.5      3M        0   2.00ms',
    'b           120     0.5      3M        0   2.00ms',
    'c           120     0.5      3M        0   2.00ms',
    '',
    'BUCKET    REQ/S   ERR/S  READ/S  WRITE/S  LATENCY   ACCESS',
    'acme/a      120     0.5      3M        0   2.00ms   public',
    'acme/b      120     0.5      3M        0   2.00ms        -',
    'acme/c      120     0.5      3M        0   2.00ms  unknown',
  ]);
});

it.each([0, 5, 22, 60])('shares %i rows between many volumes, accounts and buckets', (rows) => {
  const names = Array.from({ length: 50 }, (_, at) => `\x1b${'x'.repeat(at)}`);
  const lines = textOf({ ...viewOf(names, 3), objects: objectsOf(names) }, 'iops', { columns: 40, rows });
  expect(lines).toHaveLength(rows);
  expect(Math.max(...lines.map(width))).toBeLessThanOrEqual(40);
  expect(lines.join('')).not.toMatch(/\p{Cc}/u);
  if (rows >= 22) expect(lines.join('\n')).toMatch(/VOLUME.*ACCOUNT.*BUCKET.*public/s);
});
