/** The replicas of a standby under late commands, two leaders and a promotion. */
import { expect, it } from 'vitest';
import { definition, NOON } from '../harness.ts';
import { following, version } from './following.ts';
import { DEFINITION, publicationOf, replicaOf, STANDBY_ID as standbyId } from './support.ts';

it('replaces a group as a whole, and not at all if its importer restarts first', () => {
  const { harness, stage, publish, first, states } = following();
  const lost = [stage('data', 2), stage('log', 2)];
  harness.startNode('a', { version });
  harness.refuse(publish(lost, first), 'not-found');
  expect(states()).toEqual(['data 1 current true', 'log 1 current true']);
  harness.do(publish([stage('data', 3), stage('log', 3)], first));
  expect(states()).toEqual([
    'data 1 retired false',
    'log 1 retired false',
    'data 3 current true',
    'log 3 current true',
  ]);
});

it('lets only one of two leaders change a group, also if each changes another member', () => {
  const { harness, stage, publish, first } = following();
  const [data, log] = [stage('data', 2), stage('log', 3)];
  harness.do(publish([log], first));
  harness.refuse(publish([data], first), 'stale-epoch');
  harness.refuse(publish([data], []), 'stale-epoch');
});

it('moves a replica only to a newer backup with the same data', () => {
  const { harness, first } = following();
  const record = (instant: number, content: string) =>
    ({ type: 'recordReplica', standbyId, id: first[0]!, replica: replicaOf('data', instant, content) }) as const;
  harness.do(record(5, 'data 1'));
  harness.refuse(record(4, 'data 1'), 'stale-epoch');
  harness.refuse(record(6, 'other'), 'stale-epoch');
});

it('freezes the replicas at the promotion, and creates each volume once', () => {
  const { harness, stage, publish, first, states } = following();
  const promote = { type: 'promoteReplica', standbyId, volume: publicationOf(first[0]!, 'data') } as const;
  harness.refuse(promote, 'conflict', /not begun/);
  const late = stage('log', 2);
  harness.do({ type: 'beginPromotion', standbyId, promotedAt: NOON });
  harness.refuse(publish([late], first), 'conflict', /promoted/);
  harness.do({ type: 'retireReplicas', standbyId, ids: first });
  harness.refuse({ ...promote, volume: publicationOf(first[0]!, 'disk') }, 'exists');
  expect(harness.do(promote)).toMatchObject({ name: 'data', kind: 'volume', originId: first[0], labels: { vm: 'db' } });
  harness.refuse({ ...promote, volume: publicationOf(first[0]!, 'again') }, 'stale-epoch');
  expect(states()).toEqual(['data 1 promoted true', 'log 1 current true']);
  harness.refuse({ type: 'followStandby', standby: { ...DEFINITION, standbyId: 'next' } }, 'conflict', /unfinished/);
});

it('clones all members for a drill or none', () => {
  const { harness, stage, publish, first } = following();
  const drill = { type: 'cloneReplicas', ids: first, suffix: '-drill', labels: {}, createdAt: NOON } as const;
  harness.create('log-drill');
  harness.refuse(drill, 'exists');
  expect(harness.registry.byIds(harness.do({ ...drill, suffix: '-2' })).map(({ name }) => name)).toEqual([
    'data-2',
    'log-2',
  ]);
  harness.do(publish([stage('log', 2)], first));
  harness.refuse({ ...drill, suffix: '-3' }, 'stale-epoch');
});

it('keeps the replicas of a stopped standby, and refuses its late commands', () => {
  const { harness, stage, publish, first, states } = following();
  const late = stage('log', 2);
  harness.do({ type: 'stopStandby', standbyId, removesReplicas: false });
  harness.do({ type: 'followStandby', standby: { ...DEFINITION, standbyId: 'next' } });
  harness.refuse(publish([late], first), 'not-found');
  harness.refuse({ type: 'stopStandby', standbyId, removesReplicas: true }, 'not-found');
  expect(states()).toEqual(['data 1 current false', 'log 1 current false']);
});

it('pauses a schedule for each promotion that was not accepted', () => {
  const { harness } = following();
  const { scheduleId } = harness.do({ type: 'createSchedule', schedule: definition('mirror') });
  const notice = (id: string) =>
    harness.do({ type: 'noticePromotion', scheduleId, promotion: { id, clusterId: 'second', noticedAt: NOON } }).paused;
  const resume = () => harness.do({ type: 'resumeSchedule', scheduleId, resumedAt: NOON });
  expect([notice('one'), resume().paused, notice('one')]).toEqual([true, undefined, true]);
  harness.do({ type: 'acceptPromotions', scheduleId, ids: ['one'] });
  expect([resume().paused, notice('one'), notice('two')]).toEqual([undefined, undefined, true]);
});

it('never pauses a later schedule of the same name for an accepted promotion', () => {
  const { harness } = following();
  const create = (scheduleId: string) =>
    harness.do({ type: 'createSchedule', schedule: { ...definition('mirror'), scheduleId } }).scheduleId;
  const notice = (scheduleId: string, id: string) =>
    harness.do({ type: 'noticePromotion', scheduleId, promotion: { id, clusterId: 'second', noticedAt: NOON } }).paused;
  const first = create('1'.repeat(16));
  for (const id of ['accepted', 'open']) notice(first, id);
  harness.do({ type: 'acceptPromotions', scheduleId: first, ids: ['accepted'] });
  harness.do({ type: 'removeSchedule', scheduleId: first });
  // This entry may commit late.
  harness.do({ type: 'rememberPromotions', promotions: [{ id: 'accepted', clusterId: 'second', isAccepted: false }] });
  const second = create('2'.repeat(16));
  expect([notice(second, 'accepted'), notice(second, 'open')]).toEqual([undefined, true]);
  expect([...harness.reload().promotions.values()]).toEqual([
    { id: 'accepted', clusterId: 'second', isAccepted: true },
  ]);
});
