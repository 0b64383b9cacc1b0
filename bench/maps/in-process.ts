/** The map alone, on the file store: the time to open a large map, and its size in memory and on disk. */
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { sleep } from '../../chaos/process/wait.ts';
import { type Epoch, type Generation, type PageRef, Prng, silentLog, type VolumeId } from '../../src/base/index.ts';
import { pagePath } from '../../src/blocker/file/layout.ts';
import { type BlockStore, openFileStore } from '../../src/blocker/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { OpenMap, PageCache, PageWalk } from '../../src/mapper/index.ts';
import type { BenchResult } from '../main.ts';
import { figure, note } from '../support/figures.ts';
import { median } from '../support/processes.ts';

const MILLION = 1_000_000;
const OPENS = 100;
const BLOCK_BYTES = 4 << 20;
const TOUCHED = 10_000;
const SIZES = [
  ['64 GiB', 64 * 2 ** 30],
  ['1 TiB', 2 ** 40],
  ['1 PiB', 2 ** 50],
] as const;
const TEN_TIB_BLOCKS = (10 * 2 ** 40) / BLOCK_BYTES;

setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;

/** Returns the bytes that the process retains. */
export async function measureMemory(): Promise<number> {
  // Collects repeatedly, with an event loop iteration in between, so that finalizers have run.
  for (let i = 0; i < 3; i++) {
    collect();
    await sleep(20);
  }
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

export class Volume {
  private epoch = 0;
  private generation = 0;
  private sequence = 0;
  private readonly id: VolumeId;
  private readonly store: BlockStore;

  constructor(store: BlockStore, id: number) {
    this.store = store;
    this.id = id as VolumeId;
  }

  /** Opens the map with an empty cache: as after a handover or, the first time, as its first owner. */
  async open(clean: boolean): Promise<OpenMap> {
    const { store, id } = this;
    const epoch = ++this.epoch as Epoch;
    const takeover = await store.takeOver(id, epoch, clean);
    return OpenMap.open({
      blockStore: store,
      takeover,
      volume: id,
      epoch,
      initialRoot: null,
      naming: clean
        ? { nextPageSequence: this.sequence }
        : { generation: (id * 1000 + ++this.generation) as Generation },
      bootId: 'boot',
      cache: new PageCache(),
      log: silentLog,
    });
  }

  /** Builds a map of a million blocks from journal records. The block objects do not exist. */
  async fill(index: (place: number) => number): Promise<PageRef> {
    const map = await this.open(false);
    for (let place = 0; place < MILLION; place += 1000) {
      const changes: Promise<void>[] = [];
      for (let i = place; i < place + 1000; i++)
        changes.push(map.recordChange({ kind: 'plain', index: index(i), generation: map.naming }));
      await Promise.all(changes);
    }
    const root = (await map.checkpoint()) as PageRef;
    await map.drain();
    this.sequence = map.pageSequence;
    await map.close();
    return root;
  }
}

export const openStore = (directory: string) =>
  openFileStore({ directory, clusterId: 'bench', clock: systemClock, sharedDirectory: false });

export async function measureOpening(directory: string): Promise<BenchResult[]> {
  const store = await openStore(join(directory, 'opening'));
  const volume = new Volume(store, 1);
  const prng = new Prng(1);
  await volume.fill(() => prng.below(TEN_TIB_BLOCKS));
  // The first run is a warm-up.
  const warm = await volume.open(true);
  const before = await measureMemory();
  const [times, maps]: [number[], OpenMap[]] = [[], []];
  for (let open = 0; open < OPENS; open++) {
    const began = performance.now();
    maps.push(await volume.open(true));
    times.push(performance.now() - began);
  }
  const bytes = ((await measureMemory()) - before) / maps.length;
  const unclean: number[] = [];
  for (let open = 0; open < 10; open++) {
    const began = performance.now();
    maps.push(await volume.open(false));
    unclean.push(performance.now() - began);
  }
  note(
    'Opening a map of 10 TiB with a million blocks (its records made by themselves, without objects): ' +
      'takeover and OpenMap.open, file store',
  );
  const results = [
    figure('open after a handover, p50 of 100', median(times), null, 'ms', { of: 'ours', limit: 100 }),
    figure('open after a death, p50 of 10', median(unclean), null, 'ms', { of: 'ours', limit: 100 }),
    figure('memory of an open map until it is used, mean of 100', bytes / 1024, null, 'KiB', {
      of: 'ours',
      limit: 1024,
    }),
  ];
  for (const map of [warm, ...maps]) await map.close();
  await store.close();
  return [...results, ...(await measureTouched(directory))];
}

/** Shows that memory use depends on the accessed blocks, not on the volume's size. */
async function measureTouched(directory: string): Promise<BenchResult[]> {
  const results: BenchResult[] = [];
  for (const layout of ['in order', 'spread']) {
    let smallest = 0;
    for (const [name, bytes] of SIZES) {
      const store = await openStore(join(directory, `touched-${layout}-${bytes}`));
      const map = await new Volume(store, 1).open(false);
      const step = layout === 'spread' ? bytes / BLOCK_BYTES / TOUCHED : 1;
      for (let place = 0; place < TOUCHED; place++)
        map.record({ kind: 'plain', index: Math.floor(place * step), generation: map.naming }, null);
      await map.checkpoint();
      const perBlock = map.pages.tree.bytes / TOUCHED;
      smallest ||= perBlock;
      const bar = layout === 'in order' ? ({ of: 'ratio', limit: 1.2 } as const) : null;
      results.push(
        figure(`memory of the map a block touched, ${TOUCHED} ${layout}, ${name}`, perBlock, smallest, 'B', bar),
      );
      await map.close();
      await store.close();
    }
  }
  return results;
}

export async function measureSize(directory: string): Promise<BenchResult[]> {
  note(
    'Bytes of map a block on the disk, a million blocks; ' +
      'allocated is what the files of the pages take, in blocks of the file system',
  );
  const prng = new Prng(1);
  const places = [
    ['in order', (place: number) => place, 16],
    ['at random within 10 TiB', () => prng.below(TEN_TIB_BLOCKS), null],
  ] as const;
  const results: BenchResult[] = [];
  for (const [name, index, limit] of places) {
    const path = join(directory, `size-${results.length}`);
    const store = await openStore(path);
    const root = await new Volume(store, 1).fill(index);
    const { bytes, allocated } = await sizeOf(store, path, root);
    const bar = limit === null ? null : ({ of: 'ours', limit } as const);
    results.push(figure(`map, ${name}, bytes a block`, bytes / root.blocks, null, 'B', bar));
    results.push(figure(`map, ${name}, allocated bytes a block`, allocated / root.blocks, null, 'B', bar));
    await store.close();
  }
  return results;
}

/** Returns the size of the pages that are reachable from the root. */
export async function sizeOf(
  store: BlockStore,
  path: string,
  root: PageRef,
): Promise<{ bytes: number; allocated: number }> {
  let [bytes, allocated] = [0, 0];
  const walk = new PageWalk({ page: () => undefined, object: () => undefined });
  walk.add(root);
  for (let page = walk.next(); page !== null; page = walk.next()) {
    const data = await store.readPage(page.generation, page.sequence);
    bytes += data.byteLength;
    allocated += statSync(pagePath(path, page.generation, page.sequence)).blocks * 512;
    walk.supply(page, data);
  }
  return { bytes, allocated };
}
