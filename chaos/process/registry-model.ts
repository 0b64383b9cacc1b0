/**
 * A model of the states that the registry may show for a volume, given the requests and responses of its only client.
 * It must show every acknowledged command, and no refused command. A command with an unknown outcome may be applied at
 * most once, at any later time. The client has one command in flight, and each observation is a linearizable read that
 * starts after the previous one ended, so an observed change must never disappear.
 *
 * Each change is one label command that sets both `last` and a permanent label of its own. The labels therefore show
 * which commands were applied, and `last` shows whether one was applied again over a newer one.
 *
 * The model does not check that a refusal was justified, or how long anything takes.
 */
import { Violation } from '../checkers/checker.ts';
import { Register } from './register.ts';

/** The label that identifies the attempt that created a volume. */
export const MADE_BY = 'by';
const LAST = 'last';
const CHANGE = /^change-(\d+)$/;

/** The fields of a volume that the model checks. The admin API returns more. */
export interface Shown {
  readonly id: string;
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** `coming` and `going`: the creation or removal has an unknown outcome. `never`: the creation was refused. */
type Presence = 'coming' | 'there' | 'going' | 'gone' | 'never';

/** One attempt to create a volume, and its outcome. */
export class VolumeModel {
  readonly by: string;
  private readonly names: Register<string>;
  private readonly last = new Register(0);
  private readonly acknowledgedChanges = new Set<number>();
  private readonly unknownChanges = new Set<number>();
  private changes = 0;
  private id: string | null = null;
  private state: Presence = 'coming';

  constructor(by: string, name: string) {
    this.by = by;
    this.names = new Register(name);
  }

  get presence(): Presence {
    return this.state;
  }

  /** The name under which it was last observed. */
  get name(): string {
    return this.names.value;
  }

  get changeCount(): number {
    return this.changes;
  }

  // ---- requests and responses ----

  /** Records the outcome of the command that creates the volume. */
  get firstLabels(): Record<string, string> {
    return { [MADE_BY]: this.by, [LAST]: '0' };
  }

  created(): void {
    this.state = 'there';
  }

  refused(): void {
    this.state = 'never';
  }

  /** The labels of the next change. */
  nextChange(): { readonly number: number; readonly labels: Record<string, string> } {
    const number = ++this.changes;
    return { number, labels: { [LAST]: String(number), [`change-${number}`]: '' } };
  }

  changed(number: number, outcome: 'acknowledged' | 'unknown'): void {
    this.last[outcome](number);
    if (outcome === 'acknowledged') this.acknowledgedChanges.add(number);
    else this.unknownChanges.add(number);
  }

  renamed(name: string, outcome: 'acknowledged' | 'unknown'): void {
    this.names[outcome](name);
  }

  removed(outcome: 'acknowledged' | 'unknown'): void {
    this.state = outcome === 'acknowledged' ? 'gone' : 'going';
  }

  // ---- observations ----

  /**
   * Checks the volumes that this attempt created, as observed at one moment. Throws a `Violation` for an impossible
   * state.
   */
  observe(seen: readonly Shown[], where: string): void {
    const [volume, another] = seen;
    if (another !== undefined)
      throw this.violation('applied-once', where, `is there twice, as ids ${volume?.id} and ${another.id}`);
    if (volume === undefined) this.observeAbsence(where);
    else this.observeVolume(volume, where);
  }

  private observeAbsence(where: string): void {
    if (this.state === 'there') throw this.violation('committed-survives', where, 'is lost');
    if (this.state === 'going') this.state = 'gone';
  }

  private observeVolume({ id, name, labels }: Shown, where: string): void {
    if (this.state === 'gone') throw this.violation('applied-once', where, `was gone and is there, as id ${id}`);
    if (this.state === 'never') throw this.violation('applied-once', where, 'is there, and was refused');
    if (this.state === 'coming') this.state = 'there';
    if (this.id !== null && id !== this.id)
      throw this.violation('applied-once', where, `was id ${this.id} and is id ${id}`);
    this.id = id;
    if (!this.names.observe(name))
      throw this.violation('order', where, `is named ${name}, not ${this.names.describe()}`);
    this.observeChanges(labels, where);
  }

  private observeChanges(labels: Shown['labels'], where: string): void {
    const present = new Set(
      Object.keys(labels)
        .flatMap((key) => CHANGE.exec(key)?.[1] ?? [])
        .map(Number),
    );
    for (const number of this.acknowledgedChanges)
      if (!present.has(number)) throw this.violation('committed-survives', where, `has lost change ${number}`);
    for (const number of present) {
      if (this.acknowledgedChanges.has(number)) continue;
      if (!this.unknownChanges.delete(number))
        throw this.violation('applied-once', where, `has change ${number}, which was refused`);
      // The change is permanent, so from now on it counts as acknowledged.
      this.acknowledgedChanges.add(number);
    }
    const last = Number(labels[LAST]);
    if (last !== 0 && !present.has(last)) throw this.violation('states-agree', where, `has half of change ${last}`);
    const allowed = this.last.describe();
    if (!this.last.observe(last))
      throw this.violation('order', where, `was changed last by ${last}, not by ${allowed}`);
    for (const number of present) this.last.spent(number);
  }

  private violation(checker: string, where: string, what: string): Violation {
    return new Violation(checker, `volume ${this.by} ${what}, at ${where}`);
  }
}

/** Checks one node's list of all volumes against all attempts so far. */
export function observeAll(models: Iterable<VolumeModel>, volumes: readonly Shown[], where: string): void {
  const byAttempt = new Map<string, Shown[]>();
  for (const volume of volumes) {
    const by = volume.labels[MADE_BY];
    if (by === undefined) continue;
    const made = byAttempt.get(by);
    if (made) made.push(volume);
    else byAttempt.set(by, [volume]);
  }
  for (const model of models) {
    model.observe(byAttempt.get(model.by) ?? [], where);
    byAttempt.delete(model.by);
  }
  const [stranger] = byAttempt.keys();
  if (stranger !== undefined)
    throw new Violation('applied-once', `nobody has asked for volume ${stranger}, at ${where}`);
}
