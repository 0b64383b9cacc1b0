/** The rules that make the late and repeated commands of a previous leader harmless. */
import { expect, it } from 'vitest';
import { PAST_FEATURES } from '../../../src/base/index.ts';
import {
  latestStartOf,
  type OptionalSetting,
  type ScheduleRun,
  type ScheduleSettings,
} from '../../../src/registry/index.ts';
import { doubtLabel } from '../../../src/registry/volumes/doubt.ts';
import { definition, epoch, id, NOON, ownedDisk, snapshotOf } from '../harness.ts';

const schedule = definition('s');
const { scheduleId } = schedule;
const runAt = (hour: number) => ({ scheduleId, startedAt: `2026-01-31T${hour}:00:00.000Z` });
const outcome = { succeeded: 1, failed: 0, pruned: 0, failures: [] };

function setUp() {
  const harness = ownedDisk();
  harness.refuse({ type: 'createSchedule', schedule }, 'conflict', /needs feature level 4/);
  harness.do({ type: 'raiseLevel', level: PAST_FEATURES.schedules });
  harness.do({ type: 'createSchedule', schedule });
  const begin = (run: ScheduleRun) =>
    harness.do({ type: 'beginRun', run, after: latestStartOf(harness.registry.schedules.get(scheduleId)!) });
  const finish = (run: ScheduleRun) => harness.do({ type: 'finishRun', run, finishedAt: run.startedAt, outcome });
  const snapshot = (run: ScheduleRun, name: string) => {
    const held = { id: id(1), epoch: epoch(1), generation: harness.reserve(id(1)) };
    return { type: 'scheduledSnapshot', ...held, name, root: null, createdAt: NOON, run } as const;
  };
  return { harness, begin, finish, snapshot };
}

it('starts a run once, and accepts one snapshot of a volume for it', () => {
  const { harness, begin, finish, snapshot } = setUp();
  const run = runAt(13);
  begin(run);
  harness.refuse({ type: 'beginRun', run: runAt(14), after: run.startedAt }, 'in-use');
  harness.do(snapshot(run, 'first'));
  harness.refuse(snapshot(run, 'second'), 'exists');
  expect(snapshotOf(harness.reload())).toEqual(snapshotOf(harness.registry));
  finish(run);
  harness.refuse({ type: 'beginRun', run, after: NOON }, 'in-use');
  harness.refuse({ type: 'finishRun', run, finishedAt: NOON, outcome }, 'conflict');
  harness.refuse(snapshot(run, 'late'), 'conflict');
});

it('prunes a snapshot only if it has expired when the command is applied', () => {
  const { harness, begin, finish, snapshot } = setUp();
  begin(runAt(13));
  const old = harness.do(snapshot(runAt(13), 'old'));
  finish(runAt(13));
  begin(runAt(14));
  harness.do(snapshot(runAt(14), 'newer'));
  finish(runAt(14));
  const run = runAt(15);
  const prune = (target: number) => harness.do({ type: 'pruneSnapshot', id: id(target), run })?.name ?? null;
  begin(run);
  expect(prune(old.id)).toBeNull();
  const fresh = harness.do(snapshot(run, 'fresh'));
  expect([1, 2, fresh.id, 99].map(prune)).toEqual([null, null, null, null]);
  harness.do({ type: 'updateSchedule', scheduleId, cron: null, keep: 3 });
  expect(prune(old.id)).toBeNull();
  harness.do({ type: 'updateSchedule', scheduleId, cron: null, keep: 1 });
  expect(prune(old.id)).toBe('old');
  harness.do({ type: 'removeSchedule', scheduleId });
  harness.refuse({ type: 'pruneSnapshot', id: fresh.id, run }, 'not-found');
  expect(harness.reload().schedules.size).toBe(0);
});

it.each(['protected', 'renamed', 'doubtful', 'followed by a doubtful one'])('spares a snapshot that is %s', (state) => {
  const { harness, begin, finish, snapshot } = setUp();
  harness.do({ type: 'updateSchedule', scheduleId, cron: null, keep: 1 });
  begin(runAt(13));
  const old = harness.do(snapshot(runAt(13), 'old'));
  finish(runAt(13));
  begin(runAt(14));
  const fresh = harness.do(snapshot(runAt(14), 'fresh'));
  if (state === 'protected') harness.do({ type: 'protect', id: old.id, isProtected: true });
  else if (state === 'renamed') harness.do({ type: 'rename', id: old.id, name: 'mine' });
  else harness.do({ type: 'label', id: (state === 'doubtful' ? old : fresh).id, labels: doubtLabel('a lost page') });
  expect(harness.do({ type: 'pruneSnapshot', id: old.id, run: runAt(14) })).toBeNull();
});

it('refuses a taken name, a schedule without a label, and more than 256 schedules', () => {
  const { harness } = setUp();
  const creation = (number: number, fields = {}) => {
    const other = definition(`s${number}`, { scheduleId: String(number).padStart(16, '0'), ...fields });
    return { type: 'createSchedule', schedule: other } as const;
  };
  harness.refuse(creation(1, { name: 's' }), 'exists');
  harness.refuse(creation(1, { labels: {} }), 'invalid-argument');
  for (let number = 1; number < 256; number++) harness.do(creation(number));
  harness.refuse(creation(256), 'conflict', /limit/);
});

it('prunes nothing after a recovery until `keep` is set', () => {
  const { harness, begin, finish, snapshot } = setUp();
  const setKeep = () => harness.do({ type: 'updateSchedule', scheduleId, cron: null, keep: 1 });
  setKeep();
  begin(runAt(13));
  const old = harness.do(snapshot(runAt(13), 'old'));
  finish(runAt(13));
  begin(runAt(14));
  harness.do(snapshot(runAt(14), 'fresh'));
  harness.do({ type: 'recover', incarnation: 1 });
  harness.do({ type: 'endAdoption' });
  const prune = () => harness.do({ type: 'pruneSnapshot', id: old.id, run: runAt(14) });
  expect(prune()).toBeNull();
  setKeep();
  expect(prune()).toMatchObject({ name: 'old' });
});

it('refuses every option of level 5 below it', () => {
  const { harness, begin } = setUp();
  const other = definition('t', { scheduleId: '2'.repeat(16) });
  const { keep: _, ...withoutKeep } = other;
  const target = { location: '/b', id: '1', encrypted: true } as const;
  const newer = [withoutKeep, { ...other, timeZone: 'UTC' }, { ...other, paused: true }, { ...other, target }] as const;
  for (const schedule of newer) harness.refuse({ type: 'createSchedule', schedule }, 'conflict', /feature level 5/);
  const run = runAt(13);
  begin(run);
  const counts = { chunks: 0, damagedChunks: 0, damagedBackups: 0, damagedVolumes: [] };
  const verified = { ...outcome, verification: { targetId: '1', cursor: 0, at: NOON, ...counts } };
  harness.refuse({ type: 'finishRun', run, finishedAt: NOON, outcome: verified }, 'conflict', /feature level 5/);
});

it('keeps the settings valid through changes, and stores them', () => {
  const { harness } = setUp();
  harness.do({ type: 'raiseLevel', level: PAST_FEATURES.scheduleOptions });
  const change = (set: ScheduleSettings, ...clear: OptionalSetting[]) =>
    ({ type: 'changeSchedule', scheduleId, set, clear }) as const;
  harness.refuse(change({}, 'keep'), 'invalid-argument', /retention/);
  harness.refuse(change({ parallel: 2 }), 'invalid-argument', /snapshot schedule/);
  harness.refuse(change({ all: true, labels: { a: 'b' } }), 'invalid-argument', /no labels/);
  const before = harness.registry.schedules.get(scheduleId);
  const settings = { all: true, keepDaily: 2, target: { location: '/b', id: '1' }, verifyDays: 0 } as const;
  harness.do(change(settings, 'keep'));
  expect(harness.reload().schedules.get(scheduleId)).toEqual({ ...before, ...settings, keep: undefined, labels: {} });
  harness.refuse(change({}, 'all'), 'invalid-argument', /label/);
  expect(harness.do(change({ labels: schedule.labels, keep: 1, target: null }, 'keepDaily'))).toEqual(before);
});

it("checks the leader's choice of snapshots to prune, and removes all or none", () => {
  const { harness, begin, finish, snapshot } = setUp();
  harness.do({ type: 'raiseLevel', level: PAST_FEATURES.scheduleOptions });
  const retention = { keepDaily: 2, timeZone: 'Mars/Tharsis' };
  harness.do({ type: 'changeSchedule', scheduleId, set: retention, clear: ['keep'] });
  begin(runAt(13));
  const old = harness.do(snapshot(runAt(13), 'old'));
  finish(runAt(13));
  const run = runAt(14);
  begin(run);
  const fresh = harness.do(snapshot(run, 'fresh'));
  const prune = (fields = {}) => harness.do({ type: 'pruneSnapshots', ids: [old.id], run, retention, ...fields });
  expect(harness.do({ type: 'pruneSnapshot', id: old.id, run })).toBeNull();
  expect(prune({ retention: { keepDaily: 2 } })).toEqual([]);
  expect(prune({ ids: [old.id, fresh.id] })).toEqual([]);
  harness.do({ type: 'pauseSchedule', scheduleId });
  expect(prune()).toEqual([]);
  harness.do({ type: 'resumeSchedule', scheduleId, resumedAt: NOON });
  expect(prune({ ids: [old.id, old.id] })).toMatchObject([{ name: 'old' }]);
});
