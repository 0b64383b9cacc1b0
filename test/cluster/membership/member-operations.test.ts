/** `cluster remove` skips the check for clients only if the node is known to be unreachable. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError, nextTurn } from '../../../src/base/index.ts';
import { MemberOperations } from '../../../src/cluster/membership/member-operations.ts';
import { ownedDisk, RegistryHarness } from '../../registry/harness.ts';

const timeOut = () => Promise.reject(new ArchipelagoError('timeout', 'no response'));

it.each([
  ['reaches the node', async () => true, true, 'is reachable from b'],
  ['does not reach the node', async () => false, true, 'removed'],
  ['does not respond, and the node has a lease', timeOut, true, 'may be reachable from b'],
  ['does not respond, and the lease has expired', timeOut, false, 'removed'],
])('the witness %s', async (_, call, hasLease, outcome) => {
  const harness = new RegistryHarness();
  const { registry } = harness;
  for (const name of ['a', 'b', 'c']) harness.startNode(name);
  if (!hasLease) harness.do({ type: 'expireNode', node: 'c', livenessEpoch: harness.lifeOf('c'), term: 1 });
  const raft = {
    propose: async (bytes: Uint8Array) => registry.apply(bytes, 0, 1).result,
    readBarrier: async () => undefined,
    status: () => ({ voters: [], learners: [] }),
  };
  const links = { call, member: () => registry.node('c'), reaches: async () => false, connectedHubs: () => ['b'] };
  const membership = { hasLeft: () => true, refreshLinks: () => undefined };
  const members = new MemberOperations({
    self: 'a',
    clock: new ManualClock(),
    registry,
    raft,
    links,
    membership,
  } as never);
  expect(await members.remove('c', { force: false }).then(() => 'removed', String)).toContain(outcome);
  expect(registry.node('c') === null).toBe(outcome === 'removed');
});

it('does not force the removal of an owner whose lease has not expired', async () => {
  const { registry } = ownedDisk();
  const clock = new ManualClock();
  const raft = {
    propose: async (bytes: Uint8Array) => registry.apply(bytes, 0, 1).result,
    readBarrier: async () => undefined,
    status: () => ({ voters: [], learners: [] }),
  };
  const links = {
    call: async () => [],
    member: () => registry.node('a'),
    reaches: async () => false,
    connectedHubs: () => [],
  };
  const membership = { hasLeft: () => true, refreshLinks: () => undefined };
  const members = new MemberOperations({ self: 'b', clock, registry, raft, links, membership } as never);
  const outcome = members.remove('a', { force: true }).then(() => 'removed', String);
  while (!(await Promise.race([outcome, nextTurn()]))) clock.advance(10_000);
  expect(await outcome).toContain('has not lost its lease');
  expect(registry.node('a')).not.toBeNull();
});
