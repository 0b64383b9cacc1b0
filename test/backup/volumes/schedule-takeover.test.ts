import { expect, it } from 'vitest';
import { planTakeover } from '../../../src/backup/volumes/schedule-takeover.ts';

const schedules = [
  { name: 'gold', labels: { tier: 'gold' }, groupBy: 'vm' },
  { name: 'silver', labels: { tier: 'silver' } },
  { name: 'tenant', labels: { guarded: 'anna', site: 'a' } },
  { name: 'bound', labels: { site: 'b' }, groupBy: 'guarded' },
];

it.each<[string, Record<string, string>[], Record<string, string>, Record<string, string>, string[]]>([
  ['nothing for a new name', [], {}, {}, []],
  ['only what selects and groups', [{ tier: 'gold', vm: 'db', team: 'x' }], {}, { tier: 'gold', vm: 'db' }, ['gold']],
  ['the most recent value', [{ tier: 'silver' }, { tier: 'gold', vm: 'db' }], {}, { tier: 'silver' }, ['silver']],
  ['a label that the renamed volume has lost', [{}, { tier: 'gold' }], {}, { tier: 'gold' }, ['gold']],
  ['nothing against the request', [{ tier: 'gold', vm: 'db' }], { tier: 'tin' }, { tier: 'tin' }, []],
  ['no guarded label', [{ guarded: 'anna', site: 'a' }], {}, {}, []],
  ['no schedule without its group', [{ guarded: 'anna', site: 'b' }], {}, {}, []],
  [
    'the rest of a selector',
    [{ guarded: 'anna', site: 'a' }],
    { guarded: 'anna' },
    { guarded: 'anna', site: 'a' },
    ['tenant'],
  ],
])('a restore inherits %s', (_, former, requested, labels, scheduleNames) => {
  const mayInherit = (key: string) => key !== 'guarded';
  expect(planTakeover({ schedules, former, requested, mayInherit })).toEqual({ labels, scheduleNames });
});
