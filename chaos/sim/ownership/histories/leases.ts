/** Histories of leases, and of in-flight I/O when an ownership ends. A is the initial owner. */
import { LEASE_BUGS, SCRIPTED_LEASE_BUGS } from '../bugs/leases.ts';
import type { History } from './history.ts';

export const LEASE_HISTORIES: readonly History[] = [
  {
    rule: 'the owner rechecks its lease after the store completes an I/O',
    bug: LEASE_BUGS.answersWithoutLease,
    fence: 'copy',
    async run(script) {
      await script.write('a', 1);
      await script.submitHeldOverwrite('a', 2);
      await script.takeover('a', 'b');
      // B fences the object by replacing it with a copy. The write lands in the original, and A gets the completion.
      await script.read('b');
      await script.land('a');
      await script.read('b');
    },
  },
  {
    rule: 'reads also require the lease',
    bug: LEASE_BUGS.readsWithoutLease,
    async run(script) {
      await script.takeover('a', 'b');
      await script.write('b', 2);
      void script.submitRead('a');
      await script.rest();
    },
  },
  {
    rule: 'a completion is valid only in the epoch of its submission',
    bug: LEASE_BUGS.answersUnderAnotherEpoch,
    fence: 'copy',
    async run(script) {
      await script.write('a', 1);
      await script.submitHeldOverwrite('a', 2);
      await script.takeover('a', 'b');
      // B fences the object by replacing it with a copy.
      await script.read('b');
      script.resume('a');
      script.revive('a');
      // A reopens the volume, which must wait for its in-flight I/O.
      await script.settle(script.handOver('b', 'a'));
      await script.land('a');
      await script.read('b');
    },
  },
  {
    rule: 'a lease covers only volumes acquired in its liveness epoch',
    bug: SCRIPTED_LEASE_BUGS.leaseOutlivesExpiry,
    async run(script) {
      await script.takeover('a', 'b');
      await script.write('b', 1);
      // The leader renews A's lease again, but A has not applied its own expiry.
      script.revive('a');
      void script.submitRead('a');
      await script.rest();
    },
  },
  {
    rule: 'the target keeps the handover state until it has applied that handover',
    bug: LEASE_BUGS.forgetsHandOver,
    async run(script) {
      await script.write('a', 1);
      await script.takeover('a', 'b');
      script.revive('a');
      const a = script.node('a');
      const behind = a.behind ?? [];
      // A applies only its own expiry while it receives the state for a later handover.
      const late: (() => void)[] = [];
      a.heldProposals = late;
      behind.shift()?.();
      await script.rest();
      const moved = script.handOver('b', 'a');
      await script.rest();
      script.resume('a');
      for (const commit of late) commit();
      a.heldProposals = null;
      await script.settle(moved);
      await script.write('a', 2);
    },
  },
  {
    rule: 'registry commands are conditional on the epoch',
    bug: SCRIPTED_LEASE_BUGS.unconditionalCommands,
    async run(script) {
      await script.write('a', 1);
      const late: (() => void)[] = [];
      script.node('a').heldProposals = late;
      // Must be rejected. With the bug, it succeeds.
      script.attempt('a', script.handOver('a', 'c'));
      await script.rest();
      await script.takeover('a', 'b');
      await script.write('b', 2);
      for (const commit of late) commit();
      await script.write('b', 3);
    },
  },
  {
    rule: 'an owner that has proposed a handover stays stopped until it applies the result',
    bug: LEASE_BUGS.resumesAfterTimeout,
    async run(script) {
      await script.write('a', 1);
      const late: (() => void)[] = [];
      const a = script.node('a');
      a.heldProposals = late;
      // With the bug, this times out.
      script.attempt('a', script.handOver('a', 'b'));
      await script.rest();
      await script.pass(2000);
      // The entry commits, but A does not apply it yet.
      a.behind = [];
      for (const commit of late) commit();
      a.heldProposals = null;
      await script.rest();
      void script.submit('a', 2, { block: 7 });
      await script.rest();
      await script.read('b', { block: 7 });
    },
  },
  {
    rule: 'a lease granted after a revocation does not cover the revoked volume',
    bug: LEASE_BUGS.revokedGoesOn,
    fence: 'copy',
    async run(script) {
      await script.write('a', 1);
      const { cluster, volume } = script;
      const a = script.node('a');
      const { id, epoch } = volume;
      cluster.apply({ type: 'lock', id, node: 'a', livenessEpoch: a.livenessEpoch });
      Object.assign(a.lease, { deadlineMs: a.clock.nowMs() + 500 });
      // A starts to release the volume, and its store stalls.
      script.hold('a', 1);
      cluster.apply({ type: 'revoke', id, holder: 'a' });
      await script.rest();
      await script.pass(1000);
      // The leader keeps renewing A's lease. A applies the grant, which ends the leader's wait, late.
      a.lease.extend(Number.POSITIVE_INFINITY);
      a.behind = [];
      cluster.apply({ type: 'grant', id, epoch, term: 1 });
      await script.own('b');
      await script.write('b', 2);
      void script.submitRead('a');
      await script.rest();
      script.resume('a');
    },
  },
  {
    rule: 'a pending revocation survives when another lock is broken',
    bug: SCRIPTED_LEASE_BUGS.forgetsRevocation,
    async run(script) {
      await script.write('a', 1);
      const { cluster, volume } = script;
      const { id, epoch } = volume;
      const [a, b] = [script.node('a'), script.node('b')];
      cluster.apply({ type: 'lock', id, node: 'a', livenessEpoch: a.livenessEpoch });
      Object.assign(a.lease, { deadlineMs: a.clock.nowMs() + 500 });
      // A cannot release the volume, because its store stalls.
      script.hold('a');
      cluster.apply({ type: 'revoke', id, holder: 'a' });
      await script.rest();
      cluster.apply({ type: 'lock', id, node: 'b', livenessEpoch: b.livenessEpoch });
      cluster.apply({ type: 'revoke', id, holder: 'b' });
      await script.pass(1000);
      a.lease.extend(Number.POSITIVE_INFINITY);
      // If a revocation is pending, the leader has now waited for all earlier leases to expire.
      if (script.volume.revoked) cluster.apply({ type: 'grant', id, epoch, term: 1 });
      await script.read('b');
    },
  },
  {
    rule: 'handover state is valid for one handover only',
    bug: LEASE_BUGS.reusesHandOver,
    async run(script) {
      await script.write('a', 1);
      const { name, livenessEpoch } = script.node('b');
      const former = { name, livenessEpoch: (livenessEpoch + 1) as typeof livenessEpoch };
      await script.settle(script.refused(script.node('a').volumes.handOver(script.volume.id, former)));
      await script.submitHeld('a', 2);
      await script.takeover('a', 'b');
      await script.write('b', 3);
      await script.read('b');
      await script.land('a');
      await script.read('b');
    },
  },
];
