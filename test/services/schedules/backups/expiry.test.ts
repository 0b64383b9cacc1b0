import { expect, it } from 'vitest';
import { expiredBackups, ownHistory, type ScheduledBackup } from '../../../../src/services/schedules/backups/expiry.ts';

const dayOf = (day: string) => `2026-01-0${day}T00:00:00.000Z`;
const identityOf = (letter: string) => ({ clusterId: letter < 'a' ? 'other' : 'ours', id: letter.toLowerCase() });

/**
 * An id starts with the volume, in uppercase for another cluster, and the run. These may follow: `t` for another
 * schedule of the same name, `-` for none, `g1` for a group of two, `<A` for the source of a restore, `!` for damage,
 * `?` for a backup of damaged data. `<a2` also names the run of the source, and `^B3a2` lists promoted predecessors.
 */
function backupOf(id: string): ScheduledBackup {
  const [, volume, day, schedule = 's', group, source, run = '', promoted] =
    /^(\w)(\d)([t-])?(g\d)?(?:<(\w)(\d)?)?(?:\^(\w+))?/.exec(id)!;
  const predecessors = promoted
    ?.match(/../g)
    ?.map((each) => ({ ...identityOf(each[0]!), backup: each, snapshotId: each[1]! }));
  const { clusterId, id: volumeId } = identityOf(volume!);
  return {
    ...{ id, clusterId, volumeId, volume: volumeId, snapshotId: day!, snapshotAt: dayOf(day!) },
    schedule: schedule === '-' ? null : { id: schedule, name: 'nightly', run: dayOf(day!) },
    sourceDamage: id.endsWith('?') ? 'damaged' : undefined,
    group: group ? { id: group, members: 2 } : null,
    settings: { restoredFrom: source ? { ...identityOf(source), backup: source + run } : null, predecessors },
  };
}

const FACTS = {
  ...{ startedAt: dayOf('5'), wallMs: Date.parse(dayOf('5')), clusterId: 'ours', volumeIds: ['a', 'b', 'r'] },
  replacedIds: ['r'],
  adoptedClusterIds: ['other'],
  sourceIds: ['v'],
  coveredIds: ['a', 'b'],
  nameHolders: [],
  schedule: { scheduleId: 's', keep: 2, createdAt: dayOf('5') },
};

function expired(text: string, isFull = false, settings = {}, adoptedClusterIds = ['other']): string {
  const ids = text.split(' ');
  const state = { backups: ids.map(backupOf), damagedIds: new Set(ids.filter((id) => id.endsWith('!'))), isFull };
  const agesMs = new Map(ids.map((id) => [id, Infinity]));
  return expiredBackups(
    { ...state, agesMs },
    { ...FACTS, adoptedClusterIds, schedule: { ...FACTS.schedule, ...settings } },
  )
    .sort()
    .join(' ');
}

it.each([
  ['the oldest backups of each volume', 'a1 b1 a2 a3 a5 b5', 'a1 a2'],
  ['nothing of a volume that this run has not backed up', 'a1 a2 a3 a5t b5 x1 x2 x3', ''],
  ['neither manual backups nor those of another schedule', 'a1- a1t a1 a2t a3- a5', ''],
  ['one of two backups of a run, which count as one', "a3 a5 a5'", 'a5'],
  ['the damaged one of those', 'a3 a3! a5', 'a3!'],
  ['by the order of the runs, whatever the clocks of the leaders', 'a9 a1 a5', 'a9'],
  ['not the last backup of good data', 'a1 a2 a3? a4? a5?', 'a1 a3?'],
  ['backups of damaged data if there are no others', 'a3? a4? a5?', 'a3?'],
  ['no member of the last group with good data', 'a1g1 b1g1 a3g3 b3g3? a5g5 b5g5?', ''],
  ['nothing of later runs', 'a3 a5 a6 a7 a8', ''],
  ['not the last good backup', 'a1 a2 a3! a4! a5!', 'a1 a3!'],
  ['nothing of a volume without a good backup', 'a3! a4! a5!', ''],
  ['nothing of a volume with the same id in another cluster', 'A1 A2 A3 A5 a4 a5', ''],
  ['the past of a restored volume', 'B1 A1 B2 B3 a5<B', 'B1 B2'],
  ['the past of a volume that was restored twice', 'B1 x2<B x3<B a5<x', 'B1 x2<B'],
  ['nothing that the source cluster has added since', 'B1 a2<B B3 B4 a5<B', 'B1'],
  ['nothing of a source that still exists', 'b1 b2 b3 a5<b', ''],
  ['the incomplete attempts of a repeated group', 'a4g1 b4g1 b4g2 a5g3 a5g4 b5g4', 'a5g3 b4g2'],
  ['no member of the last complete group', 'a1g1 b1g1 a2g2 a3g3 a5g5', 'a2g2'],
  ['no member of the last intact group', 'a1g1 b1g1 a3g3 b3g3! a5g5! b5g5', ''],
])('run 5 of a schedule that keeps 2 prunes %s', (_, ids, expected) => {
  expect(expired(ids)).toBe(expected);
});

it.each([
  ['the past of the replaced volume', 'x1 x2 B3t^x2 a4^B3x2 a5^B3x2', 'x1 x2'],
  ['that past while the replaced volume exists', 'r1 r2 a5^B3r2', 'r1'],
  ['nothing of a replaced volume that is in use again', 'b1 b2 a4^B3b2 a5^B3b2', ''],
  ['no diverged backup, which also displaces none', 'x1 x2 x3 x4 a5^B3x2', 'x1'],
  ['no diverged backup once the promoted one has expired', 'x3 a4^B3x2 a5^B3x2', ''],
  ['the past behind volumes whose backups have all expired', 'x1 a4^C3y3B2x1 a5^C3y3B2x1', 'x1'],
  ['the past of promotions that version 0.6.0 has made', 'x1 x2 x3 B3t<x2 a4<B3 a5<B3', 'x1 x2'],
  ['nothing behind such a promotion if its backup is gone', 'x1 x3 B3t<x2 a4<B3 a5<B3', ''],
  ['each backup once if the predecessors form a cycle', 'x1^a5 x2^a5 a4^x2 a5^x2', 'x1^a5 x2^a5'],
])('after a failback, a schedule that keeps 2 prunes %s', (_, ids, expected) => {
  expect(expired(ids, false, {}, [])).toBe(expected);
});

it('keeps the backup that version 0.6.0 has promoted while it keeps an earlier one of that volume', () => {
  const backups = ['x1', 'x2', 'B3t<x2', 'a4<B3', 'a5<B3'].map(backupOf);
  backups[0] = { ...backups[0]!, schedule: { id: 's', name: 'nightly', run: '2025-12-01T00:00:00.000Z' } };
  const facts = { ...FACTS, adoptedClusterIds: [], schedule: { ...FACTS.schedule, keepMonthly: 2 } };
  expect(expiredBackups({ backups, damagedIds: new Set(), isFull: false, agesMs: new Map() }, facts)).toEqual([]);
});

it('expires diverged backups like those of any removed volume, on request', () => {
  expect(expired('x1 x2 r2 a4^B3x1 a5^B3x1 b5^B3r1', false, { keepRemovedDays: 2 }, [])).toBe('x1 x2');
});

it('takes from a full target what exceeds the retention, but no last good backup', () => {
  expect(expired('a1 a2 a3 b1 b2! b3! x1', true)).toBe('a1');
  expect(expired('a1 a2 b1', true, { keep: 1 })).toBe('a1');
});

it('takes nothing from a full target of a volume that has left the schedule', () => {
  expect(expired('x1 x2 x3', true)).toBe('');
});

it('prunes nothing of a source cluster that has run since the restore', () => {
  // Run 2, the first of this cluster, has expired.
  expect(expired('B1 B3 a4<B a5<B', false, { createdAt: dayOf('2') })).toBe('');
});

it('keeps the source of a restored volume, even if an earlier restore of it was removed', () => {
  expect(expired('v1 x2<v', false, { keepRemovedDays: 2 })).toBe('');
});

it("expires a removed volume's backups on request, once the newest is old enough", () => {
  expect(expired('a1 x1 x2 y1 y4 Z1 v1 w1 b5<w', false, { keepRemovedDays: 2 })).toBe('x1 x2');
});

it('does not wait for the wrong date of a removed volume', () => {
  expect(expired('x9 a1 y8 a5', false, { keepRemovedDays: 2 })).toBe('x9');
});

it('adopts only the catalogs of a cluster that has not run since the restore', () => {
  const own = (ids: string) => ownHistory(ids.split(' ').map(backupOf), FACTS).map(({ id }) => id);
  expect(own('A1 a1t A2 a7')).toEqual(['A1', 'A2', 'a7']);
  expect(own('A1 A6 a7')).toEqual(['a7']);
});

it('prunes nothing of a source cluster that was not declared lost', () => {
  const facts = { ...FACTS, adoptedClusterIds: ['third'] };
  const backups = ['B1', 'B2', 'B3', 'a5<B'].map(backupOf);
  expect(expiredBackups({ backups, damagedIds: new Set(), isFull: true, agesMs: new Map() }, facts)).toEqual([]);
  expect(ownHistory(backups, facts)).toEqual(backups.slice(-1));
});

it.each([
  ['none of its backups while its holder has none', 'a1 a2 a3 a4 a5', 'a3'],
  ['none while its holder has only a damaged one', 'a1 a2 a3 a4 a5 b5!', 'a3'],
  ['none while its holder has only one of damaged data', 'a1 a2 a3 a4 a5 b5?', 'a3'],
  ['its backups once its holder has a good one', 'a1 a2 a3 a4 a5 b5', 'a1 a2 a3'],
])('of a name that another volume has taken, a run prunes %s', (_, text, expected) => {
  const ids = text.split(' ');
  const backups = ids.map((id) => ({ ...backupOf(id), volume: /^(a[12]|b)/.test(id) ? 'db' : 'db-old' }));
  const damagedIds = new Set(ids.filter((id) => id.endsWith('!')));
  const facts = { ...FACTS, nameHolders: [{ id: 'b', name: 'db', isCovered: true }] };
  expect(expiredBackups({ backups, damagedIds, isFull: false, agesMs: new Map() }, facts).join(' ')).toBe(expected);
});

it.each([
  ['its newest backup', 'a1 a2 a3 a4 a5', undefined, 'a1 a3'],
  ['its newest good backup too', 'a1 a2? a3 a4 a5', undefined, 'a3'],
  ['nothing beyond `keepRemovedDays`', 'a1 a2 a3 a4 a5', 1, 'a1 a2 a3'],
])('a name that a rename has vacated keeps %s', (_, text, keepRemovedDays, expected) => {
  const backups = text.split(' ').map((id) => ({ ...backupOf(id), volume: /^a[12]/.test(id) ? 'db' : 'db-old' }));
  const agesMs = new Map(backups.map(({ id }) => [id, Infinity]));
  const schedule = { ...FACTS.schedule, ...(keepRemovedDays && { keepRemovedDays }) };
  const facts = { ...FACTS, schedule, nameHolders: [{ id: 'a', name: 'db-old', isCovered: true }] };
  expect(expiredBackups({ backups, damagedIds: new Set(), isFull: false, agesMs }, facts).join(' ')).toBe(expected);
});

it('keeps the newest synced backup beside later ones whose sync has failed', () => {
  const backups = ['a1', 'a2', 'a3', 'a4', 'a5'].map((id) => ({
    ...backupOf(id),
    ...(id > 'a2' && { syncFailure: 'x' }),
  }));
  const state = { backups, damagedIds: new Set<string>(), isFull: false, agesMs: new Map() };
  expect(expiredBackups(state, FACTS)).toEqual(['a1', 'a3']);
});

it('prunes nothing of a volume whose group is split', () => {
  const backups = ['a3', 'b3', 'a4', 'b4', 'a5', 'b5'].map(backupOf);
  const state = { backups, damagedIds: new Set<string>(), isFull: false, agesMs: new Map() };
  expect(expiredBackups(state, { ...FACTS, splitIds: ['a'] })).toEqual(['b3']);
});
