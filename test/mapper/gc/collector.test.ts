/** What a GC cycle removes and what it keeps: each rule, with the sequence of events that requires it. */

import { describe, expect, it } from 'vitest';
import { GcFixture } from '../../../chaos/fixtures/gc.ts';
import type { Generation, VolumeId } from '../../../src/base/index.ts';
import { ID_SET_MIN_BYTES } from '../../../src/mapper/core/id-set.ts';
import { aged, partial, placedPartial } from '../core/support.ts';

/**
 * Creates volume `disk` with blocks 1, 2 and 3 in generation 1 and its snapshot `base`, then rewrites block 2 in
 * generation 2.
 */
async function sharedDisk(): Promise<{ fixture: GcFixture; disk: VolumeId; base: VolumeId }> {
  const fixture = new GcFixture();
  const disk = fixture.create('disk');
  await fixture.open(disk);
  await fixture.write(disk, 1, 2, 3);
  const base = await fixture.snapshot(disk, 'base');
  await fixture.write(disk, 2);
  return { fixture, disk, base };
}

it('keeps the log of the first volume that is created after the marking', async () => {
  const { fixture } = await sharedDisk();
  let late!: VolumeId;
  fixture.onSweep = async () => {
    if (late !== undefined) return;
    late = fixture.create('late');
    await fixture.open(late);
    await fixture.write(late, 1);
  };
  await fixture.collect();
  expect(await fixture.store.readLog(late)).not.toBeNull();
});

describe('closed volumes', () => {
  it('are read again once their record is no longer clean, whatever its epoch', async () => {
    const { fixture, disk } = await sharedDisk();
    await fixture.release(disk);
    await fixture.collect();
    const record = fixture.registry.volume(disk);
    expect(fixture.closed.recall(record)).toBeDefined();
    expect(fixture.closed.recall({ ...record, clean: false })).toBeUndefined();
  });

  it('are read once, and again only if they were opened in between', async () => {
    const { fixture, disk } = await sharedDisk();
    await fixture.release(disk);
    const unused = fixture.create('unused');
    const reads: VolumeId[] = [];
    const { readLog } = fixture.store;
    fixture.store.readLog = (id) => {
      reads.push(id);
      return readLog.call(fixture.store, id);
    };
    for (let cycle = 0; cycle < 3; cycle++) await fixture.collect();
    expect(reads).toEqual([disk]);

    await fixture.open(disk);
    await fixture.write(disk, 4);
    await fixture.collect();
    await fixture.write(disk, 5);
    await fixture.release(disk);
    await fixture.collect();
    await fixture.collect();
    expect(reads).toEqual([disk, disk, disk]);
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '1/3', '2/2', '3/4', '3/5']);
    fixture.remove(disk);
    fixture.remove(unused);
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '1/3']);
  });
});

describe('a long-lived open volume', () => {
  async function checkpointed(...times: number[]): Promise<{ fixture: GcFixture; disk: VolumeId }> {
    const fixture = new GcFixture();
    const disk = fixture.create('disk');
    await fixture.open(disk);
    for (const time of times) {
      await fixture.write(disk, time);
      await fixture.map(disk).checkpoint();
    }
    return { fixture, disk };
  }

  it('loses only the pages that its checkpoints have superseded', async () => {
    const { fixture, disk } = await checkpointed(1, 2, 3);
    expect(await fixture.stored('page')).toEqual(['1/1', '1/2', '1/3']);
    await fixture.collect();
    expect(await fixture.stored('page')).toEqual(['1/3']);
    // A second leaf and a root above both: unchanged pages stay in the tree.
    await fixture.write(disk, 70_000);
    await fixture.map(disk).checkpoint();
    await fixture.write(disk, 70_001);
    await fixture.map(disk).checkpoint();
    await fixture.collect();
    const left = await fixture.stored('page');
    expect(left).toContain('1/3');
    expect(left).not.toContain('1/4');
    expect(await fixture.collect()).toBe(0);
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '1/3', '1/70000', '1/70001']);
  });

  it('keeps the pages of a checkpoint whose header is not written yet', async () => {
    const { fixture, disk } = await checkpointed(1);
    const { store } = fixture.map(disk);
    const writeHeader = store.writeHeader.bind(store);
    let go = (): void => undefined;
    const held = new Promise<void>((resolve) => {
      go = resolve;
    });
    store.writeHeader = async (...header) => held.then(() => writeHeader(...header));
    await fixture.write(disk, 2);
    const fold = fixture.map(disk).checkpoint();
    while ((await fixture.stored('page')).length < 2) await new Promise((resolve) => setImmediate(resolve));
    await fixture.collect();
    expect(await fixture.stored('page')).toEqual(['1/1', '1/2']);
    go();
    await fold;
    await fixture.collect();
    expect(await fixture.stored('page')).toEqual(['1/2']);
  });

  it('keeps the pages of a snapshot, even if its snapshot point precedes the log read', async () => {
    const { fixture, disk } = await checkpointed(1, 2);
    const commit = await fixture.cut(disk, 'base');
    await fixture.write(disk, 3);
    await fixture.map(disk).checkpoint();
    fixture.onLook = async (look) => void (look === 2 && commit());
    await fixture.collect();
    expect(await fixture.stored('page')).toEqual(['1/1', '1/2', '2/1']);
    fixture.onLook = async () => undefined;
    await fixture.write(disk, 4);
    await fixture.map(disk).checkpoint();
    await fixture.collect();
    expect(await fixture.stored('page')).toEqual(['1/2', '2/2']);
  });

  it('fails a cycle that another has overtaken, and otherwise reports a missing page as damage', async () => {
    const { fixture, disk } = await checkpointed(1);
    const other = fixture.create('other');
    await fixture.open(other);
    await fixture.write(other, 1);
    await fixture.map(other).checkpoint();
    const { store } = fixture;
    const readPage = store.readPage.bind(store);
    const beforePageOf = (generation: number, work: () => Promise<void>) => {
      store.readPage = async (...page) => {
        if (page[0] !== generation) return readPage(...page);
        store.readPage = readPage;
        await work();
        await fixture.collect();
        return readPage(...page);
      };
    };
    beforePageOf(1, async () => {
      await fixture.write(disk, 2);
      await fixture.map(disk).checkpoint();
    });
    await expect(fixture.collect()).rejects.toMatchObject({ code: 'unavailable' });
    beforePageOf(2, async () => fixture.remove(other));
    await expect(fixture.collect()).rejects.toMatchObject({ code: 'unavailable' });
    expect(await fixture.collect()).toBe(0);
    await store.remove('page', [{ generation: fixture.generation(1), index: 2 }]);
    await expect(fixture.collect()).rejects.toMatchObject({ code: 'corrupt' });
  });
});

describe('a cycle', () => {
  it('removes exactly the data that only a removed snapshot referenced', async () => {
    const { fixture, disk, base } = await sharedDisk();
    expect(await fixture.collect()).toBe(0);
    fixture.remove(base);
    await fixture.map(disk).checkpoint();
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/3', '2/2']);
    expect(await fixture.collect()).toBe(0);
  });

  it('removes nothing that a registry backup still references', async () => {
    const fixture = new GcFixture();
    const gone = fixture.create('gone');
    await fixture.open(gone);
    await fixture.write(gone, 1, 2);
    await fixture.release(gone);
    fixture.remove(gone);
    const before = await fixture.stored();
    const mayRemove = () => Promise.reject(new Error('the copy is behind'));
    await expect(fixture.collect({ mayRemove })).rejects.toThrow('the copy is behind');
    expect(await fixture.stored()).toEqual(before);
    expect(await fixture.collect()).toBeGreaterThan(0);
  });

  it('removes all data of a removed volume, including its log and pages', async () => {
    const { fixture, disk, base } = await sharedDisk();
    await fixture.map(disk).checkpoint();
    fixture.remove(disk);
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '1/3']);
    fixture.remove(base);
    await fixture.collect();
    expect([await fixture.stored('object'), await fixture.stored('page')]).toEqual([[], []]);
    expect(await fixture.store.readLog(disk)).toBeNull();
  });

  it('keeps all sources of a block, and frees the one that has lost its last unit', async () => {
    const { fixture, disk, base } = await sharedDisk();
    await fixture.createObject(disk, 3);
    await fixture.record(disk, aged(3, [[5]]));
    const second = await fixture.snapshot(disk, 'second');
    await fixture.createObject(disk, 3);
    await fixture.record(disk, aged(3, [[5], [6]]));
    for (const id of [base, second]) fixture.remove(id);
    await fixture.map(disk).checkpoint();
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/3', '2/2', '2/3', '3/3']);
    await fixture.record(disk, aged(3, [[5], [5, 6]]));
    expect(fixture.map(disk).pages.hasDroppedBlocks).toBe(true);
    await fixture.map(disk).checkpoint();
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/3', '2/2', '3/3']);
  });

  it('keeps both objects of a partial block, in the tree and in the journal', async () => {
    const { fixture, disk, base } = await sharedDisk();
    await fixture.createObject(disk, 3);
    await fixture.record(disk, partial(3, 2, 1));
    fixture.remove(base);
    await fixture.collect();
    await fixture.map(disk).checkpoint();
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/3', '2/2', '2/3']);
  });

  it('keeps the base that a journal record names, even if it has the index of another block', async () => {
    const { fixture, disk, base } = await sharedDisk();
    await fixture.map(disk).checkpoint();
    await fixture.createObject(disk, 3);
    await fixture.record(disk, placedPartial(3, 2, 1, 2));
    fixture.remove(base);
    await fixture.collect();
    expect(await fixture.stored()).toContain('1/2');
    await fixture.map(disk).checkpoint();
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '2/2', '2/3']);
  });

  it("keeps a clone's initial root until the clone has its own map", async () => {
    const { fixture, disk, base } = await sharedDisk();
    const clone = fixture.clone(base, 'clone');
    fixture.remove(base);
    fixture.remove(disk);
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '1/3']);
    await fixture.open(clone);
    await fixture.write(clone, 1);
    await fixture.record(clone, { kind: 'absent', index: 2 });
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '1/3', '3/1']);
    await fixture.map(clone).checkpoint();
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/3', '3/1']);
  });

  it('removes the state before a rollback, and keeps the new state even without its snapshot', async () => {
    const { fixture, disk, base } = await sharedDisk();
    await fixture.revert(disk, base);
    fixture.remove(base);
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '1/3']);
    expect(await fixture.store.readLog(disk)).toBeNull();
    const map = await fixture.open(disk);
    expect((await map.pages.nextAllocated(0)) as number).toBe(1);
    await fixture.write(disk, 1);
    await map.checkpoint();
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/2', '1/3', `${map.naming}/1`]);
  });

  it('makes several passes if the reachable set does not fit in memory', async () => {
    const fixture = new GcFixture();
    const disk = fixture.create('disk');
    await fixture.open(disk);
    // One container each: far more than fits.
    const places = Array.from({ length: 1000 }, (_, place) => place * 65_536 + 100);
    await fixture.write(disk, ...places);
    const base = await fixture.snapshot(disk, 'base');
    for (const [place, index] of places.entries())
      if (place % 10 === 0) await fixture.record(disk, { kind: 'absent', index });
    await fixture.map(disk).checkpoint();
    fixture.remove(base);
    const collection = fixture.collection({ memoryBytes: 4 * ID_SET_MIN_BYTES });
    await collection.run();
    expect(collection.progress.pass).toBeGreaterThan(1);
    expect(collection.seen).toBeGreaterThan(collection.progress.listed);
    expect(await fixture.stored()).toEqual(
      places
        .filter((_, place) => place % 10 !== 0)
        .map((index) => `1/${index}`)
        .sort(),
    );
  });
});

describe('a cycle keeps', () => {
  it('unrecorded block objects of an open generation', async () => {
    const { fixture, disk } = await sharedDisk();
    await fixture.createObject(disk, 9);
    expect(await fixture.collect()).toBe(0);
    expect(await fixture.stored()).toContain('2/9');
    // Once the generation is closed, the object is an orphan.
    await fixture.release(disk);
    await fixture.collect();
    expect(await fixture.stored()).not.toContain('2/9');
  });

  it('block objects of a generation that was allocated after the cycle started', async () => {
    const { fixture, disk } = await sharedDisk();
    await fixture.release(disk);
    // Between the registry read and the sweep.
    fixture.onSweep = async () => {
      await fixture.open(disk);
      await fixture.createObject(disk, 9);
      await fixture.write(disk, 10);
    };
    await fixture.collect();
    expect(await fixture.stored()).toEqual(expect.arrayContaining(['3/9', '3/10']));
  });

  it('block objects that only a journal references, whether or not the record is durable', async () => {
    const { fixture, disk, base } = await sharedDisk();
    await fixture.write(disk, 7);
    await fixture.record(disk, { kind: 'absent', index: 7 });
    fixture.remove(base);
    // The state after an ownership ends, if that closed generations.
    fixture.shown = (record) => ({ ...record, openGenerations: [] });
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '1/3', '2/2', '2/7']);
  });

  it('block objects that only a snapshot in progress references', async () => {
    const { fixture, disk, base } = await sharedDisk();
    fixture.remove(base);
    await fixture.record(disk, { kind: 'plain', index: 2, generation: 1 as Generation });
    const commit = await fixture.cut(disk, 'late');
    // After the snapshot point and before the log is read, the volume drops the snapshot's blocks.
    for (const index of [1, 2]) await fixture.record(disk, { kind: 'absent', index });
    await fixture.map(disk).checkpoint();
    fixture.onLook = async (look) => {
      if (look === 3) commit();
    };
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/1', '1/2', '1/3', '2/2']);
  });

  it('the target of a rollback, even if its snapshot was created and removed during the cycle', async () => {
    const { fixture, disk, base } = await sharedDisk();
    fixture.remove(base);
    await fixture.record(disk, { kind: 'plain', index: 2, generation: 1 as Generation });
    const commit = await fixture.cut(disk, 'late');
    for (const index of [1, 2]) await fixture.record(disk, { kind: 'absent', index });
    await fixture.map(disk).checkpoint();
    fixture.onLook = async (look) => {
      if (look !== 3) return;
      const late = commit();
      await fixture.revert(disk, late);
      fixture.remove(late);
    };
    await fixture.collect();
    expect(await fixture.stored()).toEqual(expect.arrayContaining(['1/1', '1/2', '1/3']));
  });

  it('nothing for a canceled snapshot', async () => {
    const { fixture, disk, base } = await sharedDisk();
    fixture.remove(base);
    const generation = fixture.registry.reserve(disk);
    const { durable } = await fixture.map(disk).createSnapshotPoint(generation);
    await durable;
    await fixture.record(disk, { kind: 'absent', index: 1 });
    await fixture.map(disk).checkpoint();
    fixture.onLook = async (look) => {
      if (look === 3)
        fixture.registry.do({
          type: 'cancelReservation',
          id: disk,
          epoch: fixture.registry.volume(disk).epoch,
          generation,
        });
    };
    await fixture.collect();
    expect(await fixture.stored()).toEqual(['1/3', '2/2']);
  });

  it('block objects that a new owner may have copied from the previous log, until it publishes its own', async () => {
    const { fixture, disk, base } = await sharedDisk();
    fixture.remove(base);
    await fixture.map(disk).checkpoint();
    // The previous owner, which was only paused, drops a block from its log. The new owner copied the log earlier, and
    // is slow to publish its copy.
    fixture.registry.startNode('a');
    const { record } = fixture.registry.acquire(disk, 'b');
    const log = await fixture.store.readLog(disk);
    await fixture.record(disk, { kind: 'absent', index: 1 });
    await fixture.map(disk).checkpoint();
    const options = fixture.collection({ clock: fixture.clock });
    const readLog = fixture.store.readLog.bind(fixture.store);
    let copied = false;
    fixture.store.readLog = async (id) => (copied && log ? { ...log, epoch: record.epoch } : readLog(id));
    fixture.onLook = async (look) => {
      if (look === 4) copied = true;
    };
    await options.run();
    expect(await fixture.stored()).toContain('1/1');
  });

  it('those block objects also if the owner changes just before the log is read', async () => {
    const { fixture, disk, base } = await sharedDisk();
    fixture.remove(base);
    await fixture.map(disk).checkpoint();
    const readLog = fixture.store.readLog.bind(fixture.store);
    const copy = (await readLog(disk))!;
    fixture.store.readLog = async () => {
      fixture.registry.startNode('a');
      const { epoch } = fixture.registry.acquire(disk, 'b').record;
      fixture.store.readLog = async () => ({ ...copy, epoch });
      await fixture.record(disk, { kind: 'absent', index: 1 });
      await fixture.map(disk).checkpoint();
      return readLog(disk);
    };
    await fixture.collect();
    expect(await fixture.stored()).toContain('1/1');
  });

  it('everything if a map cannot be read', async () => {
    const { fixture, base } = await sharedDisk();
    const { root } = fixture.registry.volume(base);
    await fixture.store.remove('page', [
      { generation: root?.generation as Generation, index: root?.sequence as number },
    ]);
    const before = await fixture.stored();
    await expect(fixture.collect()).rejects.toMatchObject({
      code: 'corrupt',
      message: expect.stringContaining("snapshot 'base'"),
    });
    expect(await fixture.stored()).toEqual(before);
    fixture.remove(base);
  });
});

describe('a cycle waits', () => {
  it('for a new owner to take over the log', async () => {
    const { fixture, disk } = await sharedDisk();
    fixture.registry.startNode('a');
    const { record } = fixture.registry.acquire(disk, 'b');
    let looked = 0;
    fixture.onLook = async (look) => {
      looked = look;
      if (look === 5) await fixture.store.takeOver(disk, record.epoch, false);
    };
    await fixture.collect();
    expect(looked).toBeGreaterThanOrEqual(5);
  });

  it('for another node to take over if the new owner died first', async () => {
    const { fixture, disk } = await sharedDisk();
    fixture.registry.startNode('a');
    fixture.registry.acquire(disk, 'b');
    fixture.registry.startNode('b');
    const taken: VolumeId[] = [];
    const takeOver = async (id: VolumeId) => {
      taken.push(id);
      await fixture.open(id);
    };
    await fixture.collect({ takeOver });
    expect(taken).toEqual([disk]);
  });
});

describe('a paused collector', () => {
  it('is harmless when it resumes with its stale view', async () => {
    const { fixture, disk, base } = await sharedDisk();
    await fixture.map(disk).checkpoint();
    fixture.remove(base);
    let wakeUp = (): void => undefined;
    const asleep = new Promise<void>((resolve) => {
      wakeUp = resolve;
    });
    const paused = fixture.collection();
    fixture.onSweep = () => asleep;
    const run = paused.run();
    while (paused.progress.phase !== 'sweeping') await new Promise((resolve) => setImmediate(resolve));
    fixture.onSweep = async () => undefined;
    // Another cycle, another snapshot, a clone of it that outlives it, a change of owner, and new data everywhere.
    await fixture.write(disk, 1, 8);
    const second = await fixture.snapshot(disk, 'second');
    const clone = fixture.clone(second, 'clone');
    await fixture.open(clone);
    await fixture.write(clone, 3, 9);
    await fixture.release(disk);
    await fixture.open(disk);
    await fixture.write(disk, 2);
    fixture.remove(second);
    await fixture.collect();
    const before = await fixture.stored();
    wakeUp();
    await run;
    expect(await fixture.stored()).toEqual(before);
    expect(paused.progress.freedObjects).toBe(0);
  });

  it('stops on request', async () => {
    const { fixture } = await sharedDisk();
    const collection = fixture.collection();
    fixture.onLook = async () => collection.stop();
    await expect(collection.run()).rejects.toMatchObject({ code: 'unavailable' });
  });
});
