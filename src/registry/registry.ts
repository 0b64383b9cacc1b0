/**
 * The state machine that Raft replicates: which volumes, snapshots and nodes there are, and who owns what. Equal
 * entries in equal order give equal states on every node, byte for byte; nothing here knows of time or chance.
 */
import { ArchipelagoError, assert, type VolumeId, volumeIdIn } from '../base/index.ts';
import type { StateChange, StateMachine } from '../raft/index.ts';
import { decodeCommand, encodeResult, typeOfCommand } from './codec.ts';
import { COMMANDS, type Command, type CommandResult, type CommandValues, levelOf } from './commands.ts';
import { checkRaise } from './membership.ts';
import { isHidden } from './names.ts';
import type { CollectionRecord, Invitation, NodeRecord, RemovedNode, User, VolumeRecord } from './records.ts';
import { incarnationOf } from './recovery.ts';
import { type RegistryChange, State, type StoredEntry } from './state.ts';
import { TABLE_NAME } from './tables.ts';

/** Somebody's I/O waits until another node than the one that proposed it has applied it. */
const URGENT: ReadonlySet<string> = new Set([
  'acquire',
  'handOver',
  'release',
  'releaseUnclean',
  'expireNode',
  'grant',
] satisfies Command['type'][]);

interface Executable<Type extends Command['type']> {
  readonly execute: (state: State, command: Extract<Command, { type: Type }>, term: number) => CommandValues[Type];
}

export type StoredListener = (changes: readonly StateChange[], index: number) => void;

export class Registry implements StateMachine {
  private state = new State();
  private readonly listeners = new Set<(change: RegistryChange) => void>();
  /** Names in order, made again after a name came or went. */
  private sortedNames: readonly string[] | null = [];
  private storedListener: StoredListener | null = null;
  private busy = false;

  /**
   * Applies one committed command. A refusal is an answer and changes nothing. A command that cannot be decoded throws,
   * and the node must stop: skipping it would make its state another one than that of the other nodes.
   */
  apply(command: Uint8Array, index: number, term: number): { result: Uint8Array; changes: StateChange[] } {
    const decoded = decodeAt(command, index);
    const outcome = this.alone(() => this.execute(decoded, term));
    const result = encodeResult(decoded.type, outcome, this.state.level);
    const { changes, events } = this.state.takeChanges();
    if (events.some(({ kind }) => kind === 'volume' || kind === 'removed')) this.sortedNames = null;
    for (const event of events) this.tell(event);
    if (changes.length > 0) this.storedListener?.(changes, index);
    return { result, changes };
  }

  /**
   * Keeps out of the log what some member could not read: a command of a level that the cluster is not at. Levels never
   * fall, so what passes here is applied at its level or a higher one. Throws `conflict`.
   */
  check(command: Uint8Array): void {
    if (command[0] === undefined || command[0] <= this.state.level) return;
    const decoded = decodeCommand(command);
    this.checkLevel(decoded);
    if (decoded.type === 'raiseLevel') checkRaise(this.state, decoded.level);
  }

  private checkLevel(command: Command): void {
    const needed = levelOf(command);
    if (needed <= this.state.level || command.type === 'raiseLevel') return;
    throw new ArchipelagoError(
      'conflict',
      `'${command.type}' needs feature level ${needed}, and the cluster is at ${this.state.level}`,
      {
        hint: 'when all nodes run the new version: archipelago cluster upgrade --finish',
      },
    );
  }

  /** The feature level that the cluster is at; see `levels.ts`. */
  get level(): number {
    return this.state.level;
  }

  /**
   * How often the cluster has gone on from a registry that lacked something: each time its numbers begin anew, far
   * above.
   */
  get incarnation(): number {
    return incarnationOf(this.nextVolumeId);
  }

  /** All ids below were given out, or belong to an earlier incarnation. */
  get nextVolumeId(): VolumeId {
    return this.state.nextNumbers().nextVolumeId;
  }

  isUrgent(command: Uint8Array): boolean {
    return URGENT.has(typeOfCommand(command));
  }

  /**
   * Replaces everything by stored entries, in any order. Throws `corrupt` or `unsupported-version` and then changes
   * nothing.
   */
  load(entries: Iterable<{ key: string; value: Uint8Array }>): void {
    this.state = this.alone(() => State.load(entries));
    this.sortedNames = null;
    this.tell({ kind: 'reset' });
  }

  /** All that `load` would need to make this state again, as it is at this call; encoded bit by bit, as it is taken. */
  entries(): Iterable<StoredEntry> {
    return this.state.entries();
  }

  byId(id: VolumeId): VolumeRecord | null {
    return this.state.volume(id)?.record ?? null;
  }

  /** Null before the first file. */
  table(): VolumeRecord | null {
    const id = this.state.idOfName(TABLE_NAME);
    return id === undefined ? null : this.byId(id);
  }

  /** Also by `id:42`. */
  byName(name: string): VolumeRecord | null {
    const id = this.idOf(name);
    const record = id === null ? null : this.byId(id);
    return record === null || isHidden(record.name) ? null : record;
  }

  /** Also of one that was removed, where the name is `id:42`. */
  idOf(name: string): VolumeId | null {
    return this.state.idOfName(name) ?? volumeIdIn(name);
  }

  isTaken(name: string): boolean {
    return this.state.idOfName(name) !== undefined;
  }

  /**
   * All volumes and snapshots in order of their names, or those after a name; those with an `importer` too, which
   * people are not shown.
   */
  *volumes(after = ''): IterableIterator<VolumeRecord> {
    for (const record of this.records(after)) if (!isHidden(record.name)) yield record;
  }

  /** As `volumes`, and those that are hidden. */
  *records(after = ''): IterableIterator<VolumeRecord> {
    this.sortedNames ??= this.state.names().sort();
    const names = this.sortedNames;
    for (let place = placeAfter(names, after); place < names.length; place++) {
      const id = this.state.idOfName(names[place]!);
      const record = id === undefined ? null : this.byId(id);
      // One may have gone since the caller began.
      if (record !== null) yield record;
    }
  }

  collection(): CollectionRecord {
    return this.state.collection();
  }

  /** What a node owns or imports, by id. */
  volumesOf(node: string): VolumeRecord[] {
    return this.state.volumesOf(node).flatMap((id) => this.byId(id) ?? []);
  }

  node(name: string): NodeRecord | null {
    return this.state.node(name) ?? null;
  }

  nodes(): NodeRecord[] {
    return this.state.allNodes().sort((a, b) => order(a.name, b.name));
  }

  /** Nodes that were members once. */
  removedNodes(): RemovedNode[] {
    return this.state.removedNodes();
  }

  /** Those that can still be used. */
  openInvitations(nowMs: number): Invitation[] {
    return this.state.allInvitations().filter(({ expiresAtMs }) => expiresAtMs > nowMs);
  }

  /** Those who may use files, in order of account and name. */
  users(): User[] {
    return this.state
      .allUsers()
      .sort((a, b) => (a.account === b.account ? order(a.name, b.name) : order(a.account, b.account)));
  }

  user(account: string, name: string): User | null {
    return this.state.user({ account, name }) ?? null;
  }

  /** With which tokens for files are signed; null until there is a user. */
  get tokenSecret(): string | null {
    return this.state.tokenSecret;
  }

  /** The name of what a volume or snapshot was made of, or null if that is gone or there was none. */
  originName(record: VolumeRecord): string | null {
    return record.originId === null ? null : (this.byId(record.originId)?.name ?? null);
  }

  /**
   * Calls the listener after each change, when queries show it already; it may query, and must not apply. Returns what
   * ends it.
   */
  onChange(listener: (change: RegistryChange) => void): () => void {
    this.listeners.add(listener);
    return () => {
      this.listeners.delete(listener);
    };
  }

  /**
   * Has the listener told what each command has changed of the entries, and its place in the log. It is not told of a
   * `load`.
   */
  onStored(listener: StoredListener): void {
    this.storedListener = listener;
  }

  private execute<Type extends Command['type']>(
    command: Extract<Command, { type: Type }>,
    term: number,
  ): CommandResult<CommandValues[Type]> {
    try {
      this.checkLevel(command);
      const { execute } = COMMANDS[command.type] as unknown as Executable<Type>;
      return { ok: execute(this.state, command, term) };
    } catch (error) {
      if (!(error instanceof ArchipelagoError)) throw error;
      const { changes } = this.state.takeChanges();
      assert(changes.length === 0, `a refused ${command.type} changes nothing`);
      return { error: error.toBody() };
    }
  }

  private tell(change: RegistryChange): void {
    this.alone(() => {
      for (const listener of this.listeners) listener(change);
    });
  }

  private alone<Value>(work: () => Value): Value {
    assert(!this.busy, 'the registry is not changed while it changes');
    this.busy = true;
    try {
      return work();
    } finally {
      this.busy = false;
    }
  }
}

function order(a: string, b: string): number {
  return a < b ? -1 : 1;
}

/** Of the first of the sorted names that comes after one. */
function placeAfter(names: readonly string[], after: string): number {
  let [from, to] = [0, names.length];
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (names[middle]! > after) to = middle;
    else from = middle + 1;
  }
  return from;
}

function decodeAt(command: Uint8Array, index: number): Command {
  try {
    return decodeCommand(command);
  } catch (error) {
    if (!(error instanceof ArchipelagoError)) throw error;
    throw located(error, index);
  }
}

function located(error: ArchipelagoError, index: number): ArchipelagoError {
  const hint = error.hint ?? 'this node cannot go on: remove it from the cluster and let it join anew';
  return new ArchipelagoError(error.code, `log entry ${index}: ${error.message}`, { cause: error, hint });
}
