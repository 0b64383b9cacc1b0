/** The result of marking, and the one rule by which every sweep decides whether to delete a block object or page. */
import type { Generation } from '../../base/index.ts';
import type { CollectedKind, ObjectName } from '../../blocker/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { IdSet } from '../core/id-set.ts';

/** For each naming generation, the sequence number below which an unreachable page is superseded. */
export type SupersededLimits = ReadonlyMap<Generation, number>;

export interface Marks {
  /** The reachable block objects and pages. */
  readonly object: IdSet;
  readonly page: IdSet;
  /** The first generation that was allocated after the cycle had started. */
  readonly nextGeneration: Generation;
  readonly open: ReadonlySet<Generation>;
  readonly superseded: SupersededLimits;
  /** The records before and after the maps were read. */
  readonly first: readonly VolumeRecord[];
  readonly last: readonly VolumeRecord[];
}

/** Returns the index below which the ids of a generation are candidates. */
export function candidateLimit(marks: Marks, kind: CollectedKind, generation: Generation): number {
  if (generation >= marks.nextGeneration) return 0;
  if (!marks.open.has(generation)) return Number.POSITIVE_INFINITY;
  return kind === 'page' ? (marks.superseded.get(generation) ?? 0) : 0;
}

export function isGarbage(marks: Marks, kind: CollectedKind, { generation, index }: ObjectName): boolean {
  const reached = marks[kind];
  return (
    index < candidateLimit(marks, kind, generation) &&
    reached.covers(generation, index) &&
    !reached.has(generation, index)
  );
}
