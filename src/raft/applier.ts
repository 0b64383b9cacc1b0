/**
 * Applies committed entries to the state machine and to the client sessions that deduplicate retries (thesis 6.3). Both
 * are replicated state, so they go through snapshots and restarts together.
 *
 * A client is a member of the group, and a session is one run of its process, numbered by its storage. Each member
 * therefore has one session and nothing expires: a newer session replaces the older one, whose process is dead.
 * Only the state machine can end a session, by retiring its client for ever.
 *
 * Keys of the stored state:
 * - `u/<key>`: an entry of the state machine
 * - `c/<client>`: u64 session, u64 acknowledged
 * - `r/<client>/<16 hex digits>`: the result for that sequence number
 */
import { assert, hex16, readCounter, viewOf, writeCounter } from '../base/index.ts';
import type { Entry } from './core/types.ts';
import type { StateMachine } from './state-machine.ts';
import type { StateEntry } from './storage/storage.ts';

interface ProposerSession {
  number: number;
  /** Lower sequence numbers are acknowledged, and their results have been discarded. */
  acknowledged: number;
  readonly results: Map<number, Uint8Array>;
  /** Sequence numbers whose results are in the stored state. The next write stores the difference from `results`. */
  readonly stored: Set<number>;
}

/** Scratch buffer for encoding a session. */
const sessionBytes = new Uint8Array(16);
const sessionView = viewOf(sessionBytes);

export type Outcome =
  | { readonly kind: 'applied'; readonly result: Uint8Array }
  /** Not applied: the client has a newer session, or is retired. */
  | { readonly kind: 'superseded' }
  /** Already applied, and the client has acknowledged the result. */
  | { readonly kind: 'forgotten' };

export class Applier {
  private readonly machine: StateMachine;
  private readonly sessions = new Map<string, ProposerSession>();
  private changes = new Map<string, Uint8Array | null>();
  /**
   * Clients whose session differs from the stored one. Most results are discarded before the next write and never reach
   * the disk.
   */
  private readonly changedSessions = new Set<string>();
  /** Size of the values that are not stored yet. */
  pendingBytes = 0;

  constructor(machine: StateMachine) {
    this.machine = machine;
  }

  /** Replaces all state with the stored entries. */
  load(entries: readonly StateEntry[]): void {
    Array.from(this.loadInSlices(entries));
  }

  /** Like `load`, but yields between the slices of a state machine that has them. */
  *loadInSlices(entries: readonly StateEntry[]): Generator<void> {
    this.sessions.clear();
    this.changes = new Map();
    this.changedSessions.clear();
    this.pendingBytes = 0;
    for (const { key, value } of entries) {
      if (key.startsWith('c/')) this.loadSession(key.slice(2), value);
      else if (!key.startsWith('u/')) this.loadResult(key, key.slice(2), value);
    }
    if (this.machine.loadInSlices) yield* this.machine.loadInSlices(machineEntries(entries));
    else this.machine.load([...machineEntries(entries)]);
  }

  /** Applies a command entry. */
  apply(entry: Entry): Outcome {
    if (entry.clientId === '') return { kind: 'applied', result: this.run(entry) };
    const session = this.sessionFor(entry);
    if (session === null) return { kind: 'superseded' };
    const outcome = this.applyOnce(session, entry);
    if (entry.acknowledged > session.acknowledged) {
      // Sequence numbers are dense, so this loop is short. Scanning all results would cost more than the command.
      for (let sequence = session.acknowledged; sequence < entry.acknowledged; sequence++)
        session.results.delete(sequence);
      session.acknowledged = entry.acknowledged;
      this.changedSessions.add(entry.clientId);
    }
    return outcome;
  }

  /** Returns the result of a client's proposal if it is still retained. */
  resultOf(clientId: string, session: number, sequence: number): Uint8Array | null {
    const held = this.sessions.get(clientId);
    return held?.number === session ? (held.results.get(sequence) ?? null) : null;
  }

  get hasChanges(): boolean {
    return this.changes.size > 0 || this.changedSessions.size > 0;
  }

  takeChanges(): ReadonlyMap<string, Uint8Array | null> {
    for (const clientId of this.changedSessions) {
      const session = this.sessions.get(clientId);
      if (session !== undefined) this.addSession(clientId, session);
    }
    this.changedSessions.clear();
    const taken = this.changes;
    this.changes = new Map();
    this.pendingBytes = 0;
    return taken;
  }

  private run(entry: Entry): Uint8Array {
    const { result, changes, retiredClients } = this.machine.apply(entry.data, entry.index, entry.term);
    if (retiredClients) for (const clientId of retiredClients) this.dropSession(clientId);
    for (const { key, value } of changes) {
      this.changes.set(machineKey(key), value);
      this.pendingBytes += key.length + (value?.byteLength ?? 0);
    }
    return result;
  }

  private applyOnce(session: ProposerSession, entry: Entry): Outcome {
    if (entry.sequence < session.acknowledged) return { kind: 'forgotten' };
    const known = session.results.get(entry.sequence);
    if (known !== undefined) return { kind: 'applied', result: known };
    const result = this.run(entry);
    session.results.set(entry.sequence, result);
    this.changedSessions.add(entry.clientId);
    this.pendingBytes += result.byteLength;
    return { kind: 'applied', result };
  }

  private sessionFor(entry: Entry): ProposerSession | null {
    const held = this.sessions.get(entry.clientId);
    if (held !== undefined && held.number > entry.session) return null;
    if (held?.number === entry.session) return held;
    if (held === undefined && this.machine.isRetired?.(entry.clientId)) return null;
    // Carry over `stored`, so that the next write deletes the old session's results.
    const session: ProposerSession = {
      number: entry.session,
      acknowledged: 1,
      results: new Map(),
      stored: held?.stored ?? new Set(),
    };
    this.sessions.set(entry.clientId, session);
    this.changedSessions.add(entry.clientId);
    return session;
  }

  private dropSession(clientId: string): void {
    const session = this.sessions.get(clientId);
    if (session === undefined) return;
    this.sessions.delete(clientId);
    this.changes.set(`c/${clientId}`, null);
    for (const sequence of session.stored) this.changes.set(resultKey(clientId, sequence), null);
  }

  private addSession(clientId: string, session: ProposerSession): void {
    const { number, acknowledged, results, stored } = session;
    writeCounter(sessionView, 0, number);
    writeCounter(sessionView, 8, acknowledged);
    this.changes.set(`c/${clientId}`, sessionBytes.slice());
    for (const sequence of stored) this.changes.set(resultKey(clientId, sequence), null);
    for (const [sequence, result] of results) this.changes.set(resultKey(clientId, sequence), result);
    stored.clear();
    for (const sequence of results.keys()) stored.add(sequence);
  }

  /** Storage lists `c/` before `r/`, so a session is loaded before its results. */
  private loadSession(clientId: string, value: Uint8Array): void {
    const view = viewOf(value);
    this.sessions.set(clientId, {
      number: readCounter(view, 0),
      acknowledged: readCounter(view, 8),
      results: new Map(),
      stored: new Set(),
    });
  }

  private loadResult(key: string, name: string, value: Uint8Array): void {
    assert(key.startsWith('r/') && name.at(-17) === '/', `stored state has an unknown key ${key}`);
    const session = this.sessions.get(name.slice(0, -17));
    assert(session !== undefined, `a stored result belongs to a stored session: ${key}`);
    const sequence = Number.parseInt(name.slice(-16), 16);
    session.results.set(sequence, value);
    session.stored.add(sequence);
  }
}

/** Returns the storage key for a key of the state machine. */
export function machineKey(key: string): string {
  return `u/${key}`;
}

function* machineEntries(entries: readonly StateEntry[]): Generator<StateEntry> {
  for (const { key, value } of entries) if (key.startsWith('u/')) yield { key: key.slice(2), value };
}

function resultKey(clientId: string, sequence: number): string {
  return `r/${clientId}/${hex16(sequence)}`;
}
