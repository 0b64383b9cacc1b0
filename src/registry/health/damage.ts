/**
 * The damage record: the block objects that have failed a verification. It is in the registry because every node must
 * evict a healed block from its caches, however late it applies the change. An entry keeps no block from GC.
 */
import { z } from 'zod';
import { hex16, PAST_FEATURES, wasEnabled } from '../../base/index.ts';
import { command } from '../command.ts';
import { counter, type Frozen, generation } from '../records.ts';
import type { State } from '../state.ts';
import type { ScrubRecord } from './scrub.ts';

/** At this limit, a new entry replaces one of a healed block. If there is none, the block is not recorded. */
export const MAX_DAMAGE_ENTRIES = 10_000;
export const MAX_DROP_ID = 2 ** 47;
/** An entry keeps its latest samples, which are those of at least two healings. */
const MAX_SAMPLES = 4096;

const name = z.strictObject({ generation, index: counter });

const report = name.extend({
  /** The block hash of the right content. Without it, no copy can be trusted to heal the block. */
  sha256: z.string().nullable(),
  /** Without `sha256`: the digest that has failed. It may cover other blocks too, so this one may be intact. */
  failedDigest: z.string().nullable(),
  /**
   * Some damaged sectors, taken before the block is healed, which identify copies of the damage. Each is the sector's
   * number times 2^32, plus the first 32 bits of its SHA-256.
   */
  samples: z.array(counter).optional(),
});

export const damageEntry = report.extend({
  /** The number of the latest scrub when the block was last seen in use. */
  run: counter,
  /** A healed block keeps its entry, whose hash overrules that of a snapshot which was hashed during the damage. */
  isHealed: z.boolean(),
  /** Volumes from this id on were created after the last healing. */
  nextVolumeId: counter.optional(),
});

export type DamageReport = Frozen<z.output<typeof report>>;
export type DamageEntry = Frozen<z.output<typeof damageEntry>>;

export const damageKey = ({ generation, index }: z.output<typeof name>): string =>
  `d/${hex16(generation)}/${hex16(index)}`;

/** False once the block is healed, or a complete scrub has found nothing that uses it. */
export const isDamageInUse = ({ isHealed, run }: DamageEntry, { last }: ScrubRecord): boolean =>
  !isHealed && run >= (last?.run ?? 0);

/** A failed digest may cover other blocks too. A truncated block has none. */
export const isDamageCertain = ({ sha256, failedDigest }: DamageReport): boolean =>
  sha256 !== null || failedDigest === null;

/** True while the scrub looks for the block's users: until it is healed, and afterwards for copies of its damage. */
export const isDamageTracked = ({ isHealed, samples }: DamageEntry): boolean => !isHealed || samples !== undefined;

export type Healing = Pick<DamageEntry, 'generation' | 'index' | 'nextVolumeId'>;

/** Omits the samples, and the blocks that were never healed. */
export const healingsOf = (entries: readonly DamageEntry[]): Healing[] =>
  entries.flatMap(({ generation, index, nextVolumeId }) =>
    nextVolumeId === undefined ? [] : { generation, index, nextVolumeId },
  );

/** Returns the blocks that were healed after a snapshot was taken. A copy of the snapshot may have their damage. */
export const healedSince = (healings: Iterable<Healing>, snapshotId: number): Healing[] =>
  [...healings].filter(({ nextVolumeId = 0 }) => nextVolumeId > snapshotId);

/** Returns a text that is equal on all replicas, and that differs after another healing of the block. */
export const healingStamp = ({ generation, index, nextVolumeId, run, sha256, samples }: DamageEntry): string =>
  [generation, index, nextVolumeId, run, sha256, samples?.at(-1)].join('/');

/** Each returns the entries of the blocks that have become damaged or healed. */
export const damageCommands = {
  recordDamage: command(
    { blocks: z.array(report) },
    z.array(damageEntry),
    (state, { blocks }) =>
      blocks.flatMap((block) => {
        const before = state.damage.get(damageKey(block));
        if (before === undefined && !makeSpace(state)) return [];
        const known = block.sha256 === null && before?.sha256 ? before : block;
        // A healer that follows an interrupted or concurrent one samples only the rest of the damage.
        const samples = [...new Set([...(before?.samples ?? []), ...(block.samples ?? [])])].slice(-MAX_SAMPLES);
        const entry = state.putDamage({
          ...before,
          ...known,
          ...(samples.length > 0 && { samples }),
          run: state.scrub().run,
          isHealed: false,
        });
        return before?.isHealed === false ? [] : [entry];
      }),
    PAST_FEATURES.damageRecord,
  ),

  /** A scrub has found the blocks in a map. Unlike `recordDamage`, this cannot undo a concurrent healing. */
  keepDamage: command(
    { blocks: z.array(name) },
    z.array(damageEntry),
    (state, { blocks }) => {
      for (const block of blocks) {
        const before = state.damage.get(damageKey(block));
        if (before?.isHealed === false) state.putDamage({ ...before, run: state.scrub().run });
      }
      return [];
    },
    PAST_FEATURES.damageRecord,
  ),

  /** The store has the right content again. Nodes evict each block, even one for which the record has no space. */
  recordHealing: command(
    { blocks: z.array(report) },
    z.array(damageEntry),
    (state, { blocks }) => {
      const healed = blocks.flatMap((block) => {
        const before = state.damage.get(damageKey(block));
        const fits = before !== undefined || makeSpace(state);
        const { nextVolumeId } = state.nextNumbers();
        const entry = state.putDamage({ ...before, ...block, run: state.scrub().run, isHealed: true, nextVolumeId });
        if (!fits) state.dropDamage(entry);
        return before?.isHealed ? [] : [entry];
      });
      if (wasEnabled(state.level, 'cacheStamps')) state.countEviction();
      return healed;
    },
    PAST_FEATURES.damageRecord,
  ),

  /**
   * Every node empties its caches, also one that is down now. The id must be random: after a rollback of the store and
   * the registry, a counter would repeat the stamps of the abandoned history, whose object names are used again.
   */
  dropCaches: command(
    { dropId: z.int().min(0).max(MAX_DROP_ID) },
    z.null(),
    (state, { dropId }) => {
      state.countEviction(dropId);
      return null;
    },
    PAST_FEATURES.cacheStamps,
  ),
};

function makeSpace(state: State): boolean {
  if (state.damage.size < MAX_DAMAGE_ENTRIES) return true;
  let first: string | null = null;
  for (const [key, { isHealed }] of state.damage) if (isHealed && (first === null || key < first)) first = key;
  if (first !== null) state.dropDamage(state.damage.get(first)!);
  return first !== null;
}

/**
 * Must precede the record of a scrub's end. Drops the blocks that neither this scrub nor the previous one has found in
 * use. One scrub is not enough, because a move or a revert can take a block behind its position.
 */
export function dropUnusedDamage(state: State): void {
  const unused = [...state.damage].filter(([, entry]) => !entry.isHealed && !isDamageInUse(entry, state.scrub()));
  for (const [, entry] of unused.sort(([a], [b]) => (a < b ? -1 : 1))) state.dropDamage(entry);
}
