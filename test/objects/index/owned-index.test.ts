/**
 * The index owner's part in garbage collection: it closes generations, purges tombstones, drops snapshots and writes
 * checkpoints.
 */
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { Generation } from '../../../src/base/index.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import type { DiskMap, UploadCommit } from '../../../src/objects/calls.ts';
import { LifecycleWalk } from '../../../src/objects/index/lifecycle/walk.ts';
import { readSnapshot } from '../../../src/volume/index.ts';
import { CONTAINER, CREATED_AT, MAINTENANCE_MS, OwnerCluster, type OwnerNode } from '../owner-cluster.ts';
import { settle, stateOf } from '../support.ts';

const MINUTE_MS = 60_000;
const TOMBSTONE_MS = 120 * MINUTE_MS;

let cluster: OwnerCluster;
let a: OwnerNode;
let b: OwnerNode;

beforeEach(async () => {
  cluster = new OwnerCluster();
  cluster.clock.advance(TOMBSTONE_MS);
  [a, b] = [cluster.start('a'), cluster.start('b')];
  await a.createContainer();
});

const isOpen = (generation: Generation) => cluster.record.uploads?.includes(generation);
const keep = (node: OwnerNode, generations: Generation[], released: Generation[] = []) =>
  node.owner.handle('keepGenerations', { generations, released });
const remove = ({ name }: UploadCommit) => a.owner.handle('remove', { ...CONTAINER, name, conditions: {} });
const objectCount = async (node: OwnerNode) =>
  (await node.owner.handle('look', { ...CONTAINER, name: null })).container?.objects;
const inSeconds = (seconds: number) => cluster.clock.wallMs() / 1000 + seconds;

async function copySnapshot(name: string): Promise<UploadCommit> {
  const request = await a.upload(name);
  await a.owner.handle('copySnapshot', { ...request, snapshotId: cluster.snapshot() });
  return request;
}

describe('upload generations', () => {
  it('stay open while a gateway reports them, and are closed a minute after the last report', async () => {
    const [kept, abandoned] = [await a.upload('kept'), await a.upload('abandoned')];
    await cluster.run(MINUTE_MS - MAINTENANCE_MS);
    expect(await keep(a, [kept.generation])).toBeNull();
    expect([kept.generation, abandoned.generation].map(isOpen)).toEqual([true, true]);
    await cluster.run(MAINTENANCE_MS);
    expect([kept.generation, abandoned.generation].map(isOpen)).toEqual([true, false]);
    expect(await a.owner.handle('commit', abandoned)).toEqual({ refused: 'closed' });
    expect(await a.owner.handle('commit', kept)).toMatchObject({ etag: kept.etag });
  });

  it('are closed in the registry only after their commits are durable', async () => {
    const request = await a.upload('x');
    const resume = a.calls.hold('sync');
    const committed = a.owner.handle('commit', request);
    await settle();
    await keep(a, [], [request.generation]);
    await cluster.run(MAINTENANCE_MS);
    expect(isOpen(request.generation)).toBe(true);
    resume();
    await committed;
    await settle();
    expect(isOpen(request.generation)).toBe(false);
  });

  it('survive a takeover for a minute, so that uploads in flight can commit', async () => {
    const [continued, abandoned] = [await a.upload('continued'), await a.upload('abandoned')];
    await cluster.run(MINUTE_MS / 2);
    cluster.expire(a);
    await b.owner.own();
    await cluster.run(MINUTE_MS - MAINTENANCE_MS);
    expect(await b.owner.handle('commit', continued)).toMatchObject({ etag: continued.etag });
    await cluster.run(MAINTENANCE_MS);
    expect(cluster.record.uploads).toEqual([]);
    expect(await b.owner.handle('commit', abandoned)).toEqual({ refused: 'closed' });
  });

  it('do not include the page generation of a previous owner, which the next owner closes', async () => {
    const [previous] = cluster.record.openGenerations;
    cluster.expire(a);
    await b.owner.own();
    const [, current] = cluster.record.openGenerations;
    for (const generation of [previous!, current!])
      expect(await b.owner.handle('commit', await b.upload('x', { generation, blocks: [] }))).toEqual({
        refused: 'closed',
      });
    await cluster.run(MAINTENANCE_MS);
    expect(cluster.record.openGenerations).toEqual([current]);
  });
});

describe('background maintenance', () => {
  it('removes all expired objects in one run, also more than one batch of them', async () => {
    const request = await a.upload('x', { deleteAt: inSeconds(5) });
    await Promise.all(
      Array.from({ length: 250 }, (_, at) => a.owner.handle('commit', { ...request, name: `${at}`, upload: `${at}` })),
    );
    await a.put('later', { deleteAt: inSeconds(15) });
    await cluster.run(MAINTENANCE_MS);
    expect(await objectCount(a)).toBe(1);
    await cluster.run(MAINTENANCE_MS);
    expect(await objectCount(a)).toBe(0);
  });

  it('continues after a failed run', async () => {
    const { generation } = await a.upload('x');
    await keep(a, [], [generation]);
    a.calls.fail('closeGenerations');
    await cluster.run(MAINTENANCE_MS);
    expect(isOpen(generation)).toBe(true);
    await cluster.run(MAINTENANCE_MS);
    expect(isOpen(generation)).toBe(false);
  });

  it('writes a checkpoint every ten minutes, if the index has changed', async () => {
    const checkpointsAfter = async (ms: number) => {
      await cluster.run(ms);
      return a.calls.count('writeHeader');
    };
    expect(await checkpointsAfter(10 * MINUTE_MS - MAINTENANCE_MS)).toBe(0);
    expect(await checkpointsAfter(MAINTENANCE_MS)).toBe(1);
    await a.put('x');
    expect(await checkpointsAfter(10 * MINUTE_MS - MAINTENANCE_MS)).toBe(1);
    expect(await checkpointsAfter(MAINTENANCE_MS)).toBe(2);
    expect(await checkpointsAfter(10 * MINUTE_MS)).toBe(2);
  });

  it('continues after a failed checkpoint, which loses nothing', async () => {
    const { upload } = await a.put('x');
    a.calls.fail('writePage');
    await cluster.run(10 * MINUTE_MS);
    expect([a.calls.count('writePage'), a.calls.count('writeHeader')]).toEqual([1, 0]);
    await a.put('y');
    await cluster.run(10 * MINUTE_MS);
    expect(await cluster.store.readHeader(cluster.record.id)).not.toBeNull();
    cluster.expire(a);
    expect([await b.stat('x'), await objectCount(b)]).toMatchObject([{ upload }, 2]);
  });

  it.each([
    ['a release', () => a.owner.release()],
    ['a loss of ownership', async () => cluster.expire(a)],
  ])('stops with %s', async (_, end) => {
    await end();
    await settle();
    const before = [...a.calls.started];
    await cluster.run(2 * MAINTENANCE_MS);
    expect(a.calls.started).toEqual(before);
  });

  it('is not continued by a run that outlives the ownership', async () => {
    await a.put('x', { deleteAt: inSeconds(5) });
    const resume = a.calls.hold('dropUnnamed response');
    await cluster.run(MAINTENANCE_MS);
    await a.owner.release();
    resume();
    const before = a.calls.started.filter((call) => call !== 'dropUnnamed response');
    await cluster.run(2 * MINUTE_MS);
    expect(a.calls.started.filter((call) => call !== 'dropUnnamed response')).toEqual(before);
  });

  it('has its changes synced before a release marks the index clean', async () => {
    await a.owner.release();
    await b.put('x', { deleteAt: inSeconds(5) });
    const resume = b.calls.hold('appendJournal');
    await cluster.run(MAINTENANCE_MS);
    const resumeSync = b.calls.hold('sync');
    const released = b.owner.release();
    await settle();
    resume();
    await settle();
    expect(cluster.record.clean).toBe(false);
    resumeSync();
    await released;
    expect(await objectCount(a)).toBe(0);
  });

  it('finishes a checkpoint before a release marks the index clean', async () => {
    const resumeCopy = a.calls.hold('keepSnapshot');
    await a.owner.handle('giveUpGraves', {});
    await cluster.run(10 * MINUTE_MS - MAINTENANCE_MS);
    await a.put('x', { deleteAt: inSeconds(5) });
    const copied = copySnapshot('copy');
    // The maintenance run is delayed until the release has passed its own checkpoint and waits for the copy.
    const resumeRun = a.calls.hold('sync');
    await cluster.run(MAINTENANCE_MS);
    const released = a.owner.release();
    await settle();
    const resumeCheckpoint = a.calls.hold('writeHeader');
    resumeRun();
    resumeCopy();
    await copied;
    expect(await stateOf(released)).toBe('pending');
    expect(cluster.record.clean).toBe(false);
    resumeCheckpoint();
    await released;
    expect(cluster.record.clean).toBe(true);
  });
});

describe('the snapshot of an object', () => {
  it('is kept for two hours after the object is deleted', async () => {
    const copy = await copySnapshot('copy');
    expect(cluster.keptSnapshots()).toMatchObject([
      { id: (await a.stat('copy'))?.snapshot?.id, createdAt: '2026-01-31T02:00:00.000Z' },
    ]);
    await remove(copy);
    await cluster.run(TOMBSTONE_MS - MAINTENANCE_MS);
    expect(cluster.keptSnapshots()).toHaveLength(1);
    await cluster.run(11 * MINUTE_MS);
    expect(cluster.keptSnapshots()).toEqual([]);
  });

  it('is dropped by the next owner if its copy was never committed', async () => {
    await copySnapshot('live');
    await remove(await copySnapshot('deleted'));
    const referenced = cluster.keptSnapshots();
    a.calls.fail('appendJournal', 'no-space');
    await expect(copySnapshot('failed')).rejects.toMatchObject({ code: 'no-space' });
    expect(cluster.keptSnapshots()).toHaveLength(3);
    cluster.expire(a);
    await b.owner.own();
    b.calls.fail('dropUnnamed');
    await cluster.run(4 * MAINTENANCE_MS);
    expect(cluster.keptSnapshots()).toEqual(referenced);
    expect(b.calls.count('dropUnnamed'), 'one failure, one success, and no more').toBe(2);
  });
});

describe('the block map of an object', () => {
  const disk = { ...CONTAINER, name: 'image', reading: 'raw' } as const;
  const mapDisk = () => a.owner.handle('mapDisk', disk) as Promise<DiskMap>;
  const clone = ({ generation, root, blockBytes }: DiskMap) => {
    const sizes = { sizeBytes: blockBytes, blockSizeBytes: blockBytes };
    return cluster.apply<'cloneFile'>({
      type: 'cloneFile',
      generation,
      root,
      name: 'vm',
      account: 'demo',
      ...sizes,
      createdAt: CREATED_AT,
    });
  };

  async function storeImage(): Promise<UploadCommit> {
    const image = await a.put('image');
    await cluster.store.writeBlock(image.generation, 0, Buffer.from('hello'));
    expect(await mapDisk(), 'no layout is stored yet').toBeNull();
    await a.owner.handle('layOut', { ...disk, upload: image.upload, disk: null });
    return image;
  }

  it('gives a cloned volume the content of the object', async () => {
    await storeImage();
    const map = await mapDisk();
    expect(map).toMatchObject({ size: 5, blockBytes: 4 << 20, root: { generation: map.generation } });
    let content = '';
    for await (const piece of readSnapshot(clone(map), { blockStore: cluster.store, pageCache: new PageCache() }, 0, 5))
      content += Buffer.from(piece);
    expect(content).toBe('hello');
  });

  it('is returned only after its pages are written and then synced', async () => {
    await storeImage();
    const syncs = a.calls.count('sync');
    const [resumeWrite, resumeSync] = [a.calls.hold('writePage'), a.calls.hold('sync')];
    const map = mapDisk();
    await settle();
    expect(a.calls.count('sync')).toBe(syncs);
    resumeWrite();
    expect(await stateOf(map)).toBe('pending');
    resumeSync();
    expect(await stateOf(map)).toBe('resolved');
    a.calls.fail('writePage');
    expect(await stateOf(mapDisk())).toBe('io-error');
  });

  it('of a snapshot copy is the map of that snapshot', async () => {
    const root = { generation: 1 as Generation, sequence: 2, checksum: 3, blocks: 1 };
    const { id } = cluster.registry.create(8 << 20, 1 << 20);
    cluster.registry.acquire(id);
    const snapshotId = cluster.registry.snapshot(id, cluster.registry.reserve(id), root);
    await a.owner.handle('copySnapshot', { ...(await a.upload('image')), snapshotId });
    expect(await mapDisk()).toMatchObject({ size: 8 << 20, blockBytes: 1 << 20, root });
    expect(a.calls.count('writePage')).toBe(0);
  });

  it('can no longer be cloned after a minute', async () => {
    await storeImage();
    const map = await mapDisk();
    await cluster.run(MINUTE_MS);
    expect(() => clone(map)).toThrow(expect.objectContaining({ code: 'conflict' }));
  });

  it('is invalidated before an immediate purge frees anything', async () => {
    await storeImage();
    const map = await mapDisk();
    await remove(await copySnapshot('copy'));
    cluster.clock.advance(1);
    const resume = a.calls.hold('closeGenerations');
    const purged = a.owner.handle('giveUpGraves', {});
    await settle();
    expect(cluster.keptSnapshots()).toHaveLength(1);
    resume();
    await purged;
    expect(cluster.keptSnapshots()).toEqual([]);
    expect(() => clone(map)).toThrow(expect.objectContaining({ code: 'conflict' }));
  });

  it('is invalidated before background maintenance purges a tombstone', async () => {
    await remove(await copySnapshot('copy'));
    await storeImage();
    const resume = a.calls.hold('closeGenerations');
    await cluster.run(MINUTE_MS);
    cluster.clock.advance(TOMBSTONE_MS);
    await cluster.run(MAINTENANCE_MS);
    expect(cluster.keptSnapshots()).toHaveLength(1);
    resume();
    await settle();
    expect(
      cluster.keptSnapshots(),
      'generations that have become unneeded during the delay are still open',
    ).toHaveLength(1);
    await cluster.run(11 * MINUTE_MS);
    expect(cluster.keptSnapshots()).toEqual([]);
  });
});

describe('an immediate purge', () => {
  it('writes a checkpoint, because garbage collection keeps all that the journal refers to', async () => {
    await remove(await a.put('x'));
    cluster.clock.advance(1);
    const resume = a.calls.hold('writeHeader');
    const purged = a.owner.handle('giveUpGraves', {});
    expect(await stateOf(purged)).toBe('pending');
    resume();
    expect(await purged).toBeNull();
    await a.owner.handle('giveUpGraves', {});
    expect(a.calls.count('writeHeader'), 'an unchanged index needs no checkpoint').toBe(1);
  });

  it('spares an object that is deleted after the purge has started', async () => {
    const copy = await copySnapshot('copy');
    await keep(a, [], [copy.generation]);
    const resume = a.calls.hold('closeGenerations');
    const purged = a.owner.handle('giveUpGraves', {});
    await settle();
    await remove(copy);
    cluster.clock.advance(1);
    resume();
    await purged;
    expect(cluster.keptSnapshots()).toHaveLength(1);
  });

  it('is refused while the previous owner may have valid block maps', async () => {
    await remove(await copySnapshot('copy'));
    cluster.expire(a);
    await b.owner.own();
    await cluster.run(MAINTENANCE_MS);
    expect(await stateOf(b.owner.handle('giveUpGraves', {}))).toBe('unavailable');
    expect(cluster.keptSnapshots()).toHaveLength(1);
    await cluster.run(12_000 - MAINTENANCE_MS);
    await b.owner.handle('giveUpGraves', {});
    expect(cluster.keptSnapshots()).toEqual([]);
  });

  it('needs no wait once all gateways have reported to the new owner, and spares their uploads', async () => {
    await remove(await copySnapshot('copy'));
    const uploading = await a.owner.handle('openGeneration', {});
    const previous = { reportedEpoch: cluster.record.epoch };
    cluster.expire(a);
    await b.owner.own();
    await b.owner.handle('keepGenerations', { generations: [uploading], released: [] });
    expect(await stateOf(b.owner.handle('giveUpGraves', previous))).toBe('unavailable');
    await b.owner.handle('giveUpGraves', { reportedEpoch: cluster.record.epoch });
    expect([cluster.keptSnapshots(), cluster.record.uploads]).toEqual([[], [uploading]]);
  });
});

it('a release waits for the lifecycle walk, whose changes may not be durable yet', async () => {
  const walk = Promise.withResolvers<void>();
  const run = vi.spyOn(LifecycleWalk.prototype, 'run').mockReturnValue(walk.promise);
  onTestFinished(() => run.mockRestore());
  await cluster.run(MAINTENANCE_MS);
  const released = a.owner.release();
  expect([await stateOf(released), cluster.record.clean]).toEqual(['pending', false]);
  walk.resolve();
  await released;
  expect(cluster.record.clean).toBe(true);
});
