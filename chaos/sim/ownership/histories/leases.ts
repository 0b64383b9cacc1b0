/** Histories of leases, and of in-flight I/O when an ownership ends. A is the initial owner. */
import { LEASE_BUGS, TOLD_LEASE_BUGS } from '../bugs/leases.ts';
import type { History } from './history.ts';

export const LEASE_HISTORIES: readonly History[] = [
  {
    rule: 'the owner rechecks its lease after the store completes an I/O',
    bug: LEASE_BUGS.answersWithoutLease,
    async tell(story) {
      story.hold('a');
      void story.submit('a', 1);
      await story.rest();
      await story.takeover('a', 'b');
      // The write lands, with no record in the journal that B has read. A then gets the completion.
      await story.land('a');
      await story.read('b');
    },
  },
  {
    rule: 'reads also require the lease',
    bug: LEASE_BUGS.readsWithoutLease,
    async tell(story) {
      await story.takeover('a', 'b');
      await story.write('b', 2);
      void story.look('a');
      await story.rest();
    },
  },
  {
    rule: 'a completion is valid only in the epoch of its submission',
    bug: LEASE_BUGS.answersUnderAnotherEpoch,
    fence: 'copy',
    async tell(story) {
      await story.write('a', 1);
      await story.submitHeld('a', 2);
      await story.takeover('a', 'b');
      // B fences the object by replacing it with a copy.
      await story.read('b');
      story.resume('a');
      story.revive('a');
      // A reopens the volume, which must wait for its in-flight I/O.
      await story.settle(story.handOver('b', 'a'));
      await story.land('a');
      await story.read('b');
    },
  },
  {
    rule: 'a lease covers only volumes acquired in its liveness epoch',
    bug: TOLD_LEASE_BUGS.leaseOutlivesExpiry,
    async tell(story) {
      await story.takeover('a', 'b');
      await story.write('b', 1);
      // The leader renews A's lease again, but A has not applied its own expiry.
      story.revive('a');
      void story.look('a');
      await story.rest();
    },
  },
  {
    rule: 'the target keeps the handover state until it has applied that handover',
    bug: LEASE_BUGS.forgetsHandOver,
    async tell(story) {
      await story.write('a', 1);
      await story.takeover('a', 'b');
      story.revive('a');
      const a = story.node('a');
      const behind = a.behind ?? [];
      // A applies only its own expiry while it receives the state for a later handover.
      const late: (() => void)[] = [];
      a.heldProposals = late;
      behind.shift()?.();
      await story.rest();
      const moved = story.handOver('b', 'a');
      await story.rest();
      story.resume('a');
      for (const commit of late) commit();
      a.heldProposals = null;
      await story.settle(moved);
      await story.write('a', 2);
    },
  },
  {
    rule: 'registry commands are conditional on the epoch',
    bug: TOLD_LEASE_BUGS.unconditionalCommands,
    async tell(story) {
      await story.write('a', 1);
      const late: (() => void)[] = [];
      story.node('a').heldProposals = late;
      // Must be rejected. With the bug, it succeeds.
      story.attempt('a', story.handOver('a', 'c'));
      await story.rest();
      await story.takeover('a', 'b');
      await story.write('b', 2);
      for (const commit of late) commit();
      await story.write('b', 3);
    },
  },
  {
    rule: 'an owner that has proposed a handover stays stopped until it applies the result',
    bug: LEASE_BUGS.resumesAfterTimeout,
    async tell(story) {
      await story.write('a', 1);
      const late: (() => void)[] = [];
      const a = story.node('a');
      a.heldProposals = late;
      // With the bug, this times out.
      story.attempt('a', story.handOver('a', 'b'));
      await story.rest();
      await story.pass(2000);
      // The entry commits, but A does not apply it yet.
      a.behind = [];
      for (const commit of late) commit();
      a.heldProposals = null;
      await story.rest();
      void story.submit('a', 2, { block: 7 });
      await story.rest();
      await story.read('b', { block: 7 });
    },
  },
  {
    rule: 'a lease granted after a revocation does not cover the revoked volume',
    bug: LEASE_BUGS.revokedGoesOn,
    fence: 'copy',
    async tell(story) {
      await story.write('a', 1);
      const { cluster, volume } = story;
      const a = story.node('a');
      const { id, epoch } = volume;
      cluster.apply({ type: 'lock', id, node: 'a', livenessEpoch: a.livenessEpoch });
      Object.assign(a.lease, { deadlineMs: a.clock.nowMs() + 500 });
      // A starts to release the volume, and its store stalls.
      story.hold('a', 1);
      cluster.apply({ type: 'revoke', id, holder: 'a' });
      await story.rest();
      await story.pass(1000);
      // The leader keeps renewing A's lease. A applies the grant, which ends the leader's wait, late.
      a.lease.extend(Number.POSITIVE_INFINITY);
      a.behind = [];
      cluster.apply({ type: 'grant', id, epoch, term: 1 });
      await story.own('b');
      await story.write('b', 2);
      void story.look('a');
      await story.rest();
      story.resume('a');
    },
  },
  {
    rule: 'a pending revocation survives when another lock is broken',
    bug: TOLD_LEASE_BUGS.forgetsRevocation,
    async tell(story) {
      await story.write('a', 1);
      const { cluster, volume } = story;
      const { id, epoch } = volume;
      const [a, b] = [story.node('a'), story.node('b')];
      cluster.apply({ type: 'lock', id, node: 'a', livenessEpoch: a.livenessEpoch });
      Object.assign(a.lease, { deadlineMs: a.clock.nowMs() + 500 });
      // A cannot release the volume.
      a.store.faults.noSpace = 1;
      cluster.apply({ type: 'revoke', id, holder: 'a' });
      await story.rest();
      a.store.faults.noSpace = 0;
      cluster.apply({ type: 'lock', id, node: 'b', livenessEpoch: b.livenessEpoch });
      cluster.apply({ type: 'revoke', id, holder: 'b' });
      await story.pass(1000);
      a.lease.extend(Number.POSITIVE_INFINITY);
      // If a revocation is pending, the leader has now waited for all earlier leases to expire.
      if (story.volume.revoked) cluster.apply({ type: 'grant', id, epoch, term: 1 });
      await story.read('b');
    },
  },
  {
    rule: 'handover state is valid for one handover only',
    bug: LEASE_BUGS.reusesHandOver,
    async tell(story) {
      await story.write('a', 1);
      const { name, livenessEpoch } = story.node('b');
      const former = { name, livenessEpoch: (livenessEpoch + 1) as typeof livenessEpoch };
      await story.settle(story.refused(story.node('a').volumes.handOver(story.volume.id, former)));
      await story.submitHeld('a', 2);
      await story.takeover('a', 'b');
      await story.write('b', 3);
      await story.read('b');
      await story.land('a');
      await story.read('b');
    },
  },
];
