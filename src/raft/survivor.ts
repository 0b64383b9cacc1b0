/**
 * Forces a new single-member group from a surviving member after a permanent loss of quorum. This breaks Raft's
 * guarantees: entries that the others acknowledged and this member lacks are lost, and the others must never
 * participate again. The caller is responsible for both.
 */
import { assert } from '../base/index.ts';
import { Applier, machineKey } from './applier.ts';
import { configurationOf, encodeConfiguration } from './core/configuration.ts';
import type { Entry, EntryKind, LogIndex, Term } from './core/types.ts';
import type { StateMachine } from './state-machine.ts';
import type { RaftStorage, StateEntry } from './storage/storage.ts';

export class Survivor {
  private readonly storage: RaftStorage;
  private readonly applier: Applier;
  private readonly added: Entry[] = [];
  private lastIndex: LogIndex;
  private newTerm: Term;
  /** Index of the last entry on the member's disk. */
  readonly index: LogIndex;
  /** The term of that entry. */
  readonly indexTerm: Term;

  /**
   * Opens the storage of a stopped member and applies its whole log, committed or not, since no quorum is left to
   * decide.
   */
  static async open(storage: RaftStorage, machine: StateMachine): Promise<Survivor> {
    const applier = new Applier(machine);
    applier.load(await storage.readState());
    for (const entry of storage.initial.entries)
      if (entry.kind === 'command' && entry.index > storage.applied) applier.apply(entry);
    return new Survivor(storage, applier);
  }

  /**
   * Seeds a new member with a group's state at a given log position. `entries` are in the form that the state machine
   * loads. The storage must then be closed and reopened.
   */
  static async plant(
    storage: RaftStorage,
    id: string,
    entries: readonly StateEntry[],
    place: { index: number; term: number },
  ): Promise<void> {
    assert(storage.initial.base.index === 0 && storage.initial.entries.length === 0, 'the member has an empty log');
    await storage.readState();
    await Survivor.install(storage, id, entries, place);
  }

  private static async install(
    storage: RaftStorage,
    id: string,
    entries: readonly StateEntry[],
    place: { index: number; term: number },
  ): Promise<void> {
    const staging = await storage.stage();
    const sorted = entries
      .map(({ key, value }) => ({ key: machineKey(key), value }))
      .sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key)));
    await staging.add(sorted);
    const at = { index: place.index as LogIndex, term: place.term as Term, configuration: configurationOf([id]) };
    await storage.install(staging, at, { term: at.term, votedFor: null });
  }

  private constructor(storage: RaftStorage, applier: Applier) {
    const { base, entries, hardState } = storage.initial;
    this.storage = storage;
    this.applier = applier;
    this.index = entries.at(-1)?.index ?? base.index;
    this.indexTerm = entries.at(-1)?.term ?? base.term;
    this.lastIndex = this.index;
    this.newTerm = (hardState.term + 1) as Term;
  }

  /** The term of added entries. */
  get term(): number {
    return this.newTerm;
  }

  /** Moves past a term that another member has reached. Must be called before any entry is added. */
  passTerm(term: number): void {
    assert(this.added.length === 0, 'all added entries have the same term');
    this.newTerm = Math.max(this.newTerm, term + 1) as Term;
  }

  /**
   * Replaces the member's log and state with a newer state of the group, with itself as the only member. Neither its
   * index nor its term decreases. The storage must then be closed and reopened.
   */
  replaceState(id: string, entries: readonly StateEntry[], place: { index: number; term: number }): Promise<void> {
    return Survivor.install(this.storage, id, entries, {
      index: Math.max(place.index, this.index),
      term: Math.max(place.term, this.newTerm),
    });
  }

  /** Applies a command locally. `goOnAlone` later writes it to the log. */
  async propose(command: Uint8Array): Promise<Uint8Array> {
    const outcome = this.applier.apply(this.add('command', command));
    assert(outcome.kind === 'applied', 'a command without a session is always applied');
    return outcome.result;
  }

  /** Makes this member the only one in its group, and writes all added entries atomically. */
  async goOnAlone(id: string): Promise<void> {
    this.add('configuration', encodeConfiguration(configurationOf([id])));
    await this.storage.write({
      hardState: { term: this.newTerm, votedFor: null },
      entries: this.added,
      applied: null,
      compactTo: null,
    });
  }

  private add(kind: EntryKind, data: Uint8Array): Entry {
    this.lastIndex = (this.lastIndex + 1) as LogIndex;
    const entry = {
      index: this.lastIndex,
      term: this.newTerm,
      kind,
      data,
      clientId: '',
      session: 0,
      sequence: 0,
      acknowledged: 0,
    };
    this.added.push(entry);
    return entry;
  }
}
