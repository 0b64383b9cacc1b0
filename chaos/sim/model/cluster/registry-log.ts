/**
 * Stands in for Raft, which has a scenario of its own: a command commits at once, and is sent to every running node.
 * It keeps each state that the registry has had, so a disaster can go back to any of them.
 */
import { Registry, type StoredEntry } from '../../../../src/registry/index.ts';

export interface RegistryState {
  /** Orders the states of all incarnations. */
  readonly position: number;
  readonly incarnation: number;
  readonly index: number;
  readonly term: number;
  readonly entries: readonly StoredEntry[];
}

export function registryOf({ entries }: Pick<RegistryState, 'entries'>): Registry {
  const registry = new Registry();
  registry.load(entries);
  return registry;
}

export class RegistryLog {
  readonly registry = new Registry();
  readonly states: RegistryState[] = [];
  /** The running nodes, each as the function that receives a committed entry. */
  readonly replicas = new Set<(command: Uint8Array, index: number, term: number) => void>();
  leader: string | null = null;
  term = 1;
  afterCommit: (() => void) | null = null;

  constructor() {
    this.record(0, []);
  }

  get last(): RegistryState {
    return this.states.at(-1)!;
  }

  /** Returns the encoded result. */
  commit(command: Uint8Array): Uint8Array {
    this.registry.check(command);
    const index = this.last.index + 1;
    const { result, changes } = this.registry.apply(command, index, this.term);
    const kept = this.last.entries.filter(({ key }) => !changes.some((change) => change.key === key));
    this.record(index, [...kept, ...changes.flatMap(({ key, value }) => (value === null ? [] : [{ key, value }]))]);
    for (const receive of this.replicas) receive(command, index, this.term);
    this.afterCommit?.();
    return result;
  }

  /** Continues from the state that a recovery has left. */
  restart({ index, term, entries }: Pick<RegistryState, 'index' | 'term' | 'entries'>): void {
    this.registry.load(entries);
    this.term = term;
    this.record(index, entries);
  }

  /** The state that a registry backup with this origin holds. */
  stateAt(origin: Pick<RegistryState, 'incarnation' | 'index'>): RegistryState {
    return this.states.findLast(
      ({ incarnation, index }) => incarnation === origin.incarnation && index <= origin.index,
    )!;
  }

  private record(index: number, entries: readonly StoredEntry[]): void {
    this.states.push({
      position: this.states.length,
      incarnation: this.registry.incarnation,
      index,
      term: this.term,
      entries,
    });
  }
}
