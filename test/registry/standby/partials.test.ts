/** The checkpoints of a first copy, which must never count as replicas. */
import { expect, it } from 'vitest';
import { findBases } from '../../../src/services/backups/bases.ts';
import { NOON } from '../harness.ts';
import { following, version } from './following.ts';
import { DEFINITION, publicationOf, replicaOf, STANDBY_ID as standbyId } from './support.ts';

function copying() {
  const standby = following();
  const command = (offsetBytes: number) => {
    const fields = { id: standby.stage('big', offsetBytes), replica: replicaOf('big', offsetBytes) };
    return { type: 'checkpointReplica', standbyId, ...fields, copied: { offsetBytes, dataBytes: 1 } } as const;
  };
  standby.harness.do(command(1));
  const last = command(2);
  standby.harness.do(last);
  return { ...standby, command, id: last.id, big: () => standby.states().slice(2) };
}

it('keeps the last checkpoint through a restart, until the replica is published', () => {
  const { harness, stage, publish, big } = copying();
  harness.startNode('a', { version });
  expect(big()).toEqual(['big 1 retired false', 'big 2 partial true']);
  harness.do(publish([stage('big', 3)], []));
  expect(big().slice(1)).toEqual(['big 2 retired false', 'big 3 current true']);
});

it('gives no checkpoint to a drill or a promotion, and accepts none after that', () => {
  const { harness, command, id, big } = copying();
  const late = command(3);
  harness.refuse({ type: 'cloneReplicas', ids: [id], suffix: '-drill', labels: {}, createdAt: NOON }, 'stale-epoch');
  harness.do({ type: 'beginPromotion', standbyId, promotedAt: NOON });
  harness.refuse({ type: 'promoteReplica', standbyId, volume: publicationOf(id, 'big') }, 'stale-epoch');
  harness.refuse(late, 'conflict');
  expect(big().at(-1)).toBe('big 2 retired false');
});

it('never takes a checkpoint for the base of a backup', () => {
  const { harness, first, id } = copying();
  const bases = [first[0]!, id].map((snapshotId) => {
    const name = `clone-${snapshotId}`;
    const clone = harness.do({ type: 'clone', snapshotId, name, sizeBytes: null, createdAt: NOON });
    harness.acquire(clone.id, 'a');
    return findBases(harness.registry, harness.snapshot(clone.id, `${name}@1`), 'key').length;
  });
  expect(bases).toEqual([1, 0]);
});

it.each([
  [false, 'partial'],
  [true, 'retired'],
])('treats a checkpoint like the replicas when the standby stops: removal %s', (removesReplicas, state) => {
  const { harness, big } = copying();
  harness.do({ type: 'stopStandby', standbyId, removesReplicas });
  expect(big().at(-1)).toBe(`big 2 ${state} false`);
});

it.each([
  ['mirror', 'partial'],
  ['other', 'retired'],
])('keeps a checkpoint only for a later standby of its schedule: %s', (schedule, state) => {
  const { harness, big } = copying();
  harness.do({ type: 'stopStandby', standbyId, removesReplicas: false });
  harness.do({ type: 'followStandby', standby: { ...DEFINITION, standbyId: 'next', schedule } });
  expect(big().at(-1)).toBe(`big 2 ${state} false`);
});
