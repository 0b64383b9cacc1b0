/** The rules of the object service one by one: metadata, conditions, copies, expiry and tombstones. */

import { beforeEach, describe, expect, it } from 'vitest';
import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import { ArchipelagoError, AssertionFailure, type Generation, type VolumeId } from '../../../src/base/index.ts';
import type { CopyCommit, ObjectChange, SnapshotCopy, UploadCommit } from '../../../src/objects/calls.ts';
import { dropUnnamedSnapshots, type KeptSnapshots } from '../../../src/objects/index/kept-snapshots.ts';
import { ObjectService } from '../../../src/objects/index/object-service.ts';
import { storeDisk } from '../../../src/objects/index/stored-disks.ts';
import { containersIn, objectsIn } from '../../../src/objects/packed-list.ts';
import { SnapshotsInMemory } from '../kept-snapshots.ts';
import { Interceptor, settle, stateOf, TestClock } from '../support.ts';

const MINUTE_MS = 60_000;
const TOMBSTONE_MS = 120 * MINUTE_MS;
/** The gateways rely on these limits of the owner. */
const LISTED_AT_ONCE = 500;
const REMOVED_AT_ONCE = 500;
const CLOSED = 999 as Generation;
const account = 'demo';
const box = { account, container: 'box' };
const query = { limit: 10, prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false };

let table: SortedTable;
let clock: TestClock;
let snapshots: SnapshotsInMemory;
let registry: Interceptor;
let service: ObjectService;
let uploads: number;

function serviceOf(epoch: number): ObjectService {
  const kept = snapshots.of(epoch);
  const intercepted: KeptSnapshots = {
    keep: (id) => registry.run('keep', () => kept.keep(id)),
    drop: (ids) => registry.run('drop', () => kept.drop(ids)),
    dropUnnamed: (...range) => registry.run('dropUnnamed', () => kept.dropUnnamed(...range)),
  };
  return new ObjectService({
    table,
    clock,
    epoch,
    isOpen: (generation) => generation !== CLOSED,
    snapshots: intercepted,
  });
}

beforeEach(async () => {
  [table, clock, snapshots, registry, uploads] = [
    new SortedTable(),
    new TestClock(),
    new SnapshotsInMemory(),
    new Interceptor(),
    0,
  ];
  clock.advance(10 * TOMBSTONE_MS);
  service = serviceOf(1);
  await service.changeContainer({ ...box, headers: {}, mayCreate: true });
});

function commitOf(name: string) {
  return {
    ...box,
    name,
    upload: `u${++uploads}`,
    generation: uploads as Generation,
    conditions: {},
    headers: {},
    deleteAt: null,
  };
}

function uploadOf(name: string, fields: Partial<UploadCommit> = {}): UploadCommit {
  const request = commitOf(name);
  const blocks = [{ generation: request.generation, first: 0, count: 1 }];
  return {
    ...request,
    size: 5,
    blockBytes: 4 << 20,
    blocks,
    etag: String(uploads).padStart(32, '0'),
    contentType: 'text/plain',
    ...fields,
  };
}

async function put(name: string, fields: Partial<UploadCommit> = {}): Promise<UploadCommit> {
  const request = uploadOf(name, fields);
  expect(await service.commit(request)).toMatchObject({ etag: request.etag, modifiedAtMs: clock.wallMs() });
  return request;
}

const copy = (from: string, to: string, fields: Partial<CopyCommit> = {}) =>
  service.copy({
    ...commitOf(to),
    from: { ...box, name: from },
    fromConditions: {},
    contentType: null,
    isFresh: false,
    ...fields,
  });
const copySnapshot = (name: string, fields: Partial<SnapshotCopy> = {}) =>
  service.copySnapshot({
    ...commitOf(name),
    snapshotId: fields.snapshotId ?? snapshots.add(9),
    contentType: 'a/b',
    ...fields,
  });
const stat = async (name: string) => (await service.look({ ...box, name })).object;
const statBox = () => service.look({ ...box, name: null });
const seen = (name: string) => ({ ...box, name, conditions: {} });
const remove = async (name: string, conditions = {}) => service.remove({ ...seen(name), conditions });
const change = async (name: string, fields: Partial<ObjectChange> = {}) =>
  service.changeObject({ ...seen(name), headers: {}, contentType: null, deleteAt: null, ...fields });
const inSeconds = (seconds: number) => clock.wallMs() / 1000 + seconds;
const metadata = (kind: string, count: number, prefix = 'n') =>
  Object.fromEntries(Array.from({ length: count }, (_, at) => [`x-${kind}-meta-${prefix}${at}`, 'v']));
/** The kinds of the index's entries, by the first letters of their keys. */
const kinds = () => table.entries.map(({ key }) => String.fromCharCode(key[0]!)).join('');
/** The generations that garbage collection would find in the index. */
const referenced = () => table.entries.flatMap(({ blocks }) => blocks.map(({ generation }) => generation));
const keptSnapshots = () => [...snapshots.present.values()].filter(({ madeBy }) => madeBy !== null).map(({ id }) => id);
const sweep = (limit = 10) => service.sweep(limit, clock.nowMs());

describe('an account', () => {
  it('merges its metadata, and keeps its counters and creation time', async () => {
    const createdAtMs = clock.wallMs();
    await put('x');
    clock.advance(1);
    expect(await service.changeAccount({ account, headers: { a: '1', b: '2' } })).toBeNull();
    await service.changeAccount({ account, headers: { a: '', c: '3' } });
    await service.changeContainer({ account, container: 'other', headers: {}, mayCreate: true });
    await service.removeContainer({ account, container: 'other' });
    expect(await service.look({ account, container: null, name: 'x' })).toEqual({
      account: {
        containers: 1,
        objects: 1,
        bytes: 5,
        lastVersion: expect.any(Number),
        createdAtMs,
        headers: { b: '2', c: '3' },
      },
      container: null,
      object: null,
    });
  });

  it('refuses metadata that exceeds the limit together with what is stored', async () => {
    await service.changeAccount({ account, headers: metadata('account', 90) });
    expect(await service.changeAccount({ account, headers: metadata('account', 1, 'extra') })).toEqual({
      refused: 'too-many-headers',
    });
    expect((await statBox()).account?.headers).toEqual(metadata('account', 90));
  });

  it('does not see the containers and objects of another account', async () => {
    await put('x');
    const other = { account: 'demo2', container: 'box' };
    expect(await service.look({ ...other, name: 'x' })).toEqual({ account: null, container: null, object: null });
    await service.changeContainer({ ...other, headers: {}, mayCreate: true });
    expect(await service.removeAll({ ...other, doomed: [{ container: 'box', name: 'x' }] })).toEqual([
      { refused: 'no-object' },
    ]);
    expect(objectsIn(await service.objects({ ...other, query }))).toEqual([]);
    expect(containersIn(await service.containers({ account, query }))).toMatchObject([{ name: 'box', objects: 1 }]);
  });
});

describe('a container', () => {
  it('is not created by a metadata update', async () => {
    expect(
      await service.changeContainer({ account, container: 'other', headers: { a: '1' }, mayCreate: false }),
    ).toEqual({
      refused: 'no-container',
    });
    expect(kinds()).toBe('ac');
  });

  it.each([true, false])('merges its metadata and keeps its counters, with mayCreate %s', async (mayCreate) => {
    const createdAtMs = clock.wallMs();
    await service.changeContainer({ ...box, headers: { a: '1', b: '2' }, mayCreate });
    await put('x');
    clock.advance(1);
    expect(await service.changeContainer({ ...box, headers: { a: '', c: '3' }, mayCreate })).toEqual({ isNew: false });
    expect((await statBox()).container).toEqual({
      objects: 1,
      bytes: 5,
      createdAtMs,
      modifiedAtMs: createdAtMs + 1,
      headers: { b: '2', c: '3' },
    });
  });

  it('refuses metadata that exceeds the limit together with what is stored', async () => {
    await service.changeContainer({ ...box, headers: metadata('container', 90), mayCreate: false });
    const more = { ...box, headers: metadata('container', 1, 'extra'), mayCreate: false };
    expect(await service.changeContainer(more)).toEqual({ refused: 'too-many-headers' });
    expect((await statBox()).container?.headers).toEqual(metadata('container', 90));
  });

  it('cannot be removed while it has an object, even an empty one', async () => {
    await put('x', { size: 0, blocks: [] });
    expect(await service.removeContainer(box)).toEqual({ refused: 'not-empty' });
  });

  it('does not inherit the ACL of a removed container of the same name', async () => {
    await service.changeContainer({ ...box, headers: { 'x-container-read': '.r:*' }, mayCreate: false });
    await service.removeContainer(box);
    await service.changeContainer({ ...box, headers: {}, mayCreate: true });
    expect((await statBox()).container?.headers).toEqual({});
  });

  it('lists a bounded number of objects in one response', async () => {
    await Promise.all(Array.from({ length: LISTED_AT_ONCE + 1 }, (_, at) => service.commit(uploadOf(`${at}`))));
    expect((await service.objects({ ...box, query: { ...query, limit: 10_000 } })).names).toHaveLength(LISTED_AT_ONCE);
  });
});

describe('an upload', () => {
  it('replaces all of the previous object, and stores no empty metadata', async () => {
    await put('x', { headers: { old: '1' }, deleteAt: inSeconds(5) });
    clock.advance(1);
    const { upload, blocks, etag } = await put('x', {
      size: 7,
      blockBytes: 1 << 20,
      contentType: 'a/b',
      headers: { a: '1', b: '' },
    });
    const fields = {
      size: 7,
      blockBytes: 1 << 20,
      contentType: 'a/b',
      headers: { a: '1' },
      deleteAt: null,
      snapshot: null,
    };
    expect(await stat('x')).toEqual({
      upload,
      firstUpload: 'u1',
      version: expect.any(Number),
      blocks,
      etag,
      modifiedAtMs: clock.wallMs(),
      ...fields,
    });
    expect(kinds()).toBe('acgo');
  });

  it('changes nothing when its condition is unmet', async () => {
    const first = await put('x');
    const before = table.entries;
    for (const conditions of [{ match: ['other'] }, { noneMatch: [first.etag] }])
      expect(await service.commit(uploadOf('x', { conditions }))).toEqual({ refused: 'unmet' });
    expect(table.entries).toEqual(before);
    await put('x', { conditions: { match: [first.etag] } });
  });

  it('never replaces itself', async () => {
    const request = await put('x', { conditions: { noneMatch: ['*'] } });
    const original = { etag: request.etag, modifiedAtMs: clock.wallMs() };
    const retry = () => service.commit({ ...request, generation: CLOSED, blocks: [] });
    clock.advance(1);
    expect(await retry()).toMatchObject(original);
  });

  it('must not refer to blocks of another generation than the one that is checked', async () => {
    const request = uploadOf('x');
    await expect(
      service.commit({ ...request, blocks: [...request.blocks, { generation: CLOSED, first: 0, count: 1 }] }),
    ).rejects.toThrow(AssertionFailure);
  });
});

describe('a copy', () => {
  it('inherits the metadata, content type and expiry time that the request does not set', async () => {
    const source = await put('x', { headers: { a: '1' }, deleteAt: inSeconds(60) });
    clock.advance(1_000);
    expect(await copy('x', 'y', { upload: 'copy' })).toMatchObject({ etag: source.etag, modifiedAtMs: clock.wallMs() });
    expect(await stat('y')).toEqual({
      ...(await stat('x')),
      upload: 'copy',
      modifiedAtMs: clock.wallMs(),
      version: expect.any(Number),
    });
    const fields = { contentType: 'a/b', deleteAt: inSeconds(5) };
    await copy('x', 'y', fields);
    expect(await stat('y')).toMatchObject(fields);
  });

  it('with fresh metadata inherits neither metadata nor expiry time', async () => {
    await put('x', { headers: { a: '1' }, deleteAt: inSeconds(60) });
    await copy('x', 'y', { isFresh: true, headers: { b: '2' } });
    const { headers, deleteAt, contentType } = (await stat('y'))!;
    expect({ headers, deleteAt, contentType }).toEqual({
      headers: { b: '2' },
      deleteAt: null,
      contentType: 'text/plain',
    });
    await copy('x', 'y', { isFresh: true, deleteAt: inSeconds(5) });
    expect((await stat('y'))?.deleteAt).toBe(inSeconds(5));
  });

  it('changes nothing when it is refused', async () => {
    const source = await put('x', { headers: metadata('object', 90) });
    await put('expired', { deleteAt: inSeconds(1) });
    await copySnapshot('snapshot');
    clock.advance(1_000);
    const before = table.entries;
    expect(await copy('x', 'y', { fromConditions: { match: ['other'] } })).toEqual({ refused: 'unmet' });
    expect(await copy('x', 'y', { fromConditions: { noneMatch: [source.etag] } })).toEqual({ refused: 'unmet' });
    expect(await copy('x', 'y', { conditions: { match: [source.etag] } })).toEqual({ refused: 'unmet' });
    expect(await copy('x', 'y', { headers: metadata('object', 1, 'extra') })).toEqual({ refused: 'too-many-headers' });
    expect(await copy('x', 'y', { generation: CLOSED })).toEqual({ refused: 'closed' });
    expect(await copy('expired', 'y')).toEqual({ refused: 'no-object' });
    await expect(copy('snapshot', 'y'), 'two objects must not share a snapshot').rejects.toMatchObject({
      code: 'conflict',
    });
    expect(table.entries).toEqual(before);
  });

  it('onto its source keeps the blocks after the tombstone is purged', async () => {
    const { generation } = await put('x');
    await copy('x', 'x');
    clock.advance(TOMBSTONE_MS);
    await sweep();
    expect([kinds(), referenced()]).toEqual(['aco', [generation]]);
    expect((await statBox()).container).toMatchObject({ objects: 1, bytes: 5 });
  });
});

describe('a metadata update', () => {
  it('replaces metadata and expiry time, and keeps the data and its disk layout', async () => {
    const { upload, etag } = await put('x', { headers: { a: '1' } });
    await storeDisk(service, { ...box, name: 'x', upload, reading: 'raw', disk: null });
    const before = await stat('x');
    clock.advance(1_000);
    expect(await change('x', { headers: { b: '2', c: '' }, deleteAt: inSeconds(5) })).toMatchObject({
      etag,
      modifiedAtMs: clock.wallMs(),
    });
    expect(await stat('x')).toEqual({
      ...before,
      headers: { b: '2' },
      deleteAt: inSeconds(5),
      modifiedAtMs: clock.wallMs(),
    });
    expect(kinds()).toBe('acdox');
    await change('x', { contentType: 'a/b' });
    expect(await stat('x')).toMatchObject({ contentType: 'a/b', deleteAt: null });
    expect(kinds()).toBe('acdo');
  });

  it('and a deletion are refused for a missing object or an unmet condition', async () => {
    const { etag } = await put('x');
    const before = table.entries;
    expect([await change('missing'), await remove('missing')]).toEqual(Array(2).fill({ refused: 'no-object' }));
    for (const conditions of [{ match: ['other'] }, { noneMatch: [etag] }, { deleteAt: 5 }])
      expect([await change('x', { conditions }), await remove('x', conditions)]).toEqual(
        Array(2).fill({ refused: 'unmet' }),
      );
    expect(table.entries).toEqual(before);
    expect([await remove('x', { match: [etag] }), await stat('x')]).toEqual([null, null]);
  });
});

describe('a bulk deletion', () => {
  it('reports each result in the order of the request, and keeps a container that is not empty', async () => {
    await put('x');
    await put('y');
    const doomed = [
      { container: 'box', name: null },
      { container: 'box', name: 'x' },
      { container: 'none', name: null },
    ];
    expect(await service.removeAll({ account, doomed })).toEqual([
      { refused: 'not-empty' },
      null,
      { refused: 'no-container' },
    ]);
    expect(kinds()).toBe('acgo');
  });

  it('never removes a container that the request does not name', async () => {
    await put('x');
    await service.removeAll({ account, doomed: [{ container: 'box', name: 'x' }] });
    expect((await statBox()).container).toMatchObject({ objects: 0 });
  });

  it('has a bounded size', async () => {
    const removeMany = (count: number) =>
      service.removeAll({ account, doomed: Array(count).fill({ container: 'box', name: 'x' }) });
    expect(await removeMany(REMOVED_AT_ONCE)).toHaveLength(REMOVED_AT_ONCE);
    await expect(removeMany(REMOVED_AT_ONCE + 1)).rejects.toThrow(AssertionFailure);
  });
});

describe('an expired object', () => {
  it('counts as missing before it is swept, and is counted once when it is overwritten', async () => {
    const { upload, generation } = await put('x', { deleteAt: inSeconds(1) });
    clock.advance(1_000);
    const target = { ...box, name: 'x', upload, conditions: {} };
    expect(await service.remove(target)).toEqual({ refused: 'no-object' });
    expect(await change('x', target)).toEqual({ refused: 'no-object' });
    expect(await storeDisk(service, { ...target, reading: 'raw', disk: null })).toEqual({
      refused: 'no-object',
    });
    const next = await put('x', { size: 7, conditions: { noneMatch: ['*'] } });
    expect((await statBox()).container).toMatchObject({ objects: 1, bytes: 7 });
    expect([kinds(), referenced()]).toEqual(['acgo', [generation, next.generation]]);
  });

  it('is swept at its latest expiry time, and leaves a tombstone', async () => {
    await put('x', { deleteAt: inSeconds(1) });
    await change('x', { deleteAt: inSeconds(2) });
    await put('x', { deleteAt: inSeconds(2) });
    await change('x', { deleteAt: inSeconds(2) });
    clock.advance(1_999);
    await sweep();
    expect(kinds()).toBe('acgox');
    clock.advance(1);
    await sweep();
    expect(kinds()).toBe('acgg');
  });

  it('does not remove an upload that replaces it during the sweep', async () => {
    await put('x', { deleteAt: inSeconds(1) });
    clock.advance(1_000);
    const [, request] = await Promise.all([sweep(), put('x')]);
    expect(await stat('x')).toMatchObject({ upload: request.upload });
  });

  it('is removed once by two concurrent sweeps', async () => {
    await put('x', { deleteAt: inSeconds(1) });
    clock.advance(1_000);
    await Promise.all([sweep(), sweep()]);
    expect(kinds()).toBe('acg');
  });

  it('is swept in batches of the given size', async () => {
    for (const name of ['x', 'y', 'z']) await put(name, { deleteAt: inSeconds(1) });
    await sweep();
    clock.advance(1_000);
    expect([await sweep(2), kinds()]).toEqual([true, 'acggox']);
    expect([await sweep(2), kinds()]).toEqual([false, 'acggg']);
  });
});

describe('a tombstone', () => {
  async function deleted(name: string): Promise<UploadCommit> {
    const request = await put(name);
    await remove(name);
    return request;
  }

  it('ages by the monotonic clock, up to the start of the sweep', async () => {
    const { generation } = await deleted('x');
    clock.wallOffsetMs += 10 * TOMBSTONE_MS;
    const dueMs = clock.nowMs() + TOMBSTONE_MS;
    clock.advance(TOMBSTONE_MS);
    await service.sweep(10, dueMs - 1);
    expect(referenced()).toEqual([generation]);
    clock.advance(10 * MINUTE_MS);
    await service.sweep(10, dueMs);
    expect(referenced()).toEqual([]);
  });

  it('of a previous owner is not aged by the monotonic clock of that owner', async () => {
    const { generation } = await deleted('x');
    const { wallOffsetMs } = clock;
    clock = new TestClock();
    clock.advance(20 * TOMBSTONE_MS);
    clock.wallOffsetMs = wallOffsetMs - 10 * TOMBSTONE_MS;
    service = serviceOf(2);
    clock.advance(TOMBSTONE_MS - 10 * MINUTE_MS);
    await sweep();
    expect(referenced()).toEqual([generation]);
    clock.advance(10 * MINUTE_MS);
    await sweep();
    expect(referenced()).toEqual([]);
  });

  it('is scanned once every ten minutes, in batches that continue after young tombstones', async () => {
    const purge = (limit: number) => service.tombstones.purgeExpired(limit, clock.nowMs());
    await deleted('z');
    clock.advance(TOMBSTONE_MS);
    for (const name of ['x', 'y']) await deleted(name);
    expect([await purge(2), kinds()]).toEqual([true, 'acggg']);
    expect([await purge(2), kinds()]).toEqual([false, 'acgg']);
    table.scanned = 0;
    clock.advance(10 * MINUTE_MS - 1);
    expect([await purge(1), table.scanned]).toEqual([false, 0]);
    clock.advance(1);
    expect([await purge(2), table.scanned]).toEqual([false, 2]);
  });

  it.each([
    ['a sweep', sweep],
    ['an immediate purge', () => service.tombstones.releaseData(clock.nowMs())],
  ])('loses its blocks, disk layouts and snapshot in %s, and the live object keeps its own', async (_, purge) => {
    const putImage = async () => {
      const { upload, generation } = await put('x');
      for (const reading of ['auto', 'raw'] as const)
        await storeDisk(service, { ...box, name: 'x', upload, reading, disk: null });
      return generation;
    };
    await putImage();
    await copySnapshot('x');
    const live = await putImage();
    clock.advance(TOMBSTONE_MS);
    await purge();
    expect([kinds(), referenced(), keptSnapshots()]).toEqual(['acddo', [live, live, live], []]);
  });

  it('is removed by an immediate purge on every page of the index, and only once', async () => {
    for (const name of ['x', 'y']) await deleted(name);
    await copySnapshot('z');
    await remove('z');
    clock.advance(1);
    table.sliceEntries = 1;
    await service.tombstones.releaseData(clock.nowMs());
    expect([referenced(), keptSnapshots(), registry.count('drop')]).toEqual([[], [], 1]);
    table.fault = () => 'fails';
    expect(await stateOf(service.tombstones.releaseData(clock.nowMs())), 'a second purge writes nothing').toBe(
      'resolved',
    );
  });

  it('is not brought back by an immediate purge that races with a sweep', async () => {
    await deleted('x');
    clock.advance(TOMBSTONE_MS);
    const disk = new Interceptor();
    const resume = disk.hold('sync');
    table.delay = () => disk.run('sync', () => undefined);
    const swept = sweep();
    await settle();
    const purged = service.tombstones.releaseData(clock.nowMs());
    await settle();
    resume();
    await Promise.all([swept, purged]);
    expect(kinds()).toBe('ac');
  });
});

describe('the snapshot of an object', () => {
  it('comes with the metadata and expiry time of the request, and survives a metadata update', async () => {
    await copySnapshot('x', { headers: { a: '1', b: '' }, deleteAt: inSeconds(5) });
    const { headers, deleteAt, snapshot, modifiedAtMs } = (await stat('x'))!;
    expect([headers, deleteAt, modifiedAtMs]).toEqual([{ a: '1' }, inSeconds(5), clock.wallMs()]);
    await change('x');
    clock.advance(TOMBSTONE_MS);
    await sweep();
    await dropUnnamedSnapshots(serviceOf(2).options);
    expect(keptSnapshots()).toEqual([snapshot?.id]);
  });

  it('is not reported as missing when the registry fails', async () => {
    registry.fail('keep', 'unavailable');
    await expect(copySnapshot('x')).rejects.toMatchObject({ code: 'unavailable' });
  });

  it('is dropped by the next owner when the drop after a refusal has failed', async () => {
    registry.fail('drop');
    await expect(copySnapshot('x', { container: 'missing' })).rejects.toMatchObject({ code: 'io-error' });
    registry.fail('dropUnnamed');
    await expect(dropUnnamedSnapshots(serviceOf(2).options)).rejects.toMatchObject({ code: 'io-error' });
    await dropUnnamedSnapshots(serviceOf(2).options);
    expect(keptSnapshots()).toEqual([]);
  });

  it('is kept when the outcome of its commit is unknown', async () => {
    table.fault = () => 'answer is lost';
    await expect(copySnapshot('x')).rejects.toBeInstanceOf(ArchipelagoError);
    expect(keptSnapshots()).toEqual([(await stat('x'))?.snapshot?.id]);
  });

  it('is dropped only after the purge of its tombstone is durable', async () => {
    await copySnapshot('x');
    await remove('x');
    clock.advance(TOMBSTONE_MS);
    table.fault = () => 'fails';
    await expect(sweep()).rejects.toBeInstanceOf(ArchipelagoError);
    expect(keptSnapshots()).toHaveLength(1);
    table.fault = () => 'none';
    registry.fail('drop');
    await expect(sweep()).rejects.toMatchObject({ code: 'io-error' });
    await dropUnnamedSnapshots(serviceOf(2).options);
    expect(keptSnapshots(), 'the next owner drops it').toEqual([]);
  });

  it.each([[[1]], [[2]], [[0, 1]], [[0, 1, 0, 2]]])(
    'is distinguished from orphans when index scans return %j entries',
    async (pages) => {
      const source = snapshots.add(9);
      const named: (VolumeId | undefined)[] = [];
      for (const name of ['a', 'b', 'c', 'd', 'e']) {
        // Two objects have adjacent snapshot ids; orphans lie before, between and after the others.
        if (name !== 'c') await snapshots.of(1).keep(source);
        await copySnapshot(name, { snapshotId: source });
        named.push((await stat(name))?.snapshot?.id);
      }
      await copySnapshot('e', { snapshotId: source });
      named.push((await stat('e'))?.snapshot?.id);
      await snapshots.of(1).keep(source);
      let scans = 0;
      const scan = table.scan.bind(table);
      table.scan = (range) => scan({ ...range, limit: pages[scans++ % pages.length]! });
      await dropUnnamedSnapshots(serviceOf(2).options);
      expect(keptSnapshots()).toEqual(named);
    },
  );
});
