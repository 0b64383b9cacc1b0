/**
 * Finds out whether other maps use the bases of a volume's partial blocks, because a merge frees nothing as long as one
 * does (ADR 19). The registry selects the maps that may be related, and their stored trees give the answer. The answer
 * may be stale or incomplete, which can only cost space: GC alone decides what is deleted.
 */
import { ArchipelagoError, type PageRef, type VolumeId } from '../base/index.ts';
import { decodeHeader, MISSING, PARTIAL, PagedTree } from '../mapper/index.ts';
import { logOf, pendingReservation } from '../registry/generations.ts';
import type { VolumeRecord } from '../registry/index.ts';
import type { VolumeContext } from './context.ts';
import { type MergeCandidate, type MergeRateLimiter, PAGE_BYTES } from './serving/merge.ts';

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

  /** Returns the candidates whose base no other map uses. */
  async findUnshared(candidates: readonly MergeCandidate[]): Promise<readonly MergeCandidate[]> {
    const volume = this.records.get(this.id);
    if (volume === undefined) return [];
    if (pendingReservation(volume) !== null)
      throw new ArchipelagoError('unavailable', `a snapshot of volume '${volume.name}' is not recorded yet`);
    const ancestor = this.oldestAncestor(volume);
    let unshared = candidates.filter((candidate) => !mayBelongToObject(candidate, ancestor));
    if (unshared.length === 0) return unshared;
    for (const id of this.relatives(volume, ancestor)) {
      const other = this.records.get(id);
      if (other === undefined) continue;
      const isOwnSnapshot = other.kind === 'snapshot' && other.originId === this.id;
      const affected = isOwnSnapshot ? unshared.filter(({ isHalfWritten }) => !isHalfWritten) : unshared;
      if (affected.length === 0) continue;
      const shared = await this.findShared(other, affected);
      unshared = unshared.filter((candidate) => !shared.has(candidate));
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

  /** Returns the candidates whose base the map of `other` refers to. */
  private async findShared(other: VolumeRecord, candidates: readonly MergeCandidate[]): Promise<Set<MergeCandidate>> {
    const log = logOf(other);
    const wasUser = this.users.has(log);
    // The map counts as a user before it is read, so that its removal meanwhile causes another scan.
    this.users.set(log, other.id);
    await this.rateLimiter.take(MAP_BYTES);
    const pages = new PagedTree(this.context.blockStore, await this.rootOf(other), this.context.pageCache);
    const shared = new Set<MergeCandidate>();
    try {
      for (const candidate of candidates) {
        while (pages.generationOf(candidate.index) === MISSING) {
          await this.rateLimiter.take(PAGE_BYTES);
          await pages.load(candidate.index);
        }
        if (refersToBase(pages, candidate)) shared.add(candidate);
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
 * always counts as shared. A founder has a root if it was cloned from an object, or reverted.
 */
function mayBelongToObject({ index, entry }: MergeCandidate, ancestor: VolumeRecord): boolean {
  if (entry.baseIndex !== index) return true;
  return isFounder(ancestor) && ancestor.root !== null && entry.base <= ancestor.root.generation;
}

/** The page of the block must be loaded. */
function refersToBase(pages: PagedTree, { index, entry }: MergeCandidate): boolean {
  const generation = pages.generationOf(index);
  return (generation === PARTIAL ? pages.partial(index).base : generation) === entry.base;
}
