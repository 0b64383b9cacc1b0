/**
 * An entry does not distinguish holes from data. A guest that discards its free space after every snapshot therefore
 * makes sources look mostly dead, although they have lost only holes. Merging those would copy their data each time.
 */
import { isZero } from '../../base/index.ts';
import { mayBeBadSector } from '../../blocker/index.ts';
import { countUnits, sameObject, sourceAt, UNITS } from '../../mapper/index.ts';
import { type ComposedBlock, readExtents } from './composed-reads.ts';
import type { MergeCandidate, MergeSource } from './merge-candidates.ts';

export const SAMPLED_UNITS = 32;

/** Clears `isMostlyDead` where a sample disproves it, or else returns the same candidate. Needs a locked block. */
export async function checkDeadData(
  block: ComposedBlock,
  candidate: MergeCandidate,
  unitBytes: number,
): Promise<MergeCandidate> {
  let { sources } = candidate;
  for (const [place, source] of candidate.sources.entries()) {
    if (source.isMostlyDead && !(await hasDeadData(block, source, unitBytes)))
      sources = sources.with(place, { ...source, isMostlyDead: false });
  }
  return sources === candidate.sources ? candidate : { ...candidate, sources };
}

/** Half of the units that a merge would copy suffice, which allows for the sampling error. */
async function hasDeadData(block: ComposedBlock, name: MergeSource, unitBytes: number): Promise<boolean> {
  const { entry } = block;
  const source = entry.sources.findIndex((each) => sameObject(each, name));
  if (source < 0) return false;
  const others = [...Array(UNITS).keys()].filter((unit) => sourceAt(entry, unit) !== source);
  const stride = Math.ceil(others.length / SAMPLED_UNITS);
  const extents = others.filter((_, place) => place % stride === 0).map((first) => ({ source, first, end: first + 1 }));
  const samples = await readExtents(block, extents, unitBytes).catch((error: unknown) => {
    if (mayBeBadSector(error)) return null;
    throw error;
  });
  // A hole has no bad sector, and the merge does not read these units.
  if (samples === null) return true;
  const deadUnits = samples.filter(({ bytes }) => !isZero(bytes)).length * stride;
  return 2 * deadUnits >= countUnits(entry)[source]!;
}
