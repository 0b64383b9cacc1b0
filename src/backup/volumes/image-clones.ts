/** Restores the clones of one object. Each version of the image gets a temporary base, which its clones share. */

import { BoundedMap, forEachBounded } from '../../base/index.ts';
import { ChunkCache } from '../chunks/cache.ts';
import { ChunkReader } from '../chunks/reader.ts';
import { hasCode } from '../target/errors.ts';
import { type BranchRestorer, isLocalFailure, PARALLEL_BRANCHES } from './branch-restorer.ts';
import { checksumsOf, chooseProbes, countEqualPages, type Fingerprint, groupByVersion } from './fingerprints.ts';
import type { Branch } from './lineage.ts';
import type { PlannedItem } from './plan.ts';
import { readWindow, sampleOf, type Window, windowKey } from './reading.ts';

/** The number of existing relatives that are considered as the seed of a version. */
const MAX_SEEDS = 16;
const CACHED_PROBES = 1024;

/** The branches must have the same block size. `family` has all items that descend from the object. */
export async function restoreImageClones(
  file: string,
  branches: readonly Branch[],
  family: readonly PlannedItem[],
  restorer: BranchRestorer,
): Promise<void> {
  const prober = new Prober(chooseProbes(await restorer.readSamples(branches.map(({ first }) => first))), restorer);
  const object = await prober.probeObject(file, branches[0]!.first);
  await forEachBounded(branches, PARALLEL_BRANCHES, ({ first }) => prober.probe(first));
  const prints = new Map<Branch, Fingerprint>();
  for (const branch of branches) prints.set(branch, await prober.probe(branch.first));
  for (const clones of groupByVersion(prints, object ? [object] : [])) {
    const scoreOf = (print: Fingerprint) =>
      clones.reduce((sum, clone) => sum + countEqualPages(print, prints.get(clone)!), 0);
    let best = { seed: null as PlannedItem | null, score: object ? scoreOf(object) : 0 };
    const present = family.filter(({ localId }) => localId !== null);
    for (const seed of sampleOf(present, MAX_SEEDS)) {
      const score = scoreOf(await prober.probe(seed));
      if (score > best.score) best = { seed, score };
    }
    const base: Branch = {
      steps: [{ snapshot: null, clones }],
      volume: null,
      first: clones[0]!.first,
      hasOrigin: false,
    };
    // The probes may have missed what a small image has in common with its only clone.
    if (object !== null && best.seed === null && (best.score > 0 || branches.length === 1))
      await restorer.restore([base], { source: { file } });
    else await restorer.restoreFromSeed([base], best.seed);
  }
}

class Prober {
  private readonly probes: readonly Window[];
  private readonly restorer: BranchRestorer;
  private readonly prints = new Map<PlannedItem, Fingerprint>();
  private readonly checksums = new BoundedMap<string, number[]>(CACHED_PROBES);

  constructor(probes: readonly Window[], restorer: BranchRestorer) {
    this.probes = probes;
    this.restorer = restorer;
  }

  async probe(item: PlannedItem): Promise<Fingerprint> {
    const known = this.prints.get(item);
    if (known !== undefined) return known;
    const [disk = { header: item.header, table: new Map() }] = await this.restorer.readSamples([item]);
    const cache = new ChunkCache(new ChunkReader(this.restorer.context, this.probes.length));
    const print = await this.collect(async (window) => {
      const key = `${window.offset} ${windowKey(disk, window)}`;
      const checksums = this.checksums.get(key) ?? checksumsOf(await readWindow(disk, window, cache));
      this.checksums.set(key, checksums);
      return checksums;
    });
    this.prints.set(item, print);
    return print;
  }

  /** Returns null if the object cannot be cloned in the place of this item. */
  async probeObject(file: string, { header, result }: PlannedItem): Promise<Fingerprint | null> {
    try {
      return await this.restorer.stage({ ...header, name: result.name }, { source: { file } }, (hidden) =>
        this.collect(async (window) => checksumsOf(await hidden.read(window))),
      );
    } catch (error) {
      // A node without an object gateway cannot unpack an image. An outage also fails the next request.
      if (!isLocalFailure(error) && !hasCode(error, 'unavailable', 'no-space')) throw error;
      if (error.code !== 'not-found') result.warnings.push(`it shares no blocks with ${file}: ${error.message}`);
      return null;
    }
  }

  private async collect(read: (window: Window) => Promise<number[]>): Promise<Fingerprint> {
    const checksums: number[] = [];
    for (const window of this.probes) checksums.push(...(await read(window)));
    return Uint32Array.from(checksums);
  }
}
