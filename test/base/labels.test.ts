/** The table of reserved labels, against the other places that name them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { labelPolicy, labelRemovals, RESERVED_LABELS, reservedPrefixOf } from '../../src/base/labels.ts';
import { ROOT } from '../tiers.ts';

const read = (path: string) => readFileSync(join(ROOT, path), 'utf8');
const KEYS = Object.keys(RESERVED_LABELS);

it('the manual has every label with its policy', () => {
  const lines = read('docs/reference/formats.md').split('\n');
  const restores = { drop: 'restore', site: 'single restore', binding: 'restore as a copy', keep: '' };
  for (const key of KEYS.filter((each) => each !== reservedPrefixOf(each))) {
    const policy = labelPolicy(key);
    const events = (['trash', 'restore', 'recovery', 'keeping'] as const)
      .filter((event) => policy[event] !== 'keep')
      .map((event) => (event === 'restore' ? restores[policy.restore] : event));
    const row = lines.find((line) => line.split('|')[1]?.includes(`\`${key}`));
    expect(row, key).toContain(`| \`${policy.role}\` | ${events.join(', ')} |`);
  }
});

it('no row is hidden by an earlier prefix', () => {
  for (const key of KEYS) expect(labelPolicy(key), key).toBe(RESERVED_LABELS[key]);
});

it('has every label of the Ganeti provider, which cannot import it', () => {
  const used = read('src/integrations/ganeti/provider.py').match(/(?<=")(archipelago\/|kubernetes\/|ganeti\.)[^"]*/g)!;
  expect(KEYS).toEqual(expect.arrayContaining(used));
});

it.each([
  // A registry rule: this row must not change.
  ['trash', 'volume', ['archipelago/mounted', 'archipelago/removing']],
  ['recovery', 'volume', ['kubernetes/unfinished']],
  ['recovery', 'snapshot', ['archipelago/export', 'kubernetes/unfinished']],
  ['keeping', 'volume', []],
  ['keeping', 'snapshot', ['archipelago/export', 'archipelago/recovered']],
] as const)('%s of a %s drops %j', (event, kind, dropped) => {
  const labels = Object.fromEntries([...KEYS, 'constructor', 'archipelago/exported'].map((key) => [key, '']));
  expect(Object.keys(labelRemovals({ kind, labels }, event) ?? {})).toEqual(dropped);
});
