/**
 * A group that has lost its majority for good goes on with one member that is left. That breaks what Raft promises:
 * what the others had acknowledged and this one lacks is lost, and they must never take part again. Both is for the
 * caller to see to.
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
  /** The last entry that the member has on its disk. */
  readonly index: LogIndex;
  /** The term of that entry. */
  readonly indexTerm: Term;

  /**
   * The storage belongs to a member that does not run. Applies all of its log, whether it was committed or not: nobody
   * else can tell any more.
   */
  static async open(storage: RaftStorage, machine: StateMachine): Promise<Survivor> {
    const applier = new Applier(machine);
    applier.load(await storage.readState());
    for (const entry of storage.initial.entries)
      if (entry.kind === 'command' && entry.index > storage.applied) applier.apply(entry);
    return new Survivor(storage, applier);
  }

  /**
   * Gives a member that has never taken part the state that a group had at a place in its log: `entries` as its state
   * machine would load them. The storage must be closed and reopened.
   */
  static async plant(
    storage: RaftStorage,
    id: string,
    entries: readonly StateEntry[],
    place: { index: number; term: number },
  ): Promise<void> {
    assert(storage.initial.base.index === 0 && storage.initial.entries.length === 0, 'the member has never taken part');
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

  /** Of what is added. */
  get term(): number {
    return this.newTerm;
  }

  /** Before anything is added: some other member was in that term. */
  passTerm(term: number): void {
    assert(this.added.length === 0, 'what is added is of one term');
    this.newTerm = Math.max(this.newTerm, term + 1) as Term;
  }

  /**
   * Replaces the member's log and state by a newer state of the group, in which it is the only member. Neither its
   * index nor its term goes back. The storage must be closed and reopened.
   */
  replaceState(id: string, entries: readonly StateEntry[], place: { index: number; term: number }): Promise<void> {
    return Survivor.install(this.storage, id, entries, {
      index: Math.max(place.index, this.index),
      term: Math.max(place.term, this.newTerm),
    });
  }

  /** Applies a command here, and adds it to the log as soon as `goOnAlone` writes that. */
  async propose(command: Uint8Array): Promise<Uint8Array> {
    const outcome = this.applier.apply(this.add('command', command));
    assert(outcome.kind === 'applied', 'a command without a session is always applied');
    return outcome.result;
  }

  /** Makes the member the only one of its group. All that was added is in its log afterwards, or nothing. */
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
