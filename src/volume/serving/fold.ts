/** Reads the sources that a first write folds into its new object. The caller has exclusive access to the block. */
import { type ArchipelagoError, settleAll } from '../../base/index.ts';
import type { ObjectRange } from '../../blocker/index.ts';
import { countUnits, extentsOf, type UnitRange } from '../../mapper/index.ts';
import type { Block } from './block.ts';
import { readExtents } from './composed-reads.ts';
import type { CopyRules } from './copy-rules.ts';
import { MAX_FOLDED_UNITS, selectFold } from './fold-policy.ts';
import { isUnreadable, knownDamageError } from './known-damage.ts';
import { withoutZeros } from './own-object.ts';

export interface Fold {
  readonly units: readonly UnitRange[];
  /** The content of those units, except for zeros. */
  readonly data: readonly ObjectRange[];
}

export const NO_FOLD: Fold = { units: [], data: [] };

/** Leaves out the `written` units. Other sources replace those that are missing, damaged or unreadable. */
export async function readFold(rules: CopyRules, block: Block, written: UnitRange): Promise<Fold> {
  const { entry } = block;
  const remaining = [...extentsOf(entry, 0, written.first), ...extentsOf(entry, written.end)];
  const errors = new Map<number, ArchipelagoError>();
  for (const [source, name] of entry.sources.entries())
    if (block.damage.has(name)) errors.set(source, knownDamageError(name));
  for (;;) {
    const sources = selectSources(rules, block, written, (source) => !errors.has(source));
    if (sources === null) throw errors.values().next().value;
    const data: ObjectRange[] = [];
    const read = async (source: number) => {
      const extents = remaining.filter((extent) => extent.source === source);
      try {
        for (const range of await readExtents(block, extents, rules.unitBytes))
          data.push(...withoutZeros(range, rules.granuleBytes));
      } catch (error) {
        if (!isUnreadable(error)) throw error;
        errors.set(source, error);
      }
    };
    await settleAll(sources.map(read));
    if (sources.some((source) => errors.has(source))) continue;
    return { units: remaining.filter(({ source }) => sources.includes(source)), data };
  }
}

function selectSources(
  rules: CopyRules,
  { entry, index }: Block,
  written: UnitRange,
  isReadable: (source: number) => boolean,
): number[] | null {
  const isSound = (source: number) => isReadable(source) && rules.mayCopyFrom(entry.sources[source]!);
  const units = countUnits(entry);
  const hasSmallSound = units.some((count, source) => count <= MAX_FOLDED_UNITS && isSound(source));
  const sound = selectFold(entry, written, (source) => hasSmallSound && isSound(source));
  if (sound !== null) return sound;
  // The scrub still tracks these sources after their healing. Avoiding them would copy most of the block after each
  // snapshot. The other sources stay in the entry, so the scrub keeps naming the volume.
  const smallest = selectFold(entry, written, isReadable)?.[0];
  if (smallest === undefined) return null;
  if (isSound(smallest)) return [smallest];
  rules.log.warn(
    { block: index, generation: entry.sources[smallest]!.generation },
    'copying from a block object on the damage record: the block has no small sound source to fold',
  );
  return [smallest];
}
