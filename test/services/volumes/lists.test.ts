/** Lists, counts and families of volumes, over the real registry. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { fakeClusterAccess, localAdmin } from '../../../chaos/sim/local-admin.ts';
import type { FamilyView } from '../../../src/api/admin.ts';
import type { Input } from '../../../src/api/handlers.ts';
import { DOUBT_LABEL, type VolumeId } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type AdminOptions, adminHandlers } from '../../../src/node/control/handlers.ts';
import { encodeCommand } from '../../../src/registry/codec.ts';
import { LATEST_LEVEL, type VolumeRecord } from '../../../src/registry/index.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import { creation, NOON, RegistryHarness } from '../../registry/harness.ts';
import { longOnly } from '../../support/long-only.ts';
import { newAccountCluster } from '../accounts/account-cluster.ts';

type Stats = { id: VolumeId; clients: number; blocks: number }[];

function newCluster(level: number = LATEST_LEVEL, stored: Stats | null = []) {
  const harness = new RegistryHarness();
  for (const name of ['a', 'b']) {
    const addresses = { peerId: `peer${name}`, controlAddresses: [], dataAddresses: [] };
    harness.do({ type: 'startNode', name, ...addresses, version: versionOf(LATEST_LEVEL) });
  }
  for (let next = 2; next <= level; next++) harness.do({ type: 'raiseLevel', level: next });
  const calls: string[] = [];
  const access = fakeClusterAccess({
    clock: systemClock,
    registry: harness.registry,
    propose: () => Promise.reject(new Error('a list proposes nothing')),
    members: () => ['n1'],
    methods: () => ({
      stats() {
        calls.push('stats');
        return [];
      },
      storedBlocks() {
        calls.push('storedBlocks');
        return stored ?? Promise.reject(new Error('no response'));
      },
    }),
  });
  const { request } = localAdmin(
    adminHandlers(access, { config: { objects: null, nbd: {} } } as unknown as AdminOptions),
  );
  const cloneOf = ({ id }: VolumeRecord, name: string) =>
    ({ type: 'clone', snapshotId: id, name, sizeBytes: null, createdAt: NOON }) as const;
  return {
    harness,
    calls,
    request,
    names: async (query: Input<'listVolumes'>['query']) =>
      (await request('listVolumes', { query })).map(({ name }) => name),
    family: (name: string, limit?: number) => request('volumeFamily', { name, query: { limit } }),
    snapshot({ id }: VolumeRecord, name: string) {
      if (harness.volume(id).owner === null) harness.acquire(id, 'a');
      return harness.snapshot(id, name);
    },
    clone: (snapshot: VolumeRecord, name: string) => harness.do(cloneOf(snapshot, name)),
    /** Bypasses the checks of the harness, which would take most of the time. */
    cloneMany(snapshot: VolumeRecord, count: number) {
      for (let place = 0; place < count; place++)
        harness.registry.apply(encodeCommand(cloneOf(snapshot, `vm${place}`)), 1, 1);
    },
    remove(...records: VolumeRecord[]) {
      for (const { id } of records) harness.do({ type: 'remove', id, epoch: harness.volume(id).epoch });
    },
  };
}

const outline = ({ members }: FamilyView) => members.map(({ depth, name }) => ' '.repeat(depth) + (name ?? '-'));

describe('a list', () => {
  test('matches all values of a repeated label or search, and any of a repeated owner', async () => {
    const { harness, names } = newCluster();
    const create = (name: string, env: string, team: string) =>
      harness.do({ ...creation(name), labels: { env, team } });
    harness.acquire(create('x', 'test', 'web').id, 'a');
    harness.acquire(create('y', 'prod', 'web').id, 'b');
    create('z', 'test', 'db');
    expect(await names({ label: ['env=test', 'team=web'] })).toEqual(['x']);
    expect(await names({ search: ['web', 'prod'] })).toEqual(['y']);
    expect(await names({ owner: ['a', 'b'] })).toEqual(['x', 'y']);
    for (const label of ['env', ['env=test', 'team']]) await expect(names({ label })).rejects.toThrow('KEY=VALUE');
    await expect(names({ kind: 'disk' as never })).rejects.toThrow('"snapshot"');
  });

  test('has the allocation from the store: 0 if it has no blocks, and null if it does not respond', async () => {
    const allocated = async (stored: Stats | null) => {
      const { harness, request } = newCluster(LATEST_LEVEL, stored);
      harness.create('v', { blockSizeBytes: 1 << 22 });
      return (await request('listVolumes'))[0]?.allocatedBytes;
    };
    expect(await allocated([{ id: 1 as VolumeId, clients: 0, blocks: 3 }])).toBe(3 << 22);
    expect(await allocated([])).toBe(0);
    expect(await allocated(null)).toBeNull();
  });

  test('and its count apply each filter', async () => {
    const { harness, request, names, snapshot } = newCluster();
    const web = harness.create('Web-1', { labels: { 'archipelago/account': 'demo', tier: 'Fast' } });
    const db = harness.create('db.*');
    harness.create('ΟΔΟΣΑ-e\u0301', { labels: { [DOUBT_LABEL]: 'unverified' } });
    harness.create('web-import', { importer: { node: 'a', livenessEpoch: harness.lifeOf('a') } });
    harness.do({ type: 'createTable', createdAt: NOON });
    snapshot(web, 'web@1');
    harness.do({ type: 'lock', id: db.id, node: 'b', livenessEpoch: harness.lifeOf('b') });
    const { epoch } = harness.volume(web.id);
    harness.do({ type: 'noteLoss', id: web.id, epoch, lostEpoch: epoch, noticedAt: NOON });
    const greek = 'ΟΔΟΣΑ-e\u0301';
    const cases: [Input<'countVolumes'>['query'], string[]][] = [
      [{}, ['Web-1', 'db.*', 'web@1', greek]],
      [{ search: 'wEB' }, ['Web-1', 'web@1']],
      [{ search: '.*' }, ['db.*']],
      [{ search: 'fast' }, ['Web-1']],
      [{ search: 'ΟΔΟΣ' }, [greek]],
      [{ search: 'é' }, [greek]],
      [{ search: `id:${db.id}` }, ['db.*']],
      [{ search: 'files' }, []],
      [{ kind: 'snapshot' }, ['web@1']],
      [{ search: 'web', kind: 'volume' }, ['Web-1']],
      [{ owner: 'a' }, ['Web-1']],
      [{ owner: 'gone' }, []],
      [{ account: 'demo' }, ['Web-1', 'web@1']],
      [{ label: 'tier=Fast' }, ['Web-1']],
      [{ origin: 'Web-1' }, ['web@1']],
      [{ state: 'owned' }, ['Web-1']],
      [{ state: 'unowned' }, ['db.*', greek]],
      [{ state: 'open' }, ['db.*']],
      [{ state: 'locked' }, ['db.*']],
      [{ state: 'doubtful' }, [greek]],
      [{ state: 'lost-writes' }, ['Web-1']],
    ];
    for (const [query, expected] of cases) {
      expect(await names(query), JSON.stringify(query)).toEqual(expected);
      expect(await request('countVolumes', { query })).toEqual({ total: expected.length });
    }
    expect(await names({ kind: 'volume', offset: 1, limit: 1 })).toEqual(['db.*']);
    expect(await names({ after: 'Web-1', offset: 1 })).toEqual(['web@1', greek]);
  });

  test('has only the requested fields, and gathers only the statistics that they need', async () => {
    const { harness, calls, request } = newCluster();
    harness.create('v');
    const list = (fields: string) => request('listVolumes', { query: { fields } });
    expect(await list('id,name,states')).toEqual([{ id: '1', name: 'v', states: ['unowned'] }]);
    expect(calls).toEqual([]);
    expect(await list('clients')).toEqual([{ clients: 0 }]);
    expect(calls.splice(0)).toEqual(['stats']);
    expect(await list('allocatedBytes')).toEqual([{ allocatedBytes: 0 }]);
    expect(calls).toEqual(['stats', 'storedBlocks']);
    for (const fields of ['', 'name,', '__proto__', 'constructor'])
      await expect(list(fields)).rejects.toMatchObject({ code: 'invalid-argument' });
  });

  test('stays in name order through any creations, renames, removals and reloads', () => {
    const name = fc.constantFrom(...'abcdefg');
    const step = fc.tuple(fc.constantFrom('create', 'rename', 'label', 'remove', 'read', 'reload'), name, name);
    const property = fc.property(fc.array(step, { minLength: 30, maxLength: 60 }), (steps) => {
      const harness = new RegistryHarness();
      const { registry } = harness;
      for (const [type, one, other] of [...steps, ['read', '', '']] as const) {
        const record = registry.byName(one);
        if (type === 'create') harness.apply(creation(one));
        if (type === 'reload') registry.load([...registry.entries()]);
        if (type === 'read')
          expect(registry.sortedRecords()).toEqual([...'abcdefg'].flatMap((each) => registry.byName(each) ?? []));
        if (record === null) continue;
        if (type === 'rename') harness.apply({ type, id: record.id, name: other });
        if (type === 'label') harness.apply({ type, id: record.id, labels: { other } });
        if (type === 'remove') harness.apply({ type, id: record.id, epoch: record.epoch });
      }
    });
    fc.assert(property, { seed: 1, numRuns: 40 });
  });
});

describe('a family', () => {
  test('is the same tree from each member, and spans removed ancestors', async () => {
    const { harness, snapshot, clone, remove, family } = newCluster();
    harness.create('unrelated');
    const base = harness.create('base');
    const golden = snapshot(base, 'golden');
    const [z, a] = [clone(golden, 'z'), clone(golden, 'a')];
    const nightly = snapshot(z, 'nightly');
    clone(nightly, 'test');
    const tree = ['base', ' golden', '  z', '   nightly', '    test', '  a'];
    for (const line of tree) expect(outline(await family(line.trim()))).toEqual(tree);
    expect(await family('base')).toMatchObject({ image: null, total: 6, clones: 3, roots: 1, omittedAncestors: 0 });
    remove(golden, z, nightly);
    expect(outline(await family('base'))).toEqual(['base', ' -', '  -', '   -', '    test', '  a']);
    remove(a);
    expect(await family('base')).toMatchObject({ total: 2, clones: 1 });
    await expect(family(`id:${golden.id}`)).rejects.toMatchObject({ code: 'not-found' });
  });

  test('ends at a removed parent if the records were stored without lineage', async () => {
    const { harness, snapshot, clone, remove, family } = newCluster(3);
    const golden = snapshot(harness.create('base'), 'golden');
    expect(clone(golden, 'a')).not.toHaveProperty('ancestorIds');
    clone(golden, 'b');
    harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
    remove(golden);
    expect(outline(await family('a'))).toEqual(['-', ' a', ' b']);
  });

  test('of a stored image has all its clones', async () => {
    const { admin, addUser, store, snapshot } = await newAccountCluster();
    const objects = ['debian', 'other'].map((name) => ({ method: 'PUT', path: `demo/images/${name}` }));
    const uploads = objects.map((object) => ({ ...object, body: 'x'.repeat(512) }));
    await store(await addUser('demo:anna'), { method: 'PUT', path: 'demo/images' }, ...uploads);
    const image = '/demo/images/debian';
    for (const [name, file] of [
      ['vm1', image],
      ['vm2', image],
      ['vm3', '/demo/images/other'],
    ] as const)
      await admin.request('cloneFile', { body: { name, file } });
    await snapshot('vm1', 'vm1@1');
    await admin.request('removeVolume', { name: 'vm1' });
    const family = await admin.request('volumeFamily', { name: 'vm1@1' });
    expect(family.image).toBe(image);
    expect(outline(family)).toEqual(['-', ' vm1@1', 'vm2']);
    expect(await admin.request('countVolumes', { query: { image } })).toEqual({ total: 2 });
  });

  longOnly(test)('with thousands of clones is bounded, and a scan of it sees one state', async () => {
    const { harness, snapshot, cloneMany, family, names } = newCluster();
    cloneMany(snapshot(harness.create('base'), 'golden'), 4500);
    const view = await family('vm7');
    expect(view).toMatchObject({ total: 4502, clones: 0 });
    expect(view.members).toHaveLength(53);
    expect(view.members[1]).toMatchObject({ name: 'golden', children: 4500 });
    expect(outline(view).slice(2, 4)).toEqual(['  vm7', '  vm4450']);
    expect((await family('vm7', 10)).members).toHaveLength(10);

    const before = await names({ fields: 'name' });
    const during = names({ fields: 'name' });
    let isScanning = true;
    void during.then(() => (isScanning = false));
    await new Promise(setImmediate);
    expect(isScanning).toBe(true);
    harness.do({ type: 'rename', id: harness.registry.byName('vm999')!.id, name: 'a' });
    expect(await during).toEqual(before);
  });

  test('that is a deep chain shows 16 generations on each side', async () => {
    const { harness, snapshot, clone, family } = newCluster();
    let volume = harness.create('v0');
    for (let place = 1; place <= 40; place++) volume = clone(snapshot(volume, `s${place}`), `v${place}`);
    expect(volume.ancestorIds).toHaveLength(7);
    const view = await family('v20');
    expect(view).toMatchObject({ total: 81, clones: 20, omittedAncestors: 24 });
    expect([view.members[0]?.name, view.members.at(-1)?.name, view.members.length]).toEqual(['v12', 'v28', 33]);
    expect(await family('v8')).toMatchObject({ omittedAncestors: 0 });
    expect(await family('s9')).toMatchObject({ omittedAncestors: 1 });
  });
});
