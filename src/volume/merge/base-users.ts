/**
 * Finds out whether other maps use the bases of a volume's partial blocks, because a merge frees nothing as long as one
 * does (ADR 19). The registry selects the maps that may be related, and their stored trees give the answer. The answer
 * may be stale or incomplete, which can only cost space: GC alone decides what is deleted.
 */
import { ArchipelagoError, type PageRef, type VolumeId } from '../../base/index.ts';
import { decodeHeader, MISSING, PagedTree, refersTo } from '../../mapper/index.ts';
import { logOf, pendingReservation } from '../../registry/generations.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { VolumeContext } from '../context.ts';
import { type MergeRateLimiter, PAGE_BYTES } from '../serving/merge.ts';
import { type MergeCandidate, type MergeSource, withoutSources } from '../serving/merge-candidates.ts';

/** The cost of opening another map, for the rate limiter. At the default rate a node opens 128 a second at most. */
const MAP_BYTES = 128 << 10;

export type VolumeRecords = ReadonlyMap<VolumeId, VolumeRecord>;

export class BaseUsers {
  private readonly context: Pick<VolumeContext, 'blockStore' | 'pageCache'>;
  private readonly rateLimiter: MergeRateLimiter;
  private readonly records: VolumeRecords;
  private readonly id: VolumeId;
  /** The maps that use a base, and the one that is being read: the id of each log, and of its volume or snapshot. */
  private readonly users = new Map<VolumeId, VolumeId>();

  constructor(context: BaseUsers['context'], rateLimiter: MergeRateLimiter, records: VolumeRecords, id: VolumeId) {
    this.context = context;
    this.rateLimiter = rateLimiter;
    this.records = records;
    this.id = id;
  }

  /** Called when a removal or a revert has ended a map. Returns true if that may have left a base unshared. */
  forget(log: VolumeId): boolean {
    return this.users.delete(log);
  }

  /** Reduces the candidates to the sources that no other map uses, and mostly dead ones of the volume's snapshots. */
  async findUnshared(candidates: readonly MergeCandidate[]): Promise<readonly MergeCandidate[]> {
    const volume = this.records.get(this.id);
    if (volume === undefined) return [];
    if (pendingReservation(volume) !== null)
      throw new ArchipelagoError('unavailable', `a snapshot of volume '${volume.name}' is not recorded yet`);
    const ancestor = this.oldestAncestor(volume);
    let unshared = withoutSources(candidates, (source, index) => mayBelongToObject(source, index, ancestor));
    if (unshared.length === 0) return unshared;
    for (const id of this.relatives(volume, ancestor)) {
      const other = this.records.get(id);
      if (other === undefined) continue;
      const affected = unshared
        .map((candidate) => ({
          ...candidate,
          sources: candidate.sources.filter((each) => mayKeep(other, each, volume)),
        }))
        .filter(({ sources }) => sources.length > 0);
      if (affected.length === 0) continue;
      const shared = await this.findShared(other, affected);
      unshared = withoutSources(unshared, (source) => shared.has(source));
      if (unshared.length === 0) break;
    }
    return unshared;
  }

  /**
   * Yields the volumes and snapshots that may share blocks with the volume, the likeliest first. The usual answer comes
   * from the origin or from a known user, without a pass over the registry.
   */
  private *relatives(volume: VolumeRecord, ancestor: VolumeRecord): Iterable<VolumeId> {
    const likeliest = new Set([...(volume.originId === null ? [] : [volume.originId]), ...this.users.values()]);
    yield* likeliest;
    const family: VolumeId[] = [];
    const uncertain: VolumeId[] = [];
    for (const other of this.records.values()) {
      if (other.kind === 'table' || other.blockSizeBytes !== volume.blockSizeBytes) continue;
      if (other.id === volume.id || likeliest.has(other.id)) continue;
      const its = this.oldestAncestor(other);
      if ((its.originId ?? its.id) === (ancestor.originId ?? ancestor.id)) family.push(other.id);
      // A removal has cut a line of descent, so the two may still have a common ancestor.
      else if (!isFounder(its) || !isFounder(ancestor)) uncertain.push(other.id);
    }
    // The newest snapshot is the last that a rotation removes.
    yield* family.sort((a, b) => b - a);
    yield* uncertain;
  }

  /** Follows the origins as far as they still exist. */
  private oldestAncestor(record: VolumeRecord): VolumeRecord {
    let oldest = record;
    for (;;) {
      const origin = oldest.originId === null ? undefined : this.records.get(oldest.originId);
      if (origin === undefined) return oldest;
      oldest = origin;
    }
  }

  /** Returns the sources that the map of `other` refers to. */
  private async findShared(other: VolumeRecord, candidates: readonly MergeCandidate[]): Promise<Set<MergeSource>> {
    const log = logOf(other);
    const wasUser = this.users.has(log);
    // The map counts as a user before it is read, so that its removal meanwhile causes another scan.
    this.users.set(log, other.id);
    await this.rateLimiter.take(MAP_BYTES);
    const pages = new PagedTree(this.context.blockStore, await this.rootOf(other), this.context.pageCache);
    const shared = new Set<MergeSource>();
    try {
      for (const candidate of candidates) {
        while (pages.generationOf(candidate.index) === MISSING) {
          await this.rateLimiter.take(PAGE_BYTES);
          await pages.load(candidate.index);
        }
        const entry = pages.entryOf(candidate.index);
        for (const source of candidate.sources) if (entry !== null && refersTo(entry, source)) shared.add(source);
      }
    } finally {
      pages.close();
    }
    if (shared.size === 0 && !wasUser) this.users.delete(log);
    return shared;
  }

  /** A volume's last checkpoint is enough: its journal adds no reference to a block object of another volume. */
  private async rootOf(record: VolumeRecord): Promise<PageRef | null> {
    if (record.kind === 'snapshot') return record.root;
    const log = logOf(record);
    const header = await this.context.blockStore.readHeader(log);
    return header === null ? record.root : decodeHeader(header, log).header.root;
  }
}

/** Returns true for a volume that was not cloned from a snapshot. */
function isFounder({ kind, originId }: VolumeRecord): boolean {
  return kind === 'volume' && originId === null;
}

/**
 * Returns true if the base may be a block of a stored object. The object index has no lookup by block, so such a base
 * always counts as shared. A founder has a root if it was cloned from an object, or reverted. Its GC scope shows
 * what it has written itself.
 */
function mayBelongToObject(source: MergeSource, index: number, ancestor: VolumeRecord): boolean {
  if (source.index !== index) return true;
  if (ancestor.gcScope !== undefined && source.generation >= ancestor.gcScope.firstGeneration) return false;
  return source.isOldest && isFounder(ancestor) && mayInherit(ancestor, source);
}

/** Returns true if the first map of the volume or snapshot is recent enough to refer to the source. */
function mayInherit({ root }: VolumeRecord, source: MergeSource): boolean {
  return root !== null && source.generation <= root.generation;
}

/** Returns true if the map of `other` may prevent the merge of a source of `volume`, and must therefore be read. */
function mayKeep(other: VolumeRecord, source: MergeSource, volume: VolumeRecord): boolean {
  if (source.isMostlyDead && other.kind === 'snapshot' && other.originId === volume.id) return false;
  // What a clone has written itself cannot be in the maps of its siblings.
  return mayInherit(volume, source) || mayInherit(other, source);
}
