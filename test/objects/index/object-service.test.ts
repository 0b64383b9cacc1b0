/** The rules of accounts, containers and objects, over a table that is a sorted array. */

import fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { SortedTable } from '../../../chaos/fixtures/sorted-table.ts';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { Generation, VolumeId } from '../../../src/base/index.ts';
import type { UploadCommit } from '../../../src/objects/calls.ts';
import { EXPIRIES, TOMBSTONES } from '../../../src/objects/core/keys.ts';
import { dropUnnamedSnapshots } from '../../../src/objects/index/kept-snapshots.ts';
import { ObjectService } from '../../../src/objects/index/object-service.ts';
import { findDisk, storeDisk } from '../../../src/objects/index/stored-disks.ts';
import { containersIn, objectsIn } from '../../../src/objects/packed-list.ts';
import { SnapshotsInMemory } from '../kept-snapshots.ts';

const HOUR_MS = 3_600_000;
const account = 'demo';
const place = { account, container: 'box', name: 'x' };

let table: SortedTable;
let clock: ManualClock;
let snapshots: SnapshotsInMemory;
let closed: Set<number>;
let service: ObjectService;
let uploads = 0;

const owner = (epoch: number) =>
  new ObjectService({
    table,
    clock,
    epoch,
    isOpen: (generation) => !closed.has(generation),
    snapshots: snapshots.of(epoch),
  });

beforeEach(() => {
  table = new SortedTable();
  snapshots = new SnapshotsInMemory();
  clock = new ManualClock();
  clock.advance(HOUR_MS);
  closed = new Set();
  service = owner(1);
});

/** The commit of an upload. Its size is also its generation, so that each upload has its own blocks. */
function upload(fields: Partial<UploadCommit> = {}): UploadCommit {
  const generation = ++uploads as Generation;
  return {
    ...place,
    upload: `upload ${uploads}`,
    generation,
    size: uploads,
    blockBytes: 4 << 20,
    blocks: [{ generation, first: 0, count: 1 }],
    etag: uploads.toString(16).padStart(32, '0'),
    contentType: 'text/plain',
    headers: {},
    deleteAt: null,
    conditions: {},
    ...fields,
  };
}

const makeBox = (container = 'box') => service.changeContainer({ account, container, headers: {}, mayCreate: true });
const look = async (name = 'x') => service.look({ account, container: 'box', name });
/** Looks the object up first, as a gateway does. */
async function remove(name = 'x', container = 'box') {
  return service.remove({ account, container, name, conditions: {} });
}
const tombstones = () => table.entries.filter(({ key }) => key[0] === TOMBSTONES[0]);

describe('uploads', () => {
  it('need a container, and update its counters in the same step', async () => {
    expect(await service.commit(upload())).toEqual({ refused: 'no-container' });
    expect(await makeBox()).toEqual({ isNew: true });
    expect(await makeBox()).toEqual({ isNew: false });
    await service.commit(upload({ size: 5 }));
    await service.commit(upload({ size: 7, name: 'y' }));
    await service.commit(upload({ size: 3 }));
    const found = await look();
    expect(found.object).toMatchObject({ size: 3 });
    expect(found.container).toMatchObject({ objects: 2, bytes: 10 });
    expect(found.account).toMatchObject({ containers: 1, objects: 2, bytes: 10 });
    expect(await service.removeContainer(place)).toEqual({ refused: 'not-empty' });
  });

  it('that both require a new name succeed only once', async () => {
    await makeBox();
    const first = () => upload({ conditions: { noneMatch: ['*'] } });
    const answers = await Promise.all([service.commit(first()), service.commit(first())]);
    expect(answers).toMatchObject([{ etag: expect.any(String), modifiedAtMs: HOUR_MS }, { refused: 'unmet' }]);
  });

  it('are refused if their generation is closed', async () => {
    await makeBox();
    const late = upload();
    closed.add(late.generation);
    expect(await service.commit(late)).toEqual({ refused: 'closed' });
    expect((await look()).object).toBeNull();
  });
});

describe('an overwritten or deleted object', () => {
  it('keeps its blocks for two hours, counted again by each owner', async () => {
    await makeBox();
    const [first, second] = [upload(), upload()];
    await service.commit(first);
    await service.commit(second);
    clock.advance(HOUR_MS);
    await remove();
    const blocks = () =>
      tombstones()
        .flatMap((tombstone) => tombstone.blocks)
        .map(({ generation }) => generation);
    expect(blocks()).toEqual([first.generation, second.generation]);
    clock.advance(HOUR_MS);
    while (await service.sweep(1, clock.nowMs()));
    expect(blocks()).toEqual([second.generation]);
    const next = owner(2);
    clock.advance(2 * HOUR_MS - 1);
    await next.sweep(10, clock.nowMs());
    expect(blocks()).toEqual([second.generation]);
    clock.advance(HOUR_MS / 4);
    await next.sweep(10, clock.nowMs());
    expect(blocks()).toEqual([]);
  });

  it('does not affect a copy that shares its blocks', async () => {
    await makeBox();
    await makeBox('other');
    const source = upload({ headers: { 'x-object-meta-a': '1', 'x-object-meta-b': '2' } });
    await service.commit(source);
    const { blocks, size, etag, ...copy } = upload({
      container: 'other',
      headers: { 'x-object-meta-b': '', 'x-object-meta-c': '3' },
    });
    expect(
      await service.copy({ ...copy, contentType: null, from: place, fromConditions: {}, isFresh: false }),
    ).toMatchObject({ etag: source.etag });
    await remove();
    const { object, account: counted } = await service.look({ account, container: 'other', name: 'x' });
    expect(object).toMatchObject({
      blocks: source.blocks,
      size: source.size,
      headers: { 'x-object-meta-a': '1', 'x-object-meta-c': '3' },
    });
    expect(object?.headers).not.toHaveProperty('x-object-meta-b');
    expect(counted).toMatchObject({ objects: 1, bytes: source.size });
  });
});

describe('the copy of a snapshot', () => {
  const copy = (snapshotId: VolumeId) => {
    const { upload: name, generation } = upload();
    return {
      ...place,
      upload: name,
      generation,
      snapshotId,
      headers: { 'x-object-meta-day': 'monday' },
      deleteAt: null,
      contentType: 'a/b',
      conditions: {},
    };
  };

  it('has its own snapshot, which is dropped with its tombstone', async () => {
    const monday = snapshots.add(9000);
    expect(await service.copySnapshot(copy(monday))).toEqual({ refused: 'no-container' });
    expect(snapshots.present.size, 'a refused copy keeps no snapshot').toBe(1);
    await makeBox();
    const first = copy(monday);
    const answer = await service.copySnapshot(first);
    expect((await look()).object).toMatchObject({
      size: 9000,
      blocks: [],
      etag: 'snapshot-3',
      snapshot: { id: 3, root: null },
      contentType: 'a/b',
    });
    expect((await look()).container).toMatchObject({ objects: 1, bytes: 9000 });
    expect(await service.copySnapshot(first), 'asked again').toEqual(answer);
    snapshots.present.delete(monday);
    expect(await service.copySnapshot(first), 'a retry after the snapshot was removed').toEqual(answer);
    expect(await service.copySnapshot(copy(monday))).toEqual({ refused: 'no-object' });
    expect([...snapshots.present.keys()]).toEqual([3]);
    expect(await findDisk(service, { ...place, reading: 'auto' })).toEqual({
      size: 9000,
      blockBytes: 4 << 20,
      root: null,
    });

    await remove();
    await service.sweep(10, clock.nowMs());
    expect(snapshots.present.size).toBe(1);
    clock.advance(3 * HOUR_MS);
    await service.sweep(10, clock.nowMs());
    expect(snapshots.present.size).toBe(0);
  });

  it('that was never committed leaves a snapshot for the next owner to drop', async () => {
    await makeBox();
    const monday = snapshots.add(1);
    await service.copySnapshot(copy(monday));
    table.fault = () => 'fails';
    await expect(service.copySnapshot({ ...copy(monday), name: 'y' })).rejects.toMatchObject({ code: 'unavailable' });
    table.fault = () => 'none';
    await dropUnnamedSnapshots(service.options);
    expect(snapshots.present.size).toBe(3);
    await dropUnnamedSnapshots(owner(2).options);
    expect([...snapshots.present.keys()]).toEqual([monday, monday + 1]);
  });
});

describe('tombstones whose data is released', () => {
  it('are removed if they precede the release', async () => {
    await makeBox();
    const [first, second] = [upload(), upload()];
    await service.commit(first);
    await service.commit(second);
    clock.advance(1);
    const beganMs = clock.nowMs();
    await remove();
    await service.tombstones.releaseData(beganMs);
    expect(tombstones().flatMap(({ blocks }) => blocks)).toEqual(second.blocks);
    clock.advance(1);
    await service.tombstones.releaseData(clock.nowMs());
    expect(tombstones()).toEqual([]);
  });
});

describe('the disk in an object', () => {
  const query = { ...place, reading: 'auto' } as const;
  const written = (first: number) => ({
    size: 9,
    blockBytes: 4 << 20,
    blocks: [{ generation: 77 as Generation, first, count: 1 }],
    generation: 77 as Generation,
  });

  it('is laid out once, and stays while a volume can be cloned from it', async () => {
    await makeBox();
    await expect(findDisk(service, query)).rejects.toMatchObject({
      code: 'not-found',
      message: 'there is no object /demo/box/x',
    });
    const first = upload();
    await service.commit(first);
    expect(await findDisk(service, query)).toBeNull();
    expect(await storeDisk(service, { ...query, upload: first.upload, disk: written(3) })).toBeNull();
    expect(
      await storeDisk(service, { ...query, upload: first.upload, disk: written(5) }),
      'a second layout of the same object',
    ).toBeNull();
    expect(await findDisk(service, query)).toEqual({ size: 9, blockBytes: 4 << 20, blocks: written(3).blocks });
    expect(await findDisk(service, { ...query, reading: 'raw' })).toBeNull();

    await service.commit(upload());
    expect(await findDisk(service, query), 'the new object has no layout').toBeNull();
    expect(await storeDisk(service, { ...query, upload: first.upload, disk: written(5) })).toEqual({
      refused: 'no-object',
    });
    const isKept = () => table.entries.some(({ blocks }) => blocks.some(({ generation }) => generation === 77));
    await service.sweep(10, clock.nowMs());
    expect(isKept()).toBe(true);
    clock.advance(3 * HOUR_MS);
    await service.sweep(10, clock.nowMs());
    expect(isKept()).toBe(false);
  });

  it("may share the object's blocks, and is refused in a closed generation", async () => {
    await makeBox();
    const image = upload();
    await service.commit(image);
    closed.add(77);
    expect(await storeDisk(service, { ...query, upload: image.upload, disk: written(0) })).toEqual({
      refused: 'closed',
    });
    await storeDisk(service, { ...query, upload: image.upload, disk: null });
    expect(await findDisk(service, query)).toEqual({
      size: image.size,
      blockBytes: image.blockBytes,
      blocks: image.blocks,
    });
  });
});

describe('an object with an expiry time', () => {
  it('disappears for readers as soon as it expires', async () => {
    await makeBox();
    const deleteAt = clock.wallMs() / 1000 + 60;
    await service.commit(upload({ deleteAt }));
    const kept = upload({ deleteAt, name: 'kept' });
    await service.commit(kept);
    await service.changeObject({
      ...place,
      name: 'kept',
      headers: {},
      contentType: null,
      deleteAt: null,
      conditions: {},
    });
    clock.advance(59_999);
    await service.sweep(10, clock.nowMs());
    expect((await look()).object).not.toBeNull();
    clock.advance(1);
    expect(await look()).toMatchObject({ object: null, container: { objects: 2 } });
    expect(await remove()).toEqual({ refused: 'no-object' });
    await service.sweep(10, clock.nowMs());
    expect(await look('kept')).toMatchObject({ object: { deleteAt: null }, container: { objects: 1 } });
    expect(table.entries.filter(({ key }) => key[0] === EXPIRIES[0])).toEqual([]);
  });
});

describe('names', () => {
  it('of one account never collide with those of another', async () => {
    await expect(service.look({ account: 'demo\0box', container: null, name: null })).rejects.toMatchObject({
      code: 'invalid-argument',
    });
    await service.changeContainer({ account: 'dem', container: 'o', headers: {}, mayCreate: true });
    expect(
      containersIn(
        await service.containers({
          account,
          query: { limit: 9, prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false },
        }),
      ),
    ).toEqual([]);
  });

  it('can be removed in bulk, a container after its objects', async () => {
    await makeBox();
    await service.commit(upload());
    const doomed = [null, 'x', 'none'].map((name) => ({ container: 'box', name }));
    expect(await service.removeAll({ account, doomed })).toEqual([null, null, { refused: 'no-object' }]);
    expect(await look()).toMatchObject({ container: null, account: { containers: 0, objects: 0, bytes: 0 } });
  });
});

/** The reference model. */
interface Noted {
  readonly etag: string;
  readonly size: number;
}

const name = fc.constantFrom('a', 'b', 'c');
const container = fc.constantFrom('one', 'two');
const step = fc.oneof(
  fc.record({ kind: fc.constant('make' as const), container }),
  fc.record({ kind: fc.constant('drop' as const), container }),
  fc.record({
    kind: fc.constant('put' as const),
    container,
    name,
    isFirst: fc.boolean(),
    fault: fc.constantFrom('none', 'fails', 'answer is lost'),
  }),
  fc.record({ kind: fc.constant('repeat' as const), which: fc.nat(20) }),
  fc.record({ kind: fc.constant('copy' as const), container, name, to: fc.record({ container, name }) }),
  fc.record({ kind: fc.constant('remove' as const), container, name }),
  fc.record({ kind: fc.constant('rest' as const), minutes: fc.nat(90) }),
);
type Taken = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

/** Applies a step to the service and the model, and compares the results. */
async function both(noted: Map<string, Map<string, Noted>>, answered: UploadCommit[], taken: Taken): Promise<void> {
  if (taken.kind === 'rest') {
    clock.advance(taken.minutes * 60_000);
    while (await service.sweep(2, clock.nowMs()));
    return;
  }
  if (taken.kind === 'repeat') {
    const again = answered[taken.which];
    if (again !== undefined && clock.nowMs() - again.size < HOUR_MS)
      expect(await service.commit(again)).toMatchObject({ etag: again.etag });
    return;
  }
  const box = noted.get(taken.container);
  if (taken.kind === 'make') {
    expect(await makeBox(taken.container)).toEqual({ isNew: box === undefined });
    if (box === undefined) noted.set(taken.container, new Map());
  } else if (taken.kind === 'drop') {
    const expected = box === undefined ? { refused: 'no-container' } : box.size > 0 ? { refused: 'not-empty' } : null;
    expect(await service.removeContainer({ account, container: taken.container })).toEqual(expected);
    if (expected === null) noted.delete(taken.container);
  } else if (taken.kind === 'remove') {
    const isThere = box?.delete(taken.name) === true;
    expect(await remove(taken.name, taken.container)).toEqual(isThere ? null : { refused: 'no-object' });
  } else if (taken.kind === 'copy') {
    const { blocks, size, etag, ...request } = upload({ ...taken.to });
    const from = { account, container: taken.container, name: taken.name };
    const [source, target] = [box?.get(taken.name), noted.get(taken.to.container)];
    const expected =
      target === undefined
        ? { refused: 'no-container' }
        : source === undefined
          ? { refused: 'no-object' }
          : { etag: source.etag };
    expect(
      await service.copy({ ...request, contentType: null, from, fromConditions: {}, isFresh: false }),
    ).toMatchObject(expected);
    if (source !== undefined) target?.set(taken.to.name, source);
  } else {
    const request = upload({
      container: taken.container,
      name: taken.name,
      size: clock.nowMs(),
      ...(taken.isFirst && { conditions: { noneMatch: ['*'] } }),
    });
    const isDone = box !== undefined && !(taken.isFirst && box.has(taken.name));
    table.fault = () => taken.fault as 'none';
    const answer = await service.commit(request).catch((error: { code: string }) => error.code);
    table.fault = () => 'none';
    if (taken.fault === 'fails') expect(answer).toBe('unavailable');
    else if (taken.fault === 'none') expect('refused' in (answer as object)).toBe(!isDone);
    if (!isDone || taken.fault === 'fails') return;
    box.set(taken.name, request);
    answered.push(request);
  }
}

describe('any history', () => {
  it('ends in the same state as the model', async () => {
    await fc.assert(
      fc
        .asyncProperty(fc.array(step, { minLength: 5, maxLength: 60 }), async (steps) => {
          const noted = new Map<string, Map<string, Noted>>();
          const answered: UploadCommit[] = [];
          for (const taken of steps) await both(noted, answered, taken);
          const all = [...noted.values()].flatMap((box) => [...box.values()]);
          const bytes = all.reduce((sum, { size }) => sum + size, 0);
          const { account: counted } = await service.look({ account, container: null, name: null });
          expect(counted ?? { containers: 0, objects: 0, bytes: 0 }).toMatchObject({
            containers: noted.size,
            objects: all.length,
            bytes,
          });
          const query = { limit: 100, prefix: '', delimiter: '', marker: '', endMarker: '', reverse: false };
          for (const [each, box] of noted) {
            const expected = [...box]
              .sort(([a], [b]) => (a < b ? -1 : 1))
              .map(([key, { etag, size }]) => ({ name: key, etag, bytes: size }));
            expect(objectsIn(await service.objects({ account, container: each, query }))).toMatchObject(expected);
          }
          clock.advance(3 * HOUR_MS);
          while (await service.sweep(3, clock.nowMs()));
          expect(table.entries).toHaveLength(all.length + noted.size + Number(counted !== null));
        })
        .beforeEach(() => {
          table = new SortedTable();
          clock = new ManualClock();
          service = owner(1);
        }),
      { numRuns: 150 },
    );
  });
});
