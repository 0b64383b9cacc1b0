/**
 * Plans the restore of volumes and snapshots. A dry run reports the plan, and the real run executes it.
 *
 * 1. With `replace`, the older copies that have no client are set aside.
 * 2. Each item is `present` if its counterpart stays, a `conflict` if an older copy or another volume is in its way,
 *    `failed` if its backup is unusable, and otherwise `planned`.
 *
 * Invariant: a plan deletes and overwrites nothing. It recognizes volumes by their identity, which no request can
 * change, and never by a name or a label.
 */
import type { RestoredItem } from '../../api/backups/restore-views.ts';
import type { PresentVolume, VolumeDescription } from '../../api/volumes/descriptions.ts';
import { ACCOUNT_LABEL, CLAIM_LABEL, DOUBT_LABEL } from '../../base/index.ts';
import {
  ageOf,
  asideNameOf,
  type BackupPair,
  type CopyAge,
  exceedsGrants,
  findDiffering,
  findOutdated,
  isSetAside,
  type OlderCopyPolicy,
  type RestoreItem,
} from './older-copies.ts';
import { NAME_TAKEN, type SetAside, VolumeNames } from './placement.ts';

export interface PlanRequest extends OlderCopyPolicy {
  readonly clusterId: string;
  readonly items: readonly RestoreItem[];
  readonly acceptLoss?: boolean | undefined;
}

export type BackupFacts =
  | {
      readonly dataBytes: number;
      readonly damage: string | null;
      readonly isUnusedFirstVolume: boolean;
      readonly warnings?: readonly string[];
    }
  | { readonly problem: string };

export interface RestoreFacts {
  readonly localCluster: string;
  readonly volumes: readonly PresentVolume[];
  /** The volume that `archipelago up` has created, while it is unused. */
  readonly unusedId: string | null;
  /** By the ids of the items' backups. */
  readonly backups: ReadonlyMap<string, BackupFacts>;
  /** By the ids of the copies that `findDiffering` returns. */
  readonly pairs: ReadonlyMap<string, BackupPair>;
  /** Why a copy cannot be set aside, by its id. */
  readonly obstacles: ReadonlyMap<string, string>;
}

/** `snapshotAt` is set for a present copy that has the data of another backup. */
export type ItemOutcome = Omit<RestoredItem, 'oldHandle' | 'newHandle'> & { snapshotAt?: string };

export interface ItemPlan {
  /** With the labels that it will get. */
  readonly description: VolumeDescription;
  readonly isSelected: boolean;
  readonly result: ItemOutcome;
  /** The id of its counterpart or of its older copy in this cluster, if that can be cloned. */
  readonly localId: string | null;
}

export interface CopySetAside extends SetAside {
  readonly successor: VolumeDescription;
}

export interface VolumeSetPlan {
  /** The first step. Volumes precede their snapshots. */
  readonly setAside: readonly CopySetAside[];
  /** The unused first volume, if an item needs its name. A removal could lose a late write. */
  readonly displaced: SetAside | null;
  /** In the order of the request. */
  readonly items: readonly ItemPlan[];
}

export function planVolumeSet(request: PlanRequest, facts: RestoreFacts): VolumeSetPlan {
  const planner = new Planner(request, facts);
  const items = request.items.map((item) => planner.planItem(item));
  return { setAside: planner.setAside, displaced: planDisplacement(items, facts), items };
}

export const asideNote = ({ newName }: SetAside) => `the older copy keeps its data as '${newName}'`;

function planDisplacement(items: readonly ItemPlan[], facts: RestoreFacts): SetAside | null {
  const unused = facts.volumes.find(({ id }) => id === facts.unusedId);
  const { result } =
    items.find(({ isSelected, result }) => isSelected && result.state === 'planned' && result.name === unused?.name) ??
    {};
  if (unused === undefined || result === undefined) return null;
  const backup = facts.backups.get(result.backup)!;
  if ('isUnusedFirstVolume' in backup && backup.isUnusedFirstVolume) {
    Object.assign(result, { state: 'present', id: unused.id });
    return null;
  }
  const newName = `${unused.name}-unused-${facts.localCluster.slice(0, 8)}`;
  result.warnings.push(`the empty volume that had this name becomes '${newName}', and can be removed`);
  return { id: unused.id, newName };
}

class Planner {
  readonly setAside: CopySetAside[] = [];
  private readonly request: PlanRequest;
  private readonly facts: RestoreFacts;
  private readonly names: VolumeNames;
  private readonly ages = new Map<string, CopyAge>();
  /** All other maps have the ids of the backed-up cluster as keys. */
  private readonly originals = new Map<string, PresentVolume>();
  private readonly restored = new Map<string, PresentVolume>();
  /** The ids of the older copies that were set aside. */
  private readonly seeds = new Map<string, string>();
  private readonly notes = new Map<string, string[]>();
  private readonly refusals = new Map<string, string>();

  constructor(request: PlanRequest, facts: RestoreFacts) {
    this.request = request;
    this.facts = facts;
    const volumes = facts.volumes.filter(({ id }) => id !== facts.unusedId);
    const copies = volumes.filter(({ restoredFrom }) => restoredFrom?.clusterId === request.clusterId);
    this.names = new VolumeNames(volumes);
    if (request.clusterId === facts.localCluster) for (const volume of volumes) this.originals.set(volume.id, volume);
    for (const { copy, item } of findDiffering(copies, request.items))
      this.ages.set(copy.id, ageOf(copy, item, facts.pairs.get(copy.id) ?? { own: null, chosen: null }, request));
    if (request.olderCopies === 'replace') this.planSetAside(copies);
    const leaving = new Set(this.setAside.map(({ id }) => id));
    const isAside = (copy: PresentVolume) => isSetAside(copy) || leaving.has(copy.id);
    // Among several copies, the last one that was not set aside counts.
    for (const copy of copies.toSorted((a, b) => Number(isAside(b)) - Number(isAside(a)) || +a.id - +b.id)) {
      const { id, kind, labels, restoredFrom } = copy;
      const isGone = leaving.has(id) || (isAside(copy) && (kind === 'snapshot' || this.ages.get(id)?.isOlder));
      if (!isGone) this.restored.set(restoredFrom!.id, copy);
      else if (kind === 'volume' && !(DOUBT_LABEL in labels)) this.seeds.set(restoredFrom!.id, id);
    }
  }

  /** A volume that must stay keeps its snapshots. */
  private planSetAside(copies: readonly PresentVolume[]): void {
    const staying = new Set<string | undefined>();
    for (const { copy, successor } of findOutdated(copies, this.request.items, this.ages)) {
      if (copy.kind === 'snapshot' && staying.has(copy.ancestorIds[0])) continue;
      const step = { id: copy.id, newName: asideNameOf(copy), successor };
      const problem = this.facts.obstacles.get(copy.id) ?? this.names.setAside(copy, step.newName)?.problem;
      if (problem === undefined) {
        this.setAside.push(step);
        this.notes.set(successor.id, [...(this.notes.get(successor.id) ?? []), asideNote(step)]);
      } else {
        staying.add(copy.id);
        this.refusals.set(successor.id, `its older copy cannot be set aside: ${problem}`);
      }
    }
  }

  planItem({ backup, description, isSelected = true }: RestoreItem): ItemPlan {
    const { id, name, kind } = description;
    const found = this.counterpartOf(description);
    const age = found === this.restored.get(id) ? this.ages.get(found?.id ?? '') : undefined;
    const isOlder = age?.isOlder === true && this.request.olderCopies !== 'keep';
    const present = isOlder ? undefined : found;
    const state = present ? 'present' : isOlder || this.names.has(name) ? 'conflict' : 'planned';
    const conflict = isOlder
      ? `${age.description}; --replace-older sets that aside, and --i-accept-loss keeps it`
      : `${NAME_TAKEN}; rename it, and repeat the restore`;
    const refusal = this.refusals.get(id);
    const result: ItemOutcome = {
      ...{ name, kind, backup, state, oldId: id, id: present?.id ?? null, dataBytes: 0, claim: null, lostRanges: [] },
      problem: state === 'conflict' ? (refusal ?? conflict) : null,
      ...(present && age?.description && { snapshotAt: age.snapshotAt ?? present.createdAt }),
      warnings: [
        ...(present ? this.describeDifferences(present, description, age) : []),
        ...(this.notes.get(id) ?? []),
        ...(refusal !== undefined && state !== 'conflict' ? [refusal] : []),
      ],
    };
    this.checkBackup(result);
    const placement = isSelected && result.state === 'planned' ? this.names.place(description) : null;
    const { labels } = placement ?? description;
    result.warnings.push(...(placement?.warnings ?? []));
    result.claim = labels[CLAIM_LABEL] ?? null;
    const seedId = state === 'planned' ? this.seeds.get(id) : undefined;
    const localId = present && !(DOUBT_LABEL in present.labels) ? present.id : (seedId ?? null);
    return { description: { ...description, labels }, isSelected, result, localId };
  }

  private checkBackup(result: ItemOutcome): void {
    const backup = this.facts.backups.get(result.backup)!;
    if ('dataBytes' in backup) result.dataBytes = backup.dataBytes;
    if (result.state !== 'planned') return;
    if ('dataBytes' in backup) result.warnings.push(...(backup.warnings ?? []));
    if ('problem' in backup) markFailed(result, backup.problem);
    else if (backup.damage !== null && this.request.acceptLoss) result.warnings.push(backup.damage);
    else if (backup.damage !== null)
      markFailed(result, `${backup.damage}; --i-accept-loss restores it with the damage`);
  }

  private describeDifferences(present: PresentVolume, { id, name, labels, access }: VolumeDescription, age?: CopyAge) {
    const account = labels[ACCOUNT_LABEL];
    const lacksGrants = access.some(({ client }) => !present.access.some((grant) => grant.client === client));
    return [
      present.name !== name && `it exists under the name '${present.name}'`,
      age?.description,
      account !== undefined && present.labels[ACCOUNT_LABEL] !== account && `it exists outside account '${account}'`,
      lacksGrants && 'it lacks access grants of the backup, and a restore changes no existing volume',
      present === this.restored.get(id) &&
        exceedsGrants(present.access, access) &&
        'it has grants that the backup lacks',
    ].flatMap((warning) => warning || []);
  }

  private counterpartOf({ id, kind, createdAt }: VolumeDescription): PresentVolume | undefined {
    const original = this.originals.get(id);
    // A cluster whose disks were rolled back uses the same ids again, but later.
    const found = original !== undefined && original.createdAt <= createdAt ? original : this.restored.get(id);
    return found?.kind === kind ? found : undefined;
  }
}

export function markFailed(result: Pick<RestoredItem, 'state' | 'problem'>, problem: string): void {
  result.state = 'failed';
  result.problem = problem;
}
