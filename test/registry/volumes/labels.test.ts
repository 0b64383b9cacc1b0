/** Safety marks on a volume that has 64 labels. These are replicated rules, so the keys are spelled out. */
import { expect, it } from 'vitest';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { FULL_LABELS, LARGEST_LABELS } from '../../support/labels.ts';
import { RegistryHarness } from '../harness.ts';

const MARKS = [
  ...['account', 'group', 'doubtful', 'export', 'recovered', 'mounted', 'removing', 'formatting', 'damaged'],
  ...['users-lost-since', 'backup-session', 'backup-base.a', 'backup-base.b', 'backup-part.a', 'backup-part.b'],
]
  .map((name) => `archipelago/${name}`)
  .concat('kubernetes/unfinished');

function setUp(level: number, labels = FULL_LABELS) {
  const harness = new RegistryHarness();
  harness.do({ type: 'raiseLevel', level });
  const record = harness.create('disk', { labels });
  const label = (changes: Record<string, string | null>) =>
    harness.do({ type: 'label', id: record.id, labels: changes });
  return { record, label };
}

it.each(MARKS)('%s fits from level 6, and is refused below it as 0.5.0 refuses it', (key) => {
  expect(setUp(6).label({ [key]: 'x' }).labels).toEqual({ ...FULL_LABELS, [key]: 'x' });
  expect(() => setUp(5).label({ [key]: 'x' })).toThrow('65 labels are too many');
});

it('a volume with all marks can be edited, and keeps its limit', () => {
  const { label } = setUp(6);
  for (const key of MARKS) label({ [key]: 'x' });
  const { labels } = label({ key0: null, key1: 'changed', other: 'x' });
  expect(Object.keys(labels)).toHaveLength(Object.keys(LARGEST_LABELS).length);
  for (const key of ['more', 'archipelago/more', 'archipelago/backup-base.c', 'kubernetes/claim'])
    expect(() => label({ [key]: 'x' }), key).toThrow('65 labels are too many');
});

it.each(['archipelago/', 'archipelago/backup-part.'])('64 labels under %s keep no mark out', (prefix) => {
  const { label } = setUp(6, Object.fromEntries(Object.keys(FULL_LABELS).map((key) => [prefix + key, ''])));
  for (const key of MARKS) expect(label({ [key]: 'x' }).labels[key]).toBe('x');
});

it('the largest record fits into the command that adopts it', () => {
  const { record } = setUp(6, LARGEST_LABELS);
  const access = Object.keys(FULL_LABELS).map((key) => ({
    client: key.padEnd(64, 'x'),
    readOnly: false,
    snapshots: false,
  }));
  const volume = { ...record, name: '"'.repeat(255), access, image: '\x01'.repeat(64 + 256 + 1024) };
  expect(() => encodeCommand({ type: 'adopt', volume })).not.toThrow();
});
