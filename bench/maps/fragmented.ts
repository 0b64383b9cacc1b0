/**
 * The worst case of a map, on the file store: every block has eight sources, which alternate with each unit. The block
 * objects do not exist.
 */
import { rejects } from 'node:assert/strict';
import { ArchipelagoError, forEachBounded, type Generation, nextTurn, Prng } from '../../src/base/index.ts';
import { type BlockEntry, MAX_SOURCES, plainEntry, withUnits } from '../../src/mapper/core/entry.ts';
import { extentFormBytes, readExtentForm, writeExtentForm } from '../../src/mapper/core/entry-codec.ts';
import { UNITS } from '../../src/mapper/core/layout.ts';
import { entryChange } from '../../src/mapper/core/types.ts';
import type { OpenMap } from '../../src/mapper/index.ts';
import type { BenchResult } from '../main.ts';
import { figure, note } from '../support/figures.ts';
import { median } from '../support/processes.ts';
import { measureMemory, openStore, sizeOf, Volume } from './in-process.ts';

const MIB = 2 ** 20;
/** 1 TiB. */
const BLOCKS = 2 ** 18;
const QUEUE_DEPTH = 32;
const SNAPSHOTS = 5;
const MEMORY_SAMPLES = 16;
const WRITES_PER_SAMPLE = 256;
/** The bounds of ADR 42. */
const MAP_LIMIT_MIB = 138;
const MEMORY_LIMIT_MIB = 240;

/** Returns a source of entries that share no memory. Each `round` has other ones. */
function fragmentedEntries(round: number): (index: number) => BlockEntry {
  const objectOf = (source: number) => ({ generation: (1e6 + round * MAX_SOURCES + source) as Generation, index: 0 });
  let entry = plainEntry(objectOf(0));
  for (let source = 1; source < MAX_SOURCES; source++) {
    const units = Array.from({ length: UNITS / MAX_SOURCES }, (_, at) => at * MAX_SOURCES + source);
    entry = withUnits(
      entry,
      objectOf(source),
      units.map((first) => ({ first, end: first + 1 })),
    );
  }
  const view = new DataView(new ArrayBuffer(extentFormBytes(entry)));
  writeExtentForm(view, 0, entry);
  return (index) => readExtentForm(view, 0, view.byteLength, index)!;
}

class Writer {
  private readonly map: OpenMap;
  private readonly prng = new Prng(1);
  private round = 0;

  constructor(map: OpenMap) {
    this.map = map;
  }

  write(indexes: Iterable<number>): Promise<void> {
    const entryAt = fragmentedEntries(this.round++);
    return forEachBounded(indexes, QUEUE_DEPTH, async (index) => {
      await this.map.pages.load(index);
      await this.map.recordChange(entryChange(index, entryAt(index)));
      // A guest's requests arrive through the event loop.
      await nextTurn();
    });
  }

  scatter(length: number): Promise<void> {
    return this.write(Array.from({ length }, () => this.prng.below(BLOCKS)));
  }
}

/** Returns the median time for which a snapshot point stops I/O. A busy guest writes until that moment. */
async function measurePause(map: OpenMap, writer: Writer, isBusy: boolean): Promise<number> {
  const pausesMs: number[] = [];
  for (let snapshot = 0; snapshot < SNAPSHOTS; snapshot++) {
    await writer.scatter(WRITES_PER_SAMPLE);
    let isPrepared = false;
    const prepared = map.shortenJournal().finally(() => {
      isPrepared = true;
    });
    while (isBusy && !isPrepared) await writer.scatter(QUEUE_DEPTH);
    await prepared;
    const beganMs = performance.now();
    const { durable } = await map.createSnapshotPoint((map.naming + 1) as Generation);
    pausesMs.push(performance.now() - beganMs);
    await durable;
  }
  return median(pausesMs);
}

export async function measureFragmented(directory: string): Promise<BenchResult[]> {
  note(`A fully fragmented map of 1 TiB, with random changes at depth ${QUEUE_DEPTH}`);
  const store = await openStore(directory);
  const emptyBytes = await measureMemory();
  const map = await new Volume(store, 1).open(false);
  const writer = new Writer(map);
  await writer.write(new Array(BLOCKS).keys());
  const { bytes, allocated } = await sizeOf(store, directory, (await map.checkpoint())!);
  let peakBytes = 0;
  for (let sample = 0; sample < MEMORY_SAMPLES; sample++) {
    await writer.scatter(WRITES_PER_SAMPLE);
    peakBytes = Math.max(peakBytes, await measureMemory());
  }
  const quietMs = await measurePause(map, writer, false);
  const busyMs = await measurePause(map, writer, true);
  const full = new ArchipelagoError('no-space', 'the benchmark refuses all pages');
  map.store.writePage = () => Promise.reject(full);
  await rejects(writer.scatter(MEMORY_SAMPLES * WRITES_PER_SAMPLE), full);
  const failingBytes = await measureMemory();
  await map.close();
  await store.close();
  const sizeBar = { of: 'ours', limit: MAP_LIMIT_MIB } as const;
  const memoryBar = { of: 'ours', limit: MEMORY_LIMIT_MIB } as const;
  return [
    figure('fragmented map, size', bytes / MIB, null, 'MiB', sizeBar),
    figure('fragmented map, allocated', allocated / MIB, null, 'MiB', sizeBar),
    figure(`owner's memory, peak of ${MEMORY_SAMPLES} samples`, (peakBytes - emptyBytes) / MIB, null, 'MiB', memoryBar),
    figure("owner's memory while checkpoints fail", (failingBytes - emptyBytes) / MIB, null, 'MiB', memoryBar),
    figure(`snapshot pause after writes, p50 of ${SNAPSHOTS}`, quietMs, null, 'ms', null),
    figure(`snapshot pause during writes, p50 of ${SNAPSHOTS}`, busyMs, null, 'ms', null),
  ];
}
