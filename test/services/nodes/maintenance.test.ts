/** Drained nodes and maintenance, on simulated nodes with the production services. */
import { describe, expect, test } from 'vitest';
import { recoverNode } from '../../../chaos/sim/model/cluster/recovery.ts';
import { IO_WRITE, VolumeIo } from '../../../src/volume/index.ts';
import { DISK, newSlowCluster } from '../slow-cluster.ts';

class Write extends VolumeIo {
  readonly ended = Promise.withResolvers<unknown>();

  override done(error: unknown): void {
    this.ended.resolve(error);
  }
}

async function setUp() {
  const slow = await newSlowCluster();
  const { api, cluster, registry, time } = slow;
  return {
    ...slow,
    drain: (node: string, maintenance = false) => api('drainNode', { body: { node, maintenance } }),
    resume: (node: string) => api('resumeNode', { body: { node } }),
    restart: (node: string) => time.until(cluster.restart(node)),
    modeOf: (node: string) => cluster.nodes.get(node)!.services.drainMark.mode,
    owner: () => registry.byId(DISK)?.owner?.node,
    async writeAt(node: string) {
      const io = Object.assign(new Write(), { kind: IO_WRITE, length: 512, data: Buffer.alloc(512) });
      (await slow.attach(node)).submit(io);
      expect(await time.until(io.ended.promise)).toBeNull();
    },
  };
}

describe('a drained node', () => {
  test('is the last choice of later drains', async () => {
    const { attach, drain, owner } = await setUp();
    await attach('n3');
    await drain('n1');
    await drain('n3');
    expect(owner()).toBe('n2');
    await drain('n2');
    expect(owner()).toBe('n1');
  });

  test('opens and takes over a volume only if no other node can', async () => {
    const { writeAt, drain, owner, lose, time } = await setUp();
    await drain('n1');
    for (const expected of ['n3', 'n2', 'n1']) {
      await writeAt('n1');
      await time.pass(2000);
      expect(owner()).toBe(expected);
      lose(expected);
    }
  });

  test('attracts the volume of a writer only after it was resumed', async () => {
    const { writeAt, drain, resume, moveTo, owner, time } = await setUp();
    await moveTo('n3');
    // The owner has scheduled the move when the drain begins.
    await writeAt('n1');
    await drain('n1');
    await time.pass(2000);
    expect(owner()).toBe('n3');
    expect([await resume('n1'), await resume('n1')]).toMatchObject([{ wasDrained: true }, { wasDrained: false }]);
    await writeAt('n1');
    await time.pass(2000);
    expect(owner()).toBe('n1');
  });

  test('stops its drain when it is resumed', async () => {
    const { cluster, attach, start, resume, owner, modeOf, time } = await setUp();
    await attach('n1');
    const gate = Promise.withResolvers<void>();
    cluster.network = ({ deliver }) => gate.promise.then(deliver);
    const draining = start('drainNode', { body: { node: 'n1' } }).catch((error) => error);
    await time.pass(100);
    await resume('n1');
    gate.resolve();
    expect([await time.until(draining), owner(), modeOf('n1')]).toMatchObject([{ code: 'conflict' }, 'n1', undefined]);
  });
});

test('a drained node accepts an explicit migration, and stays drained after a drain that fails', async () => {
  const { drain, moveTo, owner, writeAt, lose, modeOf } = await setUp();
  await drain('n1');
  await moveTo('n1');
  await writeAt('n1');
  for (const node of ['n2', 'n3']) lose(node);
  await expect(drain('n1')).rejects.toMatchObject({ code: 'unavailable' });
  expect([owner(), modeOf('n1')]).toEqual(['n1', 'until-restart']);
});

test('a drained node serves its client if the other node does not respond', async () => {
  const { cluster, drain, writeAt, owner } = await setUp();
  await drain('n1');
  cluster.network = ({ method, deliver }) => (method === 'own' ? new Promise(() => undefined) : deliver());
  await writeAt('n1');
  expect(owner()).toBe('n1');
});

test('a plain drain outlasts a lost lease, but not a restart', async () => {
  const { drain, stall, restart, modeOf, registry } = await setUp();
  await drain('n1');
  await stall('n1');
  expect([modeOf('n1'), registry.node('n1')?.drained]).toEqual(['until-restart', 'until-restart']);
  await restart('n1');
  expect([modeOf('n1'), registry.node('n1')?.drained]).toEqual([undefined, undefined]);
});

test('maintenance outlasts restarts and plain drains, and begins and ends while the node is down', async () => {
  const { cluster, drain, resume, restart, lose, attach, owner, modeOf } = await setUp();
  cluster.kill('n1');
  expect(await drain('n1', true)).toEqual({ node: 'n1', moved: 0 });
  await restart('n1');
  await attach('n1');
  await drain('n1').then(({ moved }) => expect(moved).toBe(0));
  expect([modeOf('n1'), owner()]).toEqual(['maintenance', 'n3']);
  lose('n1');
  await resume('n1');
  await restart('n1');
  expect(modeOf('n1')).toBeUndefined();
  await expect(drain('n9', true)).rejects.toMatchObject({ code: 'not-found' });
});

test.each([
  ['call drain', 'drainNode', undefined],
  ['propose beginMaintenance', 'drainNode', undefined],
  ['propose resumeNode', 'resumeNode', 'maintenance'],
] as const)('a late copy of `%s` has no effect', async (message, operation, expected) => {
  const { hold, start, drain, resume, modeOf, time } = await setUp();
  const holding = hold(message);
  const request = start(operation, { body: { node: 'n1', ...(operation === 'drainNode' && { maintenance: true }) } });
  const held = await holding;
  held.deliver();
  await time.until(request);
  await (operation === 'drainNode' ? resume('n1') : drain('n1', true));
  await held.duplicate();
  await time.pass(100);
  expect(modeOf('n1')).toBe(expected);
});

test('a resumed node owns the object index again, and `gc run --now` waits for it as a new owner', async () => {
  const { cluster, drain, resume, registry, time } = await setUp();
  const [n1, n3] = [cluster.nodes.get('n1')!, cluster.nodes.get('n3')!];
  await time.until(n1.gateway.ask('stamp', {}));
  await drain('n1');
  await time.until(n3.gateway.ask('openGeneration', {}));
  await resume('n1');
  await drain('n3');
  await expect(time.until(n1.admin.request('collect', { query: { now: true } }))).resolves.toHaveProperty('cycle');
  expect(registry.table()?.owner?.node).toBe('n1');
});

test('a node in maintenance and with a zone can be recovered, and then serves alone', async () => {
  const { cluster, commit, drain, restart, modeOf, writeAt, owner } = await setUp();
  commit({ type: 'placeNode', name: 'n1', zone: 'east', voter: true });
  await drain('n1', true);
  for (const node of cluster.names) cluster.kill(node);
  await recoverNode(cluster, 'n1', cluster.log.last);
  await restart('n1');
  await writeAt('n1');
  expect([modeOf('n1'), owner()]).toEqual(['maintenance', 'n1']);
});
