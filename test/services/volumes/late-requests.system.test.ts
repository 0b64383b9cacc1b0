/** Requests that are delivered late or twice have no effect. */
import { describe, expect, test } from 'vitest';
import { localAdmin } from '../../../chaos/sim/local-admin.ts';
import type { AdminRequest } from '../../../src/api/client/client.ts';
import { NODE_METHODS } from '../../../src/cluster/protocol.ts';
import { MIB } from '../../registry/harness.ts';
import { DISK, newSlowCluster, type SlowCluster } from '../slow-cluster.ts';

type Request = (api: AdminRequest) => Promise<unknown>;
const disk =
  (operation: string, input = {}): Request =>
  (api) =>
    api(operation as 'volumeInfo', { name: 'disk', ...input });

const shrink = disk('resizeVolume', { body: { size: MIB, shrink: true } });
const grow = disk('resizeVolume', { body: { size: 8 * MIB } });
const remove = disk('removeVolume');
const restore = disk('restoreFromTrash');
const revert = disk('revertVolume', { body: { snapshot: 'base' } });
const snapshot = disk('snapshotVolume', { body: { name: 'monday' } });
const disconnect = disk('disconnectClients');
const migrate = (to: string) => disk('migrateVolume', { body: { to } });

interface Case {
  readonly before?: Request;
  readonly request: Request;
  readonly undo: Request;
}

/** The methods that change a volume. Their receiver is n1. */
const BOUND: Record<string, Case> = {
  snapshot: { before: migrate('n1'), request: snapshot, undo: disk('removeVolume', { name: 'monday' }) },
  resize: { before: migrate('n1'), request: shrink, undo: grow },
  remove: { before: migrate('n1'), request: remove, undo: restore },
  handOver: { before: migrate('n1'), request: migrate('n3'), undo: migrate('n1') },
  release: { before: migrate('n1'), request: disconnect, undo: migrate('n1') },
  own: { request: migrate('n1'), undo: disconnect },
};

/** The methods that open a volume, or write to its log, and leave its content as it is. */
const MAINTENANCE = {
  root: {},
  roots: {},
  check: {},
  groupStep: { group: 'ended', step: 'fence' },
  checkpointForGc: { timeoutMs: 1000 },
  mergeBlocks: { blocks: [0] },
  sealLogs: { seals: [{ log: DISK, below: 2 }] },
};

test('every method of a node is classified', () => {
  // test/cluster/node-handlers.test.ts delivers these late.
  const changeMembers = 'drain removeNode';
  // These carry a term, a liveness epoch or a unique id, and apply to nothing else.
  const addressed = 'heartbeat report cancelJob task drainTask changeShared pollBackupWorker stopBackupWorker';
  // These bring forward work that is safe at any time.
  const triggers = 'collectNow releaseGenerations saveBackup checkBackupTarget repairIndex syncMounts';
  const queries = `audit checkIndex clients collection diff drainState eventHistory findVoters indexProgress job jobResult
    jobs load measure reaches relay reportedClients reportedStatuses settle stats status storedBlocks volumeLoad
    health objectLoad loadHistory backupKey skippedScans usedKeySlots checkClassPool`;
  const others = [changeMembers, addressed, triggers, queries].flatMap((names) => names.split(/\s+/));
  expect(Object.keys(NODE_METHODS).sort()).toEqual([...Object.keys({ ...BOUND, ...MAINTENANCE }), ...others].sort());
});

async function expectNoEffect({ time, registry }: SlowCluster, deliver: () => Promise<unknown>) {
  await time.pass(1000);
  const volumes = () => [...registry.records()].filter(({ kind }) => kind !== 'table');
  const before = volumes();
  await deliver();
  await deliver();
  await time.pass(10_000);
  expect(volumes()).toEqual(before);
}

async function startHeld(message: string, { before, request }: Omit<Case, 'undo'>) {
  const cluster = await newSlowCluster();
  await before?.(cluster.api);
  const client = new AbortController();
  const holding = cluster.hold(message);
  const result = request(localAdmin(cluster.handlers, client.signal).request).catch((error) => error);
  return { cluster, client, held: await holding, outcome: () => cluster.time.until(result) };
}

test.each(Object.entries(BOUND))('`%s` has no effect after a failover', async (method, each) => {
  const { cluster, held } = await startHeld(`call ${method}`, each);
  await cluster.stall('n1');
  await each.request(cluster.api);
  await each.undo(cluster.api);
  await expectNoEffect(cluster, held.duplicate);
  await disconnect(cluster.api);
  await expectNoEffect(cluster, held.duplicate);
});

test.each(Object.entries(BOUND))('`%s` takes effect once', async (method, each) => {
  const { cluster, held, outcome } = await startHeld(`call ${method}`, each);
  held.deliver();
  expect(await outcome()).not.toBeInstanceOf(Error);
  await each.undo(cluster.api);
  await expectNoEffect(cluster, held.duplicate);
});

test('a request for a volume without an owner ends with the lease of its receiver', async () => {
  const { cluster, held } = await startHeld('call resize', { request: shrink });
  await cluster.stall('n2');
  await expectNoEffect(cluster, held.duplicate);
});

test.each(['resize', 'remove'])(
  'a `%s` that was overtaken in a stall is not repeated for its client',
  async (method) => {
    const { cluster, held, outcome } = await startHeld(`call ${method}`, BOUND[method]!);
    await cluster.stall('n1');
    await BOUND[method]!.request(cluster.api);
    await BOUND[method]!.undo(cluster.api);
    held.deliver();
    expect(await outcome()).toMatchObject({ code: 'conflict' });
    expect(cluster.registry.byName('disk')?.sizeBytes).toBe(8 * MIB);
  },
);

test.each([false, true])('a refused request is repeated only for a client that waits (%s)', async (waits) => {
  const { cluster, client, held, outcome } = await startHeld('call resize', BOUND.resize!);
  await cluster.moveTo('n3');
  if (!waits) client.abort();
  held.deliver();
  expect(await outcome()).toMatchObject(waits ? { size: MIB } : { code: 'cancelled' });
  expect(cluster.registry.byId(DISK)?.sizeBytes).toBe(waits ? MIB : 8 * MIB);
});

test('a group snapshot is not published after its client has left', async () => {
  const request: Request = (api) => api('snapshotGroup', { body: { volumes: ['disk'], suffix: 'late' } });
  const { cluster, client, held, outcome } = await startHeld('call groupStep', { request });
  client.abort();
  held.deliver();
  expect(await outcome()).toMatchObject({ code: 'cancelled' });
  expect(cluster.registry.byName('disk@late')).toBeNull();
});

test('a shrink does not pass to the volume that has taken the name', async () => {
  const { cluster, held, outcome } = await startHeld('call resize', BOUND.resize!);
  await cluster.moveTo('n3');
  await cluster.api('renameVolume', { name: 'disk', body: { name: 'old' } });
  await cluster.api('createVolume', { body: { name: 'disk', size: 8 * MIB } });
  held.deliver();
  expect(await outcome()).toMatchObject({ code: 'conflict' });
});

test.each(Object.entries(MAINTENANCE))(
  'a late `%s` leaves a volume to its owner and client',
  async (method, fields) => {
    const slow = await newSlowCluster();
    await slow.attach('n3');
    for (const node of slow.cluster.nodes.values()) {
      const call = () => node.request(method as never, { id: DISK, ...fields } as never).catch((error) => error);
      await expectNoEffect(slow, () => slow.time.until(call()));
    }
    await snapshot(slow.api);
    expect(slow.registry.byId(DISK)?.owner).toEqual({ node: 'n3', epoch: 2 });
  },
);

describe('at the commit', () => {
  const label = (value: string) => disk('labelVolume', { body: { key: value } });
  const limit = (iops: number) => disk('limitVolume', { body: { iops } });
  const writers = (writers: 'one' | 'many') => disk('setVolumeWriters', { body: { writers } });
  const rename = (name: string) => disk('renameVolume', { name: `id:${DISK}`, body: { name } });
  const grant = disk('grantAccess', { body: { client: 'backup' } });
  const revoke = disk('revokeAccess', { client: 'backup' });
  const open = disk('openVolume', { body: {} });
  const openAtN1 = disk('openVolume', { body: { sticky: true, node: 'n1' } });
  const breakHold = disk('unlockVolume', { body: { force: true } });
  const [close, lock, unlock] = [disk('closeVolume'), disk('lockVolume'), disk('unlockVolume', { body: {} })];
  const COMMANDS: Record<string, Case> = {
    trash: { request: remove, undo: restore },
    restoreFromTrash: { before: remove, request: restore, undo: remove },
    revert: { request: revert, undo: shrink },
    rename: { request: rename('other'), undo: rename('disk') },
    protect: { request: disk('unprotectVolume'), undo: disk('protectVolume') },
    disconnect: { request: disconnect, undo: migrate('n1') },
    label: { request: label('old'), undo: label('new') },
    limit: { request: limit(100), undo: limit(200) },
    setWriters: { request: writers('many'), undo: writers('one') },
    grantAccess: { request: grant, undo: revoke },
    revokeAccess: { before: grant, request: revoke, undo: grant },
    open: { request: open, undo: close },
    close: { before: open, request: close, undo: open },
    lock: { request: lock, undo: unlock },
    unlock: { before: lock, request: unlock, undo: lock },
    openFirmly: { request: openAtN1, undo: breakHold },
    revoke: { before: openAtN1, request: breakHold, undo: openAtN1 },
  };

  test.each(Object.entries(COMMANDS))(
    'the registry refuses a `%s` that was repeated and undone',
    async (type, each) => {
      const { cluster, held } = await startHeld(`propose ${type}`, each);
      await each.request(cluster.api);
      await each.undo(cluster.api);
      await expectNoEffect(cluster, held.duplicate);
    },
  );

  test('the registry refuses the request of a sender that has lost its lease', async () => {
    const { cluster, held } = await startHeld('call resize', BOUND.resize!);
    await cluster.stall('n2');
    await expectNoEffect(cluster, held.duplicate);
  });

  test('a resize to the present size voids an earlier shrink', async () => {
    const { cluster, held } = await startHeld('call resize', BOUND.resize!);
    await grow(cluster.api);
    await expectNoEffect(cluster, held.duplicate);
  });

  test('the removal of a snapshot does not void a resize of its volume', async () => {
    const { cluster, held } = await startHeld('call resize', BOUND.resize!);
    await cluster.api('removeVolume', { name: 'base' });
    expect(await held.duplicate()).toMatchObject({ sizeBytes: MIB });
  });

  test('fifty commands for one volume all succeed, with two attempts each at most', async () => {
    const { start, time, sent, registry } = await newSlowCluster();
    const keys = Array.from({ length: 50 }, (_, at) => `key${at}`);
    await time.until(Promise.all(keys.map((key) => start('labelVolume', { name: 'disk', body: { [key]: 'x' } }))));
    expect(Object.keys(registry.byId(DISK)!.labels)).toHaveLength(50);
    expect(sent.filter((name) => name === 'propose label').length).toBeLessThanOrEqual(100);
  });
});
