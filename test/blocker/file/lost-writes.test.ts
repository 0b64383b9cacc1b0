/**
 * Write-back failures on a simulated disk, after which the page cache drops the data. Every loss is reported, and later
 * writes are safe again.
 */
import { beforeEach, expect, it } from 'vitest';
import { FileBackend } from '../../../chaos/sim/file/backend.ts';
import type { SteppedStore } from '../../../chaos/sim/volume/setting.ts';
import { nextTurn, type Prng, silentLog } from '../../../src/base/index.ts';
import type { FileVolumeStore } from '../../../src/blocker/file/volume-store.ts';
import type { Takeover, VolumeStore } from '../../../src/blocker/index.ts';
import { OpenMap, PageCache } from '../../../src/mapper/index.ts';
import { openTaken } from '../../../src/volume/index.ts';
import {
  done,
  epochOf,
  expectBytes,
  expectCode,
  generationOf,
  pattern,
  volumeId,
} from '../../contract/store-support.ts';

const generation = generationOf(1);
/** A write of this size is never synchronous. */
const LARGE = 1 << 17;
/** The worst power failure: all unsynced data is lost, and the host reboots. */
const WORST = { chance: () => false, below: () => 0 } as unknown as Prng;

let ground: FileBackend;
let store: SteppedStore;

beforeEach(() => {
  ground = new FileBackend({ losesWrites: true });
  store = ground.open(1);
});

/** Steps the simulated process until `work` settles. */
async function now<Result>(work: Promise<Result>): Promise<Result> {
  let isInFlight = true;
  const end = () => {
    isInFlight = false;
  };
  work.then(end, end);
  while (isInFlight) {
    store.step();
    await nextTurn();
  }
  return work;
}

function nextProcess(): void {
  store.die();
  store = ground.open(1);
}

function loseWrites(): void {
  for (const file of ground.disk.files()) if (file.failWriteBack()) file.forget();
}

const takeOver = (epoch: number, clean = false): Promise<Takeover> =>
  now(store.takeOver(volumeId(1), epochOf(epoch), clean));
const create = (its: VolumeStore, index: number) =>
  now(done((waiter) => its.object(generation, index).create(0, pattern(index, 512), waiter)));
const fence = (its: VolumeStore, index: number) => now(done((waiter) => its.object(generation, index).fence(waiter)));

async function read(its: VolumeStore, index: number): Promise<Uint8Array> {
  const into = new Uint8Array(512);
  await now(done((waiter) => its.object(generation, index).read(0, into, waiter)));
  return into;
}

it('reports a loss to the owner that fences the object', async () => {
  const { store: its } = await takeOver(1);
  await create(its, 1);
  loseWrites();
  await expectCode(fence(its, 1), 'io-error');
  await expectCode(now(its.sync()), 'io-error');
});

it('reports a loss to the owner that fences an adopted object', async () => {
  const { store: before } = await takeOver(1);
  await create(before, 1);
  const unsynced = before.unsynced();
  await now(before.close());
  const { store: its } = await takeOver(2, true);
  its.adoptUnsynced(unsynced);
  await read(its, 1);
  loseWrites();
  await expectCode(fence(its, 1), 'io-error');
});

it('reports a loss to the next owner, although the previous one has closed its files', async () => {
  const { store: before } = await takeOver(1);
  await create(before, 1);
  const unsynced = before.unsynced();
  const release = store.hold?.(unsynced).release;
  await now(before.close());
  loseWrites();
  const { store: its } = await takeOver(2, true);
  its.adoptUnsynced(unsynced, release);
  await expectCode(now(its.sync()), 'io-error');
});

it('fails a write that was in flight during the failed sync', async () => {
  const held: (() => void)[] = [];
  ground = new FileBackend({
    losesWrites: true,
    plant: (calls) => {
      const { write } = calls;
      calls.write = (...call) =>
        call[1].byteLength === LARGE && call[2] === 0 ? held.push(() => write(...call)) : write(...call);
    },
  });
  store = ground.open(1);
  const { store: its } = await takeOver(1);
  for (const index of [1, 2]) await create(its, index);
  await now(its.sync());
  await create(its, 3);
  const object = its.object(generation, 1);
  const late = done((waiter) => object.write(0, pattern(4, LARGE), waiter));
  loseWrites();
  await expectCode(now(its.sync()), 'io-error');
  for (const go of held) go();
  await expectCode(now(late), 'io-error');
});

it("reports a loss to the next owner if it includes the volume's first log", async () => {
  const { store: its } = await takeOver(1);
  await now(done((waiter) => its.appendJournal(0, 0, pattern(1, 100), waiter)));
  loseWrites();
  nextProcess();
  expect((await takeOver(2)).lost).toMatchObject({ epoch: 1 });
});

it('keeps the objects of a failed sync in the record of lost writes after a second failure', async () => {
  const { store: its } = await takeOver(1);
  await now(its.sync());
  await create(its, 1);
  loseWrites();
  await expectCode(now(its.sync()), 'io-error');
  (its as FileVolumeStore).syncFailed(new Error('another sync was in flight'));
  nextProcess();
  expect((await takeOver(2)).lost).toEqual({ epoch: 1, objects: [{ generation, index: 1 }] });
});

it('loses no data that was written after the loss was reported', async () => {
  const failed = await takeOver(1);
  await create(failed.store, 1);
  loseWrites();
  await expectCode(now(failed.store.sync()), 'io-error');
  nextProcess();
  await create((await takeOver(2)).store, 2);
  nextProcess();
  await now((await takeOver(3)).store.sync());
  store.die();
  ground.losePower(WORST);
  store = ground.open(1);
  expectBytes(await read((await takeOver(4)).store, 2), pattern(2, 512));
});

it('loses no record that was appended after the loss was reported', async () => {
  const openMap = async (number: number): Promise<OpenMap> => {
    const [epoch, naming] = [epochOf(number), { generation: generationOf(number) }];
    const takeover = await takeOver(number);
    const common = {
      blockStore: store,
      volume: volumeId(1),
      initialRoot: null,
      bootId: 'boot',
      cache: new PageCache(),
      log: silentLog,
    };
    return now(openTaken(OpenMap.open, { ...common, takeover, epoch, naming }));
  };
  const failed = await openMap(1);
  await now(failed.flush());
  await create(failed.store, 1);
  loseWrites();
  await expectCode(now(failed.flush()), 'io-error');
  nextProcess();
  await now((await openMap(2)).recordChange({ kind: 'plain', index: 7, generation }));
  nextProcess();
  expect((await openMap(3)).pages.generationOf(7)).toBe(generation);
});

it('keeps the visible part of a failed write once it has been synced', async () => {
  ground = new FileBackend({
    plant: (calls) => {
      const { write } = calls;
      // The first half is written, and then the disk is full.
      calls.write = (fd, data, offset, length, position, done) => {
        if (position === 0 && length >= LARGE / 2) write(fd, data, offset, LARGE / 2, position, done);
        else done(Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' }), 0);
      };
    },
  });
  store = ground.open(1);
  const { store: its } = await takeOver(1);
  await create(its, 1);
  await now(its.sync());
  const large = pattern(2, LARGE);
  await expectCode(now(done((waiter) => its.object(generation, 1).write(0, large, waiter))), 'no-space');
  expectBytes(await read(its, 1), large.subarray(0, 512));
  await now(its.sync());
  store.die();
  ground.losePower(WORST);
  store = ground.open(1);
  expectBytes(await read((await takeOver(2)).store, 1), large.subarray(0, 512));
});

it('does not let GC settle a copy whose write-back error went to an owner that could not record it', async () => {
  const { store: first } = await takeOver(1);
  await now(first.writeHeader(pattern(1, 512)));
  nextProcess();
  const { store: second } = await takeOver(2);
  for (const file of ground.disk.files()) ground.disk.failWriteBack(file);
  store.faults.noSpace = 1;
  await expectCode(now(second.sync()), 'io-error');
  nextProcess();
  await expectCode(now(store.readLog(volumeId(1))), 'io-error');
  store.die();
  ground.losePower(WORST);
  store = ground.open(1);
  expectBytes((await takeOver(3)).header!, pattern(1, 512));
});
