/** Histories of an owner, A, that is isolated from the majority but still reaches the store. Commands run on C. */
import { ArchipelagoError } from '../../../../src/base/index.ts';
import type { ClusterAccess } from '../../../../src/cluster/cluster-access.ts';
import { removeSealed } from '../../../../src/cluster/sealing.ts';
import { stopAllOwners } from '../../../../src/recovery/new-incarnation.ts';
import { disconnectClients } from '../../../../src/services/volumes/clients.ts';
import { lockHandlers } from '../../../../src/services/volumes/locks.ts';
import { removeRecord } from '../../../../src/services/volumes/removing.ts';
import { renameVolume } from '../../../../src/services/volumes/renaming.ts';
import { revertVolume } from '../../../../src/services/volumes/reverting.ts';
import { Violation } from '../../../checkers/checker.ts';
import { localAdmin } from '../../local-admin.ts';
import { wrap } from '../bugs/bug.ts';
import { doesNotSeal, leftUnsealed, SEAL_BUGS } from '../bugs/seals.ts';
import { BLOCK_BYTES } from '../cluster.ts';
import type { HistoryScript } from '../history-script.ts';
import type { History } from './history.ts';

type AdminCommand = (access: ClusterAccess, script: HistoryScript) => Promise<unknown>;

const locks = (access: ClusterAccess) => localAdmin(lockHandlers(access));
const open = (access: ClusterAccess) => locks(access).request('openVolume', { name: 'v', body: { shared: false } });
const breakLock = (access: ClusterAccess) =>
  locks(access).request('unlockVolume', { name: 'v', body: { force: true } });
const forceOpen = (access: ClusterAccess) =>
  locks(access).request('openVolume', { name: 'v', body: { shared: false, force: true } });
const closeAtA = (access: ClusterAccess) => locks(access).request('closeVolume', { name: 'v', query: { node: 'a' } });
const disconnect: AdminCommand = (access, { volume }) => disconnectClients(access, volume, null);

function holderA({ volume, cluster }: HistoryScript) {
  return { id: volume.id, node: 'a', livenessEpoch: cluster.node('a').livenessEpoch };
}

function lockAtA(script: HistoryScript): void {
  script.cluster.apply({ type: 'lock', ...holderA(script) });
}

function openAtA(script: HistoryScript): void {
  script.cluster.apply({ type: 'openFirmly', ...holderA(script), shared: false, sticky: true, force: false });
}

/** A has expired, and serves its guest until `command` has run. No other node has a client that would take over. */
function stoppedBy(
  rule: string,
  bug: History['bug'],
  command: AdminCommand,
  prepare: (script: HistoryScript) => unknown = () => undefined,
): History {
  return {
    rule,
    bug,
    async run(script) {
      await script.leave('b');
      await prepare(script);
      await script.isolate('a');
      script.expire('a');
      await script.write('a', 1);
      await script.settle(command(script.access(), script));
      await script.expectStopped('a');
    },
  };
}

/** Runs a command whose node dies right after the commit. A is isolated just before the commit, at the latest. */
async function interrupt(script: HistoryScript, command: AdminCommand): Promise<void> {
  const access = script.access();
  const died = Promise.withResolvers<void>();
  wrap(access, 'propose', (propose) => async (entry) => {
    await script.isolate('a');
    await propose(entry as never);
    died.resolve();
    return new Promise<never>(() => undefined);
  });
  await script.settle(Promise.race([died.promise, command(access, script)]));
}

/** A responds to the command, but never applies its entry. B is the leader. */
function completedByLeader(
  name: string,
  what: string,
  command: AdminCommand,
  prepare: (script: HistoryScript) => void = () => undefined,
): History {
  return {
    rule: `the leader completes an interrupted ${what}`,
    bug: leftUnsealed(name, what),
    async run(script) {
      await script.leave('b');
      await script.lead('b');
      prepare(script);
      await interrupt(script, command);
      await script.write('a', 1);
      script.expire('a');
      await script.pass(20);
      await script.expectStopped('a');
      // The final reads must find the write that A acknowledged after the commit.
      await script.attach('c');
    },
  };
}

export const SEAL_HISTORIES: readonly History[] = [
  {
    rule: 'an owner without a lease serves while its log is unsealed',
    bug: SEAL_BUGS.stallsWithoutLease,
    async run(script) {
      await script.isolate('a');
      await script.write('a', 1);
      await script.flush('a');
      // This write is forwarded, and must not start a handover.
      await script.pass(2000);
      script.node('a').heldProposals = [];
      await script.write('b', 2);
      await script.rest();
      await script.read('a');
      for (const commit of script.node('a').heldProposals ?? []) commit();
    },
  },
  {
    rule: 'an owner without a lease stops when a takeover has sealed its log',
    bug: SEAL_BUGS.ignoresSeal,
    async run(script) {
      await script.isolate('a');
      await script.write('a', 1);
      script.expire('a');
      await script.read('b');
      await script.write('b', 2, { block: 1 });
      void script.submitRead('a', { block: 1 });
      await script.rest();
    },
  },
  {
    rule: 'a seal check covers only I/O that completed before it started',
    bug: SEAL_BUGS.checksSealEarly,
    async run(script) {
      await script.isolate('a');
      const deliver = script.delaySealChecks('a');
      void script.submitRead('a');
      await script.rest();
      script.expire('a');
      await script.write('b', 1);
      void script.submitRead('a');
      await script.rest();
      deliver();
      await script.rest();
    },
  },
  {
    rule: 'a takeover that outlasts the lease gives no right to serve by the seal',
    bug: SEAL_BUGS.trustsLateTakeover,
    async run(script) {
      await script.leave('b');
      await script.write('a', 1);
      await script.flush('a');
      const { store, volumes } = script.node('a');
      const stalled = Promise.withResolvers<void>();
      wrap(store, 'takeOver', (takeOver) => async (log, epoch, clean) => {
        await stalled.promise;
        return takeOver(log, epoch, clean);
      });
      // A has a client, so it acquires the volume again.
      await script.settle(volumes.release(script.volume.id));
      await script.rest();
      await script.isolate('a');
      script.expire('a');
      await script.settle(open(script.access()));
      stalled.resolve();
      await script.expectStopped('a');
    },
  },
  stoppedBy('an open seals the log', doesNotSeal('open', 'an open'), open),
  stoppedBy('a forced open seals the log', doesNotSeal('forced-open', 'a forced open'), forceOpen, openAtA),
  stoppedBy('a forced unlock seals the log', doesNotSeal('unlock', 'a forced unlock'), breakLock, lockAtA),
  {
    rule: 'the lock of an unresponsive owner is broken only after the seal',
    bug: SEAL_BUGS.sealsAfterCommit,
    async run(script) {
      await script.leave('b');
      lockAtA(script);
      await script.isolate('a');
      await interrupt(script, breakLock);
      script.expire('a');
      await script.expectStopped('a');
    },
  },
  stoppedBy('a remote close seals the log', doesNotSeal('close', 'a remote close'), closeAtA, openAtA),
  stoppedBy('a disconnect seals the log', doesNotSeal('disconnect', 'a disconnect'), disconnect),
  stoppedBy(
    'a revert seals the log',
    doesNotSeal('revert', 'a revert'),
    (access) => {
      // The seal is for an expired owner that passes the in-use check, and accepts a client right after it.
      wrap(access.registry, 'clientNodesOf', () => () => []);
      return revertVolume(access, 'v', 's');
    },
    (script) => script.settle(script.snapshot('a', 's')),
  ),
  stoppedBy('a rename seals the log', doesNotSeal('rename', 'a rename'), (access) => renameVolume(access, 'v', 'w')),
  stoppedBy('a shrink seals the log', SEAL_BUGS.shrinkDoesNotSeal, (_, script) =>
    script.node('c').volumes.resize(script.volume.id, { sizeBytes: BLOCK_BYTES, shrink: true, force: true }),
  ),
  stoppedBy('a removal seals the log', doesNotSeal('remove', 'a removal'), (access, { volume }) =>
    removeRecord(access, volume),
  ),
  stoppedBy('the removal of a node seals its logs', doesNotSeal('node-removal', 'the removal of a node'), (access) =>
    // The script revives every node at its end, so the registry keeps A.
    removeSealed(access, 'a', async () => undefined),
  ),
  stoppedBy('a recovery seals all logs', doesNotSeal('recovery', 'a recovery'), (_, script) =>
    stopAllOwners(script.node('c').store, 1),
  ),
  completedByLeader('open', 'exclusive open', open),
  completedByLeader('forced-open', 'forced open', forceOpen, openAtA),
  completedByLeader('unlock', 'forced unlock', breakLock, lockAtA),
  completedByLeader('close', 'remote close', closeAtA, openAtA),
  completedByLeader('disconnect', 'disconnect', disconnect),
  stoppedBy(
    'a new leader completes an interrupted node removal',
    leftUnsealed('node-removal', 'node removal'),
    async (access, script) => {
      const { name, peerId, controlAddresses } = access.registry.node('a')!;
      await access.propose({ type: 'removeNode', name, peerId, controlAddresses, force: true });
      await script.lead('b');
    },
  ),
  stoppedBy(
    'a repeated forced unlock seals the log before it reports that there is no lock',
    doesNotSeal('repeated-unlock', 'a repeated forced unlock'),
    (access, script) => script.refused(breakLock(access)),
    (script) => {
      lockAtA(script);
      return interrupt(script, breakLock);
    },
  ),
  {
    rule: 'a volume that could not be opened admits no I/O during its removal',
    bug: SEAL_BUGS.opensDuringRemoval,
    async run(script) {
      for (const name of ['a', 'b']) await script.leave(name);
      const node = script.node('a');
      await script.settle(node.volumes.release(script.volume.id));
      let isFull = true;
      wrap(node.store, 'takeOver', (takeOver) => async (log, epoch, clean) => {
        if (isFull) throw new ArchipelagoError('no-space', 'the store is full');
        return takeOver(log, epoch, clean);
      });
      const [proposed, delay] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      wrap(node.registry, 'propose', (propose) => (command) => {
        if (command.type !== 'remove') return propose(command);
        proposed.resolve();
        return delay.promise.then(() => propose(command));
      });
      script.attempt('a', node.volumes.removeVolume(script.volume.id));
      await script.settle(proposed.promise);
      isFull = false;
      const attaching = node.volumes.attach('v');
      script.attempt('a', attaching);
      await script.pass(2000);
      await script.rest();
      delay.resolve();
      const [{ status }] = await script.settle(Promise.allSettled([attaching]));
      if (status === 'fulfilled') throw new Violation('one-owner', 'node a admitted a client after the in-use check');
    },
  },
];
