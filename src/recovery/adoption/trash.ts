/**
 * The part of `gc adopt` that decides what is in the trash. A volume leaves the trash on any evidence that it was used
 * after its removal.
 */

import {
  incarnationOf,
  isTrashed,
  logOf,
  type Registry,
  type TrashedRecord,
  type VolumeRecord,
  wasOpenedSinceRecovery,
} from '../../registry/index.ts';
import type { AdoptionPlan } from '../registry-backup/adoption-plan.ts';
import { type AdoptionDraft, type PlannerOptions, withSuffix } from './draft.ts';

export class TrashAdoption {
  private readonly draft: AdoptionDraft;
  private readonly request: PlannerOptions['request'];
  private readonly backups: readonly Registry[];

  constructor(draft: AdoptionDraft, request: PlannerOptions['request'], backups: readonly Registry[]) {
    this.draft = draft;
    this.request = request;
    this.backups = backups;
  }

  /**
   * Returns the plan with those records of the backups restored that must not be in the trash. `bases` are the outdated
   * states that recoveries started from.
   */
  async review(plan: AdoptionPlan, bases: readonly Registry[]): Promise<AdoptionPlan> {
    const names = new Set(plan.backedUp.map(({ name }) => name));
    const restored = ({ trashed, ...record }: VolumeRecord): VolumeRecord => {
      if (trashed === undefined) return record;
      const name = this.draft.registry.byId(record.id)?.name ?? trashed.name;
      // The volume that has reused the name keeps it.
      return { ...record, name: names.has(name) ? withSuffix(name, `-restored-${record.id}`) : name };
    };
    const backedUp: VolumeRecord[] = [];
    for (const record of plan.backedUp)
      backedUp.push(isTrashed(record) && (await this.mustRestore(record, bases)) ? restored(record) : record);
    return { ...plan, backedUp, missedReverts: plan.missedReverts.map(restored) };
  }

  /** Restores the records that the update from the backups has left in the trash, such as those whose name is taken. */
  async restoreRemaining({ backedUp, doubtful }: AdoptionPlan): Promise<void> {
    const { draft } = this;
    const newest = new Map([...doubtful, ...backedUp].map((record) => [record.id, record]));
    for (const record of draft.registry.trashed.records()) {
      const { id, trashed } = record;
      if (incarnationOf(id) === draft.registry.incarnation) continue;
      const wanted = newest.get(id);
      if (wanted === undefined ? !(await this.wasUsed(record)) : isTrashed(wanted)) continue;
      const name = draft.freeName(wanted?.name ?? trashed.name);
      draft.reportChange(record.name, await draft.change<'restoreFromTrash'>({ type: 'restoreFromTrash', id, name }));
    }
  }

  private async mustRestore(record: TrashedRecord, bases: readonly Registry[]): Promise<boolean> {
    const live = this.draft.registry.byId(record.id);
    if (live !== null) {
      const before = bases.map((base) => base.byId(record.id)).find((each) => each !== null);
      // An operator or a client has restored, protected or opened it since the recovery.
      if (before === undefined || (live.protected && !before.protected) || wasOpenedSinceRecovery(live)) return true;
    }
    return this.wasUsed(record);
  }

  /** Returns true if the volume's log has had an owner after every backup that shows it in the trash. */
  private async wasUsed(record: TrashedRecord): Promise<boolean> {
    if (record.kind === 'snapshot') return false;
    const epoch = await this.request('epochOf', { id: logOf(record) });
    const includesOwner = (backup: Registry) => {
      const saved = backup.recordById(record.id);
      // A recovery raises all epochs, which proves nothing about earlier owners until its adoption has ended.
      const isEvidence = !backup.awaitsAdoption || backup.incarnation === incarnationOf(epoch);
      return isEvidence && isTrashed(saved) && saved.epoch >= epoch;
    };
    return epoch > 0 && !this.backups.some(includesOwner);
  }
}
