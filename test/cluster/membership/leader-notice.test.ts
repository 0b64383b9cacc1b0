/** How a leader treats the record that it finds in the store, after a recovery to incarnation 1. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn, silentLog } from '../../../src/base/index.ts';
import type { DataChannel } from '../../../src/cluster/data-child.ts';
import { LeaderNotice } from '../../../src/cluster/membership/leader-notice.ts';
import type { LeaderRecord } from '../../../src/cluster/status-records/leader-record.ts';
import { LATEST_LEVEL } from '../../../src/registry/index.ts';
import { RegistryHarness } from '../../registry/harness.ts';

type Stored = LeaderRecord | ArchipelagoError | null;

const recordOfB = (incarnation: number) => ({ incarnation, name: 'b', peerId: 'peerb', controlAddresses: [] });

function leaderA(stored: Stored) {
  const harness = new RegistryHarness();
  harness.startNode('a');
  harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  harness.do({ type: 'recover', incarnation: 1 });
  const clock = new ManualClock();
  const notice = new LeaderNotice({ self: 'a', hasJoined: true, registry: harness.registry, clock, log: silentLog });
  const store = { stored };
  const request = async (method: string, record: LeaderRecord) => {
    if (method === 'writeLeader') store.stored = record;
    if (store.stored instanceof ArchipelagoError) throw store.stored;
    return store.stored;
  };
  notice.use({ request } as unknown as DataChannel);
  const check = async () => {
    clock.advance(5000);
    notice.step(true);
    await nextTurn();
    return store.stored;
  };
  return { notice, store, check };
}

it.each<[string, Stored]>([
  ['a missing record', null],
  ['a damaged record', new ArchipelagoError('corrupt', 'damaged')],
  ['the record of the previous leader', recordOfB(1)],
  ['a record from before the recovery', recordOfB(0)],
])('replaces %s', async (_, stored) => {
  expect(await leaderA(stored).check()).toMatchObject({ name: 'a', incarnation: 1 });
});

it.each<[string, Stored]>([
  ['a newer format', new ArchipelagoError('unsupported-version', 'newer')],
  ['the record of a later incarnation', recordOfB(2)],
])('keeps %s', async (_, stored) => {
  expect(await leaderA(stored).check()).toBe(stored);
});

it('does not take a failed read for a missing record, and retries it', async () => {
  const failure = new ArchipelagoError('io-error', 'the disk has failed');
  const { notice, store, check } = leaderA(failure);
  await expect(notice.read()).rejects.toBe(failure);
  expect(await check()).toBe(failure);
  store.stored = null;
  expect(await check()).toMatchObject({ name: 'a' });
});

it('does not lead a node to a member that the recovery has excluded', async () => {
  expect(await leaderA(recordOfB(0)).notice.read()).toBeNull();
  expect(await leaderA(recordOfB(1)).notice.read()).toMatchObject({ name: 'b' });
});
