/** Sets of volume ids by key. An empty set takes no memory, and a set of one id no object of its own. */
import type { VolumeId } from '../base/index.ts';

export class IdGroups<Key> {
  private readonly groups = new Map<Key, VolumeId | Set<VolumeId>>();

  get isEmpty(): boolean {
    return this.groups.size === 0;
  }

  /** Adds an id to a group, or removes it. */
  set(key: Key, id: VolumeId, isMember: boolean): void {
    const group = this.groups.get(key);
    if (typeof group === 'object') {
      if (isMember) group.add(id);
      else if (group.delete(id) && group.size === 0) this.groups.delete(key);
    } else if (isMember) this.groups.set(key, group === undefined ? id : new Set([group, id]));
    else if (group === id) this.groups.delete(key);
  }

  count(key: Key): number {
    const group = this.groups.get(key);
    return typeof group === 'object' ? group.size : Number(group !== undefined);
  }

  /** Returns a group's ids in ascending order, which is the same on all replicas. */
  ids(key: Key): VolumeId[] {
    const group = this.groups.get(key);
    if (typeof group === 'object') return [...group].sort((a, b) => a - b);
    return group === undefined ? [] : [group];
  }

  keys(): Iterable<Key> {
    return this.groups.keys();
  }
}
