/** The setting for many writers, and the upgrade that gives it to shared volumes. */
import { describe, expect, it, vi } from 'vitest';
import { type Command, levelOf } from '../../../src/registry/commands.ts';
import { finishUpgrade, planUpgrade } from '../../../src/services/nodes/upgrade.ts';
import { MIB, NOON } from '../../registry/harness.ts';
import { DISK, newSlowCluster, type SlowCluster } from '../slow-cluster.ts';

const set = ({ api }: SlowCluster, writers: 'one' | 'many', name = 'disk') =>
  api('setVolumeWriters', { name, body: { writers } });
const create = ({ api }: SlowCluster, writers: 'one' | 'many', name = 'shared') =>
  api('createVolume', { query: { ifMissing: true }, body: { name, size: MIB, writers } });

it('the setting survives a revert and the trash, and neither a snapshot nor a clone has it', async () => {
  const slow = await newSlowCluster();
  const { api, registry } = slow;
  expect(await api('volumeWriters', { name: 'disk' })).toMatchObject({ writers: 'one', enforced: true });
  expect(await set(slow, 'many')).toMatchObject({ writers: 'many', manyWriters: true, enforced: false, warnings: [] });
  const snapshot = await api('snapshotVolume', { name: 'disk', body: { name: 'later' } });
  const clone = await api('cloneSnapshot', { name: 'later', body: { name: 'clone' } });
  expect([snapshot.manyWriters, clone.manyWriters]).toEqual([undefined, undefined]);
  await expect(set(slow, 'many', 'later')).rejects.toMatchObject({ code: 'read-only' });
  await expect(api('volumeWriters', { name: 'later' })).rejects.toMatchObject({ code: 'read-only' });

  for (const snapshot of ['base', 'later']) await api('revertVolume', { name: 'disk', body: { snapshot } });
  await api('removeVolume', { name: 'disk' });
  await api('restoreFromTrash', { name: `id:${DISK}` });
  expect(registry.byId(DISK)).toMatchObject({ manyWriters: true, resets: 2 });
  expect(await set(slow, 'one')).not.toHaveProperty('manyWriters');
});

it('a new volume can have it, and an existing one must match', async () => {
  const slow = await newSlowCluster();
  const created = await create(slow, 'many');
  expect(await create(slow, 'many')).toMatchObject({ id: created.id, manyWriters: true });
  await expect(create(slow, 'one')).rejects.toThrow('it allows many writers');
});

it('a shared open is reported as an exemption', async () => {
  const { api } = await newSlowCluster();
  await api('openVolume', { name: 'disk', body: { shared: true, node: 'n1' } });
  const warnings = [expect.stringContaining('shared open')];
  expect(await api('volumeWriters', { name: 'disk' })).toMatchObject({ writers: 'one', enforced: false, warnings });
});

it('`volume info` takes details from one node, and addresses from a node of version 0.7.0', async () => {
  const { api, cluster } = await newSlowCluster();
  const details = { address: 'n1/1', standing: 'refused', pid: 7, isDevice: false, readOnly: false };
  for (const [name, clients] of Object.entries({ n1: [details], n2: [], n3: ['n3/1'] })) {
    const node = cluster.nodes.get(name) as unknown as { serve(method: string, parameters: unknown): unknown };
    const serve = node.serve.bind(node);
    node.serve = async (method, parameters) => (method === 'clients' ? clients : serve(method, parameters));
  }
  const { attached } = await api('volumeInfo', { name: 'disk' });
  expect(attached.map(({ host: _, ...client }) => client)).toEqual([
    { node: 'n1', ...details },
    { node: 'n3', address: 'n3/1' },
  ]);
});

describe('at level 7', () => {
  it('the error names the remedy, and a revert counts nothing', async () => {
    const slow = await newSlowCluster(7);
    const refusal = { code: 'conflict', hint: expect.stringContaining('--many-writers') };
    await expect(set(slow, 'many')).rejects.toMatchObject(refusal);
    await expect(create(slow, 'many')).rejects.toMatchObject(refusal);
    await expect(set(slow, 'one')).rejects.toThrow('needs feature level 8');
    expect(await slow.api('volumeWriters', { name: 'disk' })).toMatchObject({ enforced: false });
    await slow.api('revertVolume', { name: 'disk', body: { snapshot: 'base' } });
    expect(slow.registry.byId(DISK)).not.toHaveProperty('resets');
  });

  it('a command with the setting needs level 8', () => {
    const geometry = { sizeBytes: MIB, blockSizeBytes: MIB };
    const plain: Command = { type: 'create', name: 'v', ...geometry, labels: {}, importer: null, createdAt: NOON };
    expect([levelOf(plain), levelOf({ ...plain, manyWriters: true })]).toEqual([1, 8]);
  });

  /** `writing` has the number of clients at n1 and at n3 that have written to `disk`. Null is no response. */
  async function upgrading(writing: readonly [number, number | null]) {
    const slow = await newSlowCluster(7);
    const { registry, commit, livenessOf } = slow;
    await create(slow, 'one', 'idle');
    commit({ type: 'noteClients', ...livenessOf('n3'), attached: [DISK], detached: [] });
    const outcomeOf = (writingClients: number | null) =>
      writingClients === null ? { error: {} } : { value: [{ id: DISK, clients: 2, writingClients }] };
    const access = {
      registry,
      members: () => ['n1', 'n3'],
      atNodes: async () => writing.map(outcomeOf),
      find: async (name: string) => registry.byName(name),
    } as never;
    const raise = vi.fn(async (manyWriters: readonly (typeof DISK)[] = []) => {
      commit({ type: 'raiseLevel', level: 8, manyWriters });
      return { level: registry.level };
    });
    const finish = (...names: string[]) =>
      finishUpgrade(access, { finishUpgrade: raise }, { manyWriters: names }, false);
    return { ...slow, raise, finish, plan: () => planUpgrade(access, false) };
  }

  it('an upgrade exempts the shared and the named volumes before any listener has the level', async () => {
    const { registry, plan, finish } = await upgrading([1, 1]);
    expect(await plan()).toEqual({
      manyWriters: [{ id: String(DISK), name: 'disk' }],
      uncountedNodes: [],
      oldDevices: [],
    });
    const changes: string[] = [];
    registry.onChange((change) =>
      changes.push(change.kind === 'volume' ? `${change.volume.manyWriters}` : change.kind),
    );
    const { manyWriters } = await finish('idle', 'disk');
    expect(manyWriters.map(({ name }) => name)).toEqual(['disk', 'idle']);
    expect(changes).toEqual(['true', 'true', 'level']);
    expect(await plan()).toEqual({ manyWriters: [], uncountedNodes: [], oldDevices: [] });
  });

  it('an upgrade leaves a volume with one writer alone, and refuses a snapshot', async () => {
    const { finish } = await upgrading([1, 0]);
    await expect(finish('base')).rejects.toMatchObject({ code: 'read-only' });
    expect(await finish()).toEqual({ level: 8, manyWriters: [], warnings: [] });
  });

  it('an upgrade is refused while a live node with clients is unresponsive, and warns of a dead one', async () => {
    const { finish, raise, lose } = await upgrading([1, null]);
    await expect(finish()).rejects.toMatchObject({ code: 'unavailable' });
    expect(raise).not.toHaveBeenCalled();
    lose('n3');
    expect(await finish()).toMatchObject({ level: 8, warnings: [expect.stringContaining('n3 is down')] });
  });
});
