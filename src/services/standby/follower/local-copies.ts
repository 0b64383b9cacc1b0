/** The follower's record of its replicas, which its transfers change while it waits for the next pass. */
import type { Standby } from '../../../registry/index.ts';
import type { FollowerContext, PassState, ReplicaState } from '../methods.ts';
import { type Group, idsOf } from './plan.ts';

const KINDS = ['replicas', 'partials'] as const;

export class LocalCopies {
  /** Both are by volume id. A partial replica is the checkpoint of an unfinished copy. */
  readonly replicas = new Map<string, ReplicaState>();
  readonly partials = new Map<string, ReplicaState>();
  private readonly request: FollowerContext['request'];

  constructor(request: FollowerContext['request']) {
    this.request = request;
  }

  /**
   * Takes over the state that `read` returns, except for the volumes that have changed here meanwhile, or that a
   * transfer has. That must publish with the replicas that it has started from, or it could undo another leader's work.
   */
  async update(read: () => Promise<PassState | null>, isRunning: (volumeId: string) => boolean) {
    const before = { replicas: new Map(this.replicas), partials: new Map(this.partials) };
    const state = await read();
    for (const kind of state === null ? [] : KINDS) {
      const [own, recorded] = [this[kind], new Map(state![kind].map((replica) => [replica.volumeId, replica]))];
      for (const id of new Set([...own.keys(), ...recorded.keys()])) {
        if (own.get(id) !== before[kind].get(id) || isRunning(id)) continue;
        if (recorded.has(id)) own.set(id, recorded.get(id)!);
        else own.delete(id);
      }
    }
    return state;
  }

  isFirstCopy(group: Group): boolean {
    return idsOf(group).some((id) => !this.replicas.has(id));
  }

  /** A replica never returns to older data, also if its backup is removed from the target. */
  isDue(group: Group): boolean {
    const pairs = group.map(({ header }) => ({ header, own: this.replicas.get(header.volumeId) }));
    if (pairs.some(({ header, own }) => own !== undefined && own.snapshotId > Number(header.snapshotId))) return false;
    return pairs.some(({ header, own }) => own?.backup !== header.id || !own.isUsable);
  }

  async retire(kind: (typeof KINDS)[number], volumeIds: readonly string[], { standbyId }: Standby): Promise<void> {
    for (const { id, volumeId } of volumeIds.flatMap((each) => this[kind].get(each) ?? [])) {
      await this.request('propose', { type: 'retireReplicas', standbyId, ids: [id] });
      this[kind].delete(volumeId);
    }
  }
}
