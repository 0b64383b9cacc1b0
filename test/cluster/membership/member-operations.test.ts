/** `cluster remove` skips the check for clients only if the node is known to be unreachable. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { MemberOperations } from '../../../src/cluster/membership/member-operations.ts';
import { RegistryHarness } from '../../registry/harness.ts';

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
