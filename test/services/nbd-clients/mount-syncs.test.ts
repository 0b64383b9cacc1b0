/** The sync before a snapshot, from the coordinator to the agents of one node. */
import { expect, it } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import {
  ArchipelagoError,
  MOUNTED_LABEL,
  nextTurn,
  UNSYNCED_LABEL,
  USAGE_LABEL,
  type VolumeId,
} from '../../../src/base/index.ts';
import type { ClusterAccess } from '../../../src/cluster/cluster-access.ts';
import type { MountSyncRequest } from '../../../src/cluster/protocol.ts';
import type { WritingDevice } from '../../../src/gateway/nbd/connection.ts';
import type { VolumeRecord } from '../../../src/registry/index.ts';
import { MountSyncs } from '../../../src/services/nbd-clients/mount-syncs.ts';
import { syncMounts } from '../../../src/services/volumes/synced-snapshots.ts';

const STEP_MS = 100;
const hold = { mode: 'exclusive', holders: [{ node: 'n2' }] };

function setUp() {
  const clock = new ManualClock();
  const devices = new Map<number, WritingDevice>();
  const node = {
    alive: true,
    livenessEpoch: 1,
    level: 8,
    calls: 0,
    lostMs: null as number | null,
    error: null as Error | null,
  };
  const syncs = new MountSyncs({
    clock,
    isReady: () => true,
    devicesOf: (id) => [devices.get(id) ?? []].flat(),
    lostMountMs: () => node.lostMs,
  });
  const cluster = {
    node: 'n1',
    clock,
    get registry() {
      return { level: node.level, node: () => node, clientNodesOf: (id: number) => (devices.has(id) ? ['n2'] : []) };
    },
    async atNode(_node: string, _method: string, request: MountSyncRequest) {
      node.calls++;
      if (node.error !== null) throw node.error;
      return syncs.serve(request);
    },
  } as unknown as ClusterAccess;

  const connect = (id: number, token: string | null = `mount-${id}`) => {
    const device = { token, connectedMs: 60_000, requests: 0, hasLostWrites: false };
    devices.set(id, device);
    return device;
  };
  const register = (id: number) => {
    const agent = { requests: 0, ...syncs.register(`mount-${id}`, () => agent.requests++) };
    return agent;
  };
  const pass = async (ms: number, each?: () => void) => {
    for (let passed = 0; passed < ms; passed += STEP_MS) {
      await nextTurn();
      each?.();
      clock.advance(STEP_MS);
    }
    await nextTurn();
  };
  const start = (id: number, labels: object = { [MOUNTED_LABEL]: `${id} n2 1 none` }) => {
    const request = { result: 'pending' };
    const volume = { id: id as VolumeId, kind: 'volume', labels, hold } as unknown as VolumeRecord;
    void syncMounts(cluster, volume, undefined).then((mark) => (request.result = mark?.[UNSYNCED_LABEL] ?? 'synced'));
    return request;
  };
  const resultAfter = async (ms: number, ...request: Parameters<typeof start>) => {
    const started = start(...request);
    await pass(ms);
    return started.result;
  };
  return { node, devices, connect, register, pass, start, resultAfter };
}

it('calls no node for a volume without clients and mounts', async () => {
  const { node, resultAfter } = setUp();
  for (const labels of [{}, { [USAGE_LABEL]: 'block:ReadWriteOnce' }, { [MOUNTED_LABEL]: '9 n2 1 none' }])
    expect(await resultAfter(0, 1, labels)).toBe('synced');
  expect(node.calls).toBe(0);
});

it('does not count a sync that began before the request, and shares the next one', async () => {
  const { connect, register, pass, start } = setUp();
  connect(1);
  const agent = register(1);
  const first = start(1);
  await pass(2000);
  const later = [start(1), start(1)];
  await pass(STEP_MS);
  agent.done(true);
  await pass(1000);
  expect([first, ...later].map(({ result }) => result)).toEqual(['synced', 'pending', 'pending']);
  agent.done(true);
  await pass(STEP_MS);
  expect([later.map(({ result }) => result), agent.requests]).toEqual([['synced', 'synced'], 2]);
});

it('waits for a device that makes progress, up to its limit', async () => {
  const { connect, register, pass, start, resultAfter } = setUp();
  const device = connect(1);
  register(1);
  const request = start(1);
  await pass(29_000, () => device.requests++);
  expect(request.result).toBe('pending');
  await pass(1200, () => device.requests++);
  expect([request.result, await resultAfter(0, 1)]).toEqual(['timeout n2', 'timeout n2']);
});

it('gives up a stalled device, and the next ones sooner', async () => {
  const { connect, register, resultAfter } = setUp();
  const [agent] = [1, 2, 3].map((id) => connect(id) && register(id));
  expect(await resultAfter(9000, 1)).toBe('pending');
  expect(await resultAfter(1200, 1)).toBe('timeout n2');
  expect(await resultAfter(0, 1)).toBe('timeout n2');
  expect(await resultAfter(1200, 2)).toBe('timeout n2');
  expect(agent!.requests).toBe(1);
});

it.each(['sync', 'write'])('reports a failed %s', async (what) => {
  const { connect, register, pass, start } = setUp();
  connect(1).hasLostWrites = what === 'write';
  const agent = register(1);
  const request = start(1);
  await pass(STEP_MS);
  agent.done(what !== 'sync');
  await pass(STEP_MS);
  expect(request.result).toBe('failed n2');
});

it('reports a device that has lost its connection during the sync', async () => {
  const { node, devices, connect, register, pass, start } = setUp();
  connect(1);
  const agent = register(1);
  const request = start(1);
  await pass(STEP_MS);
  devices.clear();
  node.lostMs = 60_000;
  agent.done(true);
  await pass(STEP_MS);
  expect(request.result).toBe('disconnected n2');
});

it('waits for the device and the agent after a restart of the node', async () => {
  const { node, connect, register, pass, start } = setUp();
  node.error = new ArchipelagoError('unavailable', 'starting');
  const request = start(1);
  await pass(2000);
  Object.assign(node, { error: null, lostMs: 0 });
  await pass(1000);
  connect(1).connectedMs = 0;
  await pass(1000);
  const agent = register(1);
  await pass(2 * STEP_MS);
  expect([request.result, agent.requests]).toEqual(['pending', 1]);
  agent.done(true);
  await pass(STEP_MS);
  expect(request.result).toBe('synced');
});

it('reports a helper or a node of version 0.7.0, but only for a mount', async () => {
  const { node, connect, resultAfter } = setUp();
  connect(1, null);
  connect(2);
  expect(await resultAfter(0, 1, {})).toBe('synced');
  expect(await resultAfter(0, 1, { [USAGE_LABEL]: 'ext4:ReadWriteOnce' })).toBe('unsupported n2');
  expect(await resultAfter(0, 2, {})).toBe('unsupported n2');
  Object.assign(node, { level: 7, error: new ArchipelagoError('invalid-argument', "no node serves 'syncMounts'") });
  expect([await resultAfter(0, 1), await resultAfter(0, 1, {})]).toEqual(['unsupported n2', 'synced']);
});

it('reports an unresponsive node, and waits only once for one without a lease', async () => {
  const { node, resultAfter } = setUp();
  node.error = new ArchipelagoError('timeout', 'no response');
  expect(await resultAfter(5200, 1)).toBe('unreachable n2');
  node.alive = false;
  expect(await resultAfter(10_400, 1)).toBe('unreachable n2');
  expect(await resultAfter(0, 1)).toBe('unreachable n2');
});

it('waits for a node that has lost its lease in a restart', async () => {
  const { node, connect, register, pass, start } = setUp();
  node.alive = false;
  const request = start(1);
  await pass(8000);
  node.alive = true;
  connect(1);
  const agent = register(1);
  await pass(1000);
  agent.done(true);
  await pass(STEP_MS);
  expect(request.result).toBe('synced');
});
