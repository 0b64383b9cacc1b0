/** Calls to other nodes are retried if they had no effect, but not if their outcome is unknown. */
import { expect, it } from 'vitest';
import { type LocalAdmin, localAdmin } from '../../chaos/sim/local-admin.ts';
import { ArchipelagoError, type Clock } from '../../src/base/index.ts';
import { ClusterAccess } from '../../src/cluster/cluster-access.ts';
import { type AdminOptions, adminHandlers } from '../../src/node/control/handlers.ts';
import { propose, Registry } from '../../src/registry/index.ts';
import { clusterStatus } from '../../src/services/nodes/cluster-status.ts';

type Responder = () => unknown;

const unavailable: Responder = () => {
  throw new ArchipelagoError('unavailable', 'node n1 did not take the handover: cannot connect to n1');
};
const lost: Responder = () => {
  throw new ArchipelagoError('timeout', 'connection to n2 lost before its response');
};

/** A clock whose timers fire immediately and advance the time. */
class QuickClock implements Clock {
  private now = 0;
  nowMs = () => this.now;
  wallMs = () => this.now;
  setTimer(delayMs: number, callback: () => void) {
    const timer = setImmediate(() => {
      this.now += delayMs;
      callback();
    });
    return { cancel: () => clearImmediate(timer) };
  }
}

/**
 * Returns node n1 of a cluster in which n2 owns the volume `disk`. Each request to n2 gets the next of the given
 * responses; the last one repeats.
 */
async function atN1(
  responses: readonly Responder[],
  members: readonly string[] = ['n1', 'n2'],
): Promise<{ admin: LocalAdmin; calls: string[]; clock: Clock }> {
  const registry = new Registry();
  let index = 0;
  const apply = {
    propose: async (command: Uint8Array) => registry.apply(command, ++index as never, 1 as never).result,
  };
  const epochs: number[] = [];
  for (const name of ['n1', 'n2']) {
    const command = {
      type: 'startNode',
      name,
      peerId: `peer${name}`,
      controlAddresses: [],
      dataAddresses: [],
      version: '1',
    } as const;
    epochs.push((await propose<'startNode'>(apply, command)).livenessEpoch);
  }
  const create = {
    type: 'create',
    name: 'disk',
    sizeBytes: 1 << 20,
    blockSizeBytes: 1 << 20,
    labels: {},
    importer: null,
    createdAt: '2026-01-01T00:00:00.000Z',
  } as const;
  const { id, epoch } = await propose<'create'>(apply, create);
  await propose<'acquire'>(apply, { type: 'acquire', id, node: 'n2', livenessEpoch: epochs[1] as never, epoch });
  const calls: string[] = [];
  const clock = new QuickClock();
  const call = async (node: string, method: string) => {
    if (node === 'n1') return null;
    calls.push(`${method} at ${node}`);
    return (responses[Math.min(calls.length, responses.length) - 1] as Responder)();
  };
  const member = (name: string) => {
    if (!members.includes(name)) throw new ArchipelagoError('not-found', `there is no node '${name}'`);
    return { name, peerId: `peer of ${name}` };
  };
  const raft = {
    ...apply,
    readBarrier: async () => undefined,
    status: () => ({ leader: 'n1', term: 1, voters: ['n1', 'n2'] }),
  };
  const links = { call: call as never, memberNames: () => [...members], member, isConnected: () => true };
  const access = new ClusterAccess({ node: 'n1', clock, raft, registry, links, livenessEpoch: () => null });
  const health = { status: () => clusterStatus(access, options as never) };
  const options = { config: { store: { kind: 'file' } }, raft, links, health } as unknown as AdminOptions;
  const admin = localAdmin(adminHandlers(access, options));
  return { admin, calls, clock };
}

it('retries while the owner has no link to the target yet', async () => {
  const { admin, calls } = await atN1([unavailable, unavailable, () => ({ epoch: 7, pauseMs: 1 })]);
  expect(await admin.request('migrateVolume', { name: 'disk', body: { to: 'n1' } })).toMatchObject({
    from: 'n2',
    to: 'n1',
    epoch: '7',
  });
  expect(calls).toEqual(Array(3).fill('handOver at n2'));
});

it('fails with the last error after the timeout', async () => {
  const { admin, calls, clock } = await atN1([unavailable]);
  await expect(admin.request('migrateVolume', { name: 'disk', body: { to: 'n1' } })).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining('n1'),
  });
  expect(calls.length).toBeGreaterThan(10);
  expect(clock.nowMs()).toBeLessThan(20_000);
});

it('does not retry a call whose outcome is unknown', async () => {
  const { admin, calls } = await atN1([lost, () => ({ epoch: 7, pauseMs: 1 })]);
  await expect(admin.request('migrateVolume', { name: 'disk', body: { to: 'n1' } })).rejects.toMatchObject({
    code: 'timeout',
  });
  expect(calls).toEqual(['handOver at n2']);
});

it('reports the cluster status even if a node leaves meanwhile', async () => {
  const members = ['n1', 'n2'];
  const left: Responder = () => {
    members.pop();
    throw new ArchipelagoError('unavailable', 'node n2 cannot be reached');
  };
  const { admin } = await atN1([left], members);
  expect((await admin.request('clusterStatus')).nodes).toMatchObject([
    { name: 'n1' },
    { name: 'n2', peerId: 'peer of n2', up: false },
  ]);
});
