/**
 * A `gc adopt` plan under construction: its commands, which are applied to a private copy of the registry, and its
 * report.
 */

import type { AdoptionView } from '../../api/admin.ts';
import { ArchipelagoError, type Clock, MAX_VOLUME_NAME_BYTES, type VolumeId } from '../../base/index.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import {
  allDoubtsOf,
  type Command,
  type CommandValues,
  doubtLabel,
  importDoubtOf,
  joinDoubts,
  labelsFit,
  logOf,
  propose,
  Registry,
  shrinkDoubtOf,
  type VolumeRecord,
} from '../../registry/index.ts';
import type { Caller } from '../../rpc/index.ts';
import { adoptedRecord } from '../fates/adopted-record.ts';
import type { States } from '../fates/merge.ts';
import type { MergeCommand, MergeRule } from '../fates/merge-rules.ts';

export interface AdoptionStep {
  readonly command:
    | Extract<Command, { type: 'adopt' | 'adoptClasses' | 'remove' | 'purgeTrash' | 'restoreFromTrash' }>
    | MergeCommand;
  /** The volume's expected log id after the command. Null for a command that does not concern a volume. */
  readonly expected: VolumeId | null;
}

export interface AdoptionSteps {
  /** Removals and updates. They run first and in order, because one may free a name for the next. */
  readonly ordered: AdoptionStep[];
  /** New records, independent of each other. */
  readonly additions: AdoptionStep[];
  /** Labels and protection for records in `additions` that are set later in the plan. They run last. */
  readonly marks: AdoptionStep[];
  /** Data that would be discarded without proof that it had been removed. The operator must accept these losses. */
  readonly losses: string[];
  readonly outcome: Required<
    Pick<
      AdoptionView,
      'adopted' | 'changed' | 'gone' | 'doubtful' | 'users' | 'secretRotated' | 's3SecretChanged' | 'revokedTokens'
    >
  > &
    Pick<AdoptionView, 'warnings' | 'unconfirmedUsers' | 'unconfirmedKeys' | 'keys' | 'revokedGrants'>;
}

export interface PlannerOptions {
  readonly registry: Registry;
  readonly clock: Clock;
  readonly request: Caller<DataMethods>;
}

type Subject = Pick<VolumeRecord, 'id' | 'name' | 'kind'>;

export class AdoptionDraft {
  /** The registry as it would be after the commands so far. */
  readonly registry = new Registry();
  private readonly result: AdoptionSteps = {
    ordered: [],
    additions: [],
    marks: [],
    losses: [],
    outcome: {
      adopted: [],
      changed: [],
      gone: [],
      doubtful: [],
      users: [],
      secretRotated: false,
      s3SecretChanged: false,
      revokedTokens: [],
    },
  };
  private readonly options: PlannerOptions;

  constructor(options: PlannerOptions) {
    this.options = options;
    this.registry.load(options.registry.entries());
  }

  get outcome(): AdoptionSteps['outcome'] {
    return this.result.outcome;
  }

  finish(): AdoptionSteps {
    const { registry, result } = this;
    const { adopted, changed, gone } = result.outcome;
    for (const record of registry.records()) {
      const reason = allDoubtsOf(record);
      if (reason !== null) this.reportDoubt(record, reason);
    }
    for (const list of [adopted, changed, gone, result.outcome.doubtful])
      list.sort((a, b) => Number(a.id) - Number(b.id));
    return result;
  }

  /** Adds a command for an existing record or user, or for a new user. */
  change<Type extends AdoptionStep['command']['type']>(
    command: Extract<AdoptionStep['command'], { type: Type }>,
  ): Promise<CommandValues[Type]> {
    return this.apply<Type>(this.result.ordered, command);
  }

  /** Applies what a newer backup has changed. Each rule sees the result of the previous ones. */
  async merge(rules: Readonly<Record<string, MergeRule<MergeCommand>>>, states: States): Promise<void> {
    for (const { commands, report } of Object.values(rules)) {
      for (const command of commands(states)) {
        const result = await this.change<MergeCommand['type']>(command);
        report?.(this, result, command);
      }
    }
  }

  /** Records a possible loss that the operator must accept. */
  risk(reason: string): void {
    this.result.losses.push(reason);
  }

  /** Adds a record. A doubtful volume is marked by the same command, so it is never served unmarked. */
  async add(
    record: VolumeRecord,
    from: AdoptionView['adopted'][number]['from'],
    damage: string | null = null,
  ): Promise<VolumeRecord> {
    // If this incarnation had opened and then removed the volume, it must resume above the epochs used then.
    const epoch =
      record.kind !== 'snapshot' ? await this.options.request('epochOf', { id: logOf(record) }) : record.epoch;
    const name = this.freeName(record.name);
    const doubt = joinDoubts(importDoubtOf(record), shrinkDoubtOf(record), damage);
    const labels = { ...record.labels, ...(doubt !== null && markOf(record, doubt)) };
    const volume = { ...adoptedRecord(record), name, epoch, labels };
    const added = await this.apply<'adopt'>(this.result.additions, { type: 'adopt', volume });
    this.result.outcome.adopted.push({
      id: String(added.id),
      name,
      kind: added.kind,
      size: added.sizeBytes,
      was: record.name,
      from,
    });
    return added;
  }

  freeName(wanted: string): string {
    let name = wanted;
    for (let attempt = 1; this.registry.isTaken(name) || this.registry.byReservedName(name) !== null; attempt++)
      name = withSuffix(wanted, attempt === 1 ? '-adopted' : `-adopted-${attempt}`);
    return name;
  }

  /** Removes a record permanently, also one that is protected or in the trash. */
  async remove({ id, epoch, trashed, protected: isProtected }: VolumeRecord): Promise<void> {
    if (isProtected) await this.change({ type: 'protect', id, isProtected: false });
    if (trashed === undefined) await this.change({ type: 'remove', id, epoch });
    else await this.change({ type: 'purgeTrash', entries: [{ id, removedAt: trashed.removedAt }], isExpiry: false });
  }

  private async apply<Type extends AdoptionStep['command']['type']>(
    steps: AdoptionStep[],
    command: Extract<AdoptionStep['command'], { type: Type }>,
  ): Promise<CommandValues[Type]> {
    this.checkLabelLimit(command);
    const log = { propose: async (bytes: Uint8Array) => this.registry.apply(bytes, 0, 0).result };
    const value = await propose<Type>(log, command as never);
    steps.push({ command, expected: value !== null && 'id' in value ? logOf(value as VolumeRecord) : null });
    return value;
  }

  /** Marks a registered volume as doubtful. Its earlier reasons stay. */
  async doubt(record: VolumeRecord, reason: string): Promise<void> {
    const current = this.registry.recordById(record.id) ?? record;
    const labels = markOf(current, reason);
    if (allDoubtsOf({ labels }) !== allDoubtsOf(current)) await this.label(record, labels);
  }

  async label({ id }: VolumeRecord, labels: Record<string, string | null>): Promise<void> {
    await this.apply<'label'>(this.stepsFor(id), { type: 'label', id, labels });
  }

  async protect({ id }: VolumeRecord): Promise<void> {
    await this.apply<'protect'>(this.stepsFor(id), { type: 'protect', id, isProtected: true });
  }

  private stepsFor(id: VolumeId): AdoptionStep[] {
    return this.options.registry.recordById(id) === null ? this.result.marks : this.result.ordered;
  }

  /** No consent replaces a safety mark. */
  private checkLabelLimit(command: AdoptionStep['command']): void {
    if (command.type !== 'adopt' && command.type !== 'label') return;
    const { registry } = this;
    const record = command.type === 'adopt' ? command.volume : registry.recordById(command.id);
    const changes = command.type === 'label' ? command.labels : {};
    // `adopt` leaves the labels of a registered volume unchanged.
    if (record === null || (command.type === 'adopt' && registry.recordById(record.id) !== null)) return;
    if (labelsFit(registry.level, record.labels, changes)) return;
    const problem = `${record.kind} '${(record.trashed ?? record).name}' would have too many labels`;
    throw new ArchipelagoError('invalid-argument', `${problem} with those of the registry backup`, {
      hint: 'remove the labels that it has got since the recovery, and run this command again',
    });
  }

  reportChange(was: string, { id, name, kind, sizeBytes: size }: VolumeRecord): void {
    const { changed } = this.result.outcome;
    if (!changed.some((change) => change.id === String(id))) changed.push({ id: String(id), name, kind, was, size });
  }

  private reportDoubt({ id, name, kind }: Subject, reason: string): void {
    this.result.outcome.doubtful.push({ id: String(id), name, kind, reason });
  }

  /** Reports a record that needs the operator's attention, without marking it. */
  warn({ id, name, kind }: Subject, reason: string): void {
    this.result.outcome.warnings ??= [];
    this.result.outcome.warnings.push({ id: String(id), name, kind, reason });
  }

  giveUp({ id, name, kind }: Subject, reason: string): void {
    this.result.outcome.gone.push({ id: String(id), name, kind, reason });
  }

  lose(subject: Subject, reason: string): void {
    this.risk(reason);
    this.giveUp(subject, reason);
  }
}

function markOf(record: VolumeRecord, reason: string): Record<string, string> {
  return doubtLabel(joinDoubts(allDoubtsOf(record), reason) ?? reason);
}

export function withSuffix(name: string, suffix: string): string {
  let kept = name;
  while (Buffer.byteLength(kept) + suffix.length > MAX_VOLUME_NAME_BYTES) kept = [...kept].slice(0, -1).join('');
  return kept + suffix;
}
