/** Verifies a map: reads every page, and checks that no block object is missing or truncated. Repairs nothing. */
import { ArchipelagoError, type Generation, type PageRef } from '../../base/index.ts';
import type { BlockStore, ObjectName } from '../../blocker/index.ts';
import { decodeHeader, PageWalk } from '../../mapper/index.ts';
import { logOf } from '../../registry/generations.ts';
import type { VolumeRecord } from '../../registry/index.ts';

export const MAX_PROBLEMS = 1000;
/** Concurrent existence checks. */
const PARALLEL = 16;

export interface CheckResult {
  readonly blocks: number;
  readonly pages: number;
  readonly problems: string[];
}

export interface CheckMonitor {
  /** Stops the check, which then throws the reason. */
  readonly signal: AbortSignal;
  progress(doneBlocks: number, totalBlocks: number): void;
}

/** A block object, and the index of the block that refers to it. */
interface Reference extends ObjectName {
  readonly block: number;
  /** False for a base. Each block has one own object. */
  readonly isOwn: boolean;
}

/** A map and the constraints that it must satisfy. */
export interface CheckedMap {
  readonly root: PageRef | null;
  readonly sizeBytes: number;
  readonly blockSizeBytes: number;
  /** Generations that other volumes write, each with the name of one such volume. */
  readonly writtenElsewhere: ReadonlyMap<Generation, string>;
}

/**
 * Checks the map from its root. Its pages and block objects must not be changed or removed meanwhile. Memory use is
 * proportional to the block objects of one page.
 */
export async function checkMap(store: BlockStore, map: CheckedMap, monitor?: CheckMonitor): Promise<CheckResult> {
  const { root, sizeBytes, blockSizeBytes, writtenElsewhere } = map;
  const problems: string[] = [];
  const note = (problem: string): void => {
    if (problems.length < MAX_PROBLEMS) problems.push(problem);
  };
  let pages = 0;
  let objects: Reference[] = [];
  const totalBlocks = root?.blocks ?? 0;
  let checked = 0;
  const advance = (count: number): void => {
    checked += count;
    monitor?.signal.throwIfAborted();
    monitor?.progress(checked, totalBlocks);
  };
  const walk = new PageWalk({
    page: () => pages++,
    object: (generation: Generation, index: number, block: number) => {
      objects.push({ generation, index, block, isOwn: objects.at(-1)?.block !== block });
      const writer = writtenElsewhere.get(generation);
      if (writer !== undefined)
        note(`block ${block}: its object of generation ${generation} may be changed by volume '${writer}'`);
    },
  });
  walk.add(root);
  for (let page = walk.next(); page !== null; page = walk.next()) {
    advance(0);
    const place = `page ${page.generation}/${page.sequence}, from block ${page.first} on`;
    try {
      walk.supply(page, await store.readPage(page.generation, page.sequence));
    } catch (error) {
      const failure = ArchipelagoError.from(error, place);
      if (failure.code === 'not-found') walk.skip();
      else if (failure.code !== 'corrupt') throw failure;
      note(`${place}: ${failure.message}`);
      advance(page.blocks);
    }
    await checkObjects(store, objects, Math.ceil(sizeBytes / blockSizeBytes), note, advance);
    objects = [];
  }
  return { blocks: totalBlocks, pages, problems };
}

/**
 * Returns the generations whose block objects the given volumes may change in place, according to the registry and
 * their headers. A generation has one writer, so no other map may reference these. A header may list too many
 * generations if its volume has been snapshotted since, but never a generation of that snapshot, because the header is
 * replaced before the snapshot exists.
 */
export async function writtenGenerations(
  store: BlockStore,
  volumes: readonly VolumeRecord[],
  signal?: AbortSignal,
): Promise<Map<Generation, string>> {
  const written = new Map<Generation, string>();
  const add = async (record: VolumeRecord): Promise<void> => {
    signal?.throwIfAborted();
    const { name, openGenerations } = record;
    const log = logOf(record);
    const bytes = await store.readHeader(log);
    for (const generation of openGenerations) written.set(generation, name);
    if (bytes === null) return;
    try {
      for (const generation of decodeHeader(bytes, log).header.liveGenerations) written.set(generation, name);
    } catch (error) {
      // A check of that volume reports the damage.
      if (!(error instanceof ArchipelagoError)) throw error;
    }
  };
  for (let at = 0; at < volumes.length; at += PARALLEL) await Promise.all(volumes.slice(at, at + PARALLEL).map(add));
  return written;
}

async function checkObjects(
  store: BlockStore,
  objects: readonly Reference[],
  endIndex: number,
  note: (problem: string) => void,
  advance: (count: number) => void,
): Promise<void> {
  for (let at = 0; at < objects.length; at += PARALLEL) {
    const some = objects.slice(at, at + PARALLEL);
    const found = await Promise.all(some.map((name) => store.objectExists(name)));
    const truncated = store.lengths && (await Promise.all(some.map((name) => store.lengths!.isTruncated(name))));
    some.forEach(({ generation, index, block, isOwn }, place) => {
      const object = index === block ? 'object' : `object ${index}`;
      if (!found[place]) note(`block ${block}: its ${object} of generation ${generation} is missing`);
      if (truncated?.[place]) note(`block ${block}: its ${object} of generation ${generation} is truncated`);
      if (isOwn && block >= endIndex) note(`block ${block}: beyond the end of the volume`);
    });
    advance(some.filter(({ isOwn }) => isOwn).length);
  }
}
