/**
 * The state machine that Raft replicates: volumes, snapshots, nodes and ownership. The same entries in the same order
 * produce byte-identical state on every node. Nothing here uses a clock or randomness.
 */

import {
  ArchipelagoError,
  assert,
  type Generation,
  levelTooLow,
  type VolumeId,
  volumeIdIn,
  wasEnabled,
} from '../base/index.ts';
import type { StateChange, StateMachine } from '../raft/index.ts';
import type { Token } from './accounts/tokens.ts';
import { type AppliedCommand, previousRecords } from './applied.ts';
import { advanceRevision, checkBasis, hasBasis } from './basis.ts';
import type { ClassRecord } from './classes/records.ts';
import { decodeCommand, encodeResult, typeOfCommand } from './codec.ts';
import { COMMANDS, type Command, type CommandResult, type CommandValues, levelOf } from './commands.ts';
import { type DamageEntry, isDamageInUse } from './health/damage.ts';
import type { HealthMute } from './health/mutes.ts';
import type { ScrubRecord } from './health/scrub.ts';
import { isHidden } from './names.ts';
import { isForgottenName, isForgottenPeer } from './nodes/forgotten.ts';
import { checkRaise } from './nodes/membership.ts';
import { OBJECT_INDEX_NAME } from './object-index.ts';
import { InvalidRecord } from './packing.ts';
import type {
  AccountIdentity,
  GcRecord,
  Invitation,
  NodeRecord,
  Removal,
  RemovedNode,
  Revisions,
  SsoSubject,
  User,
  VolumeRecord,
} from './records.ts';
import { incarnationOf } from './recovery/recovery.ts';
import type { SiteRestore } from './recovery/site-restore.ts';
import type { KnownPromotion, Schedule } from './schedules/records.ts';
import type { Standby } from './standby/records.ts';
import type { ReplicaRecord } from './standby/replicas.ts';
import { type RegistryChange, State, type StoredEntry } from './state.ts';
import type { VolumeLookups } from './volumes/indexes.ts';
import type { TrashIndex, TrashRecord } from './volumes/trash-records.ts';

/** Commands for which client I/O waits until a node other than the proposer has applied them. */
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

/** A command that was refused because it would have stored an invalid record, which is a bug of its proposer. */
interface Rollback {
  readonly command: Command['type'];
  readonly index: number;
  readonly problem: string;
}

export type StoredListener = (changes: readonly StateChange[], index: number) => void;

export class Registry implements StateMachine {
  private state = new State();
  private readonly listeners = new Set<(change: RegistryChange) => void>();
  private storedListener: StoredListener | null = null;
  private commandListener: ((applied: AppliedCommand) => void) | null = null;
  private rollbackListener: ((rollback: Rollback) => void) | null = null;
  private busy = false;

  /**
   * Applies one committed command. A rejected command returns an error result and changes nothing. An undecodable
   * command throws, and the node must stop: skipping it would make its state diverge from the other nodes.
   */
  apply(command: Uint8Array, index: number, term: number): ReturnType<StateMachine['apply']> {
    const decoded = decodeAt(command, index);
    const before = previousRecords(this.state, decoded);
    const { outcome, result } = this.exclusively(() => this.executeOrRollBack(decoded, index, term));
    const { changes, events } = this.state.takeChanges();
    for (const event of events) this.notify(event);
    if (changes.length > 0) this.storedListener?.(changes, index);
    const isNote = decoded.type === 'noteAccountChange' || decoded.type === 'noteRefusal';
    // A command with a basis may have changed only a revision.
    const hasEffect = (hasBasis(decoded) ? events : changes).length > 0 || isNote;
    if (hasEffect && 'ok' in outcome)
      this.commandListener?.({ command: decoded, value: outcome.ok, index, changes: events, before });
    if (decoded.type !== 'forgetNodes') return { result, changes };
    return { result, changes, retiredClients: decoded.names.filter((name) => this.isRetired(name)) };
  }

  /** Returns true for a forgotten node, and possibly for a name that no node ever had. */
  isRetired(name: string): boolean {
    return isForgottenName(this.state, name);
  }

  /**
   * Throws `conflict` for a command above the cluster's feature level, which some member might not be able to decode.
   * Levels never decrease, so a command that passes is applied at its level or a higher one.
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
    throw levelTooLow(this.state.level, needed, `'${command.type}'`);
  }

  /** The cluster's feature level; see `levels.ts`. */
  get level(): number {
    return this.state.level;
  }

  /** Increases with each recovery from a stale registry, which moves all numbers to a new, higher range. */
  get incarnation(): number {
    return incarnationOf(this.nextVolumeId);
  }

  /** All lower ids are allocated or belong to an earlier incarnation. */
  get nextVolumeId(): VolumeId {
    return this.state.nextNumbers().nextVolumeId;
  }

  /** All lower generations are allocated or belong to an earlier incarnation. */
  get nextGeneration(): Generation {
    return this.state.nextNumbers().nextGeneration;
  }

  isUrgent(command: Uint8Array): boolean {
    return URGENT.has(typeOfCommand(command));
  }

  /** A volume stays paused until the target of its handover has applied the command. */
  awaitedBy(command: Uint8Array): string | null {
    if (typeOfCommand(command) !== 'handOver') return null;
    const decoded = decodeCommand(command);
    return decoded.type === 'handOver' ? decoded.to : null;
  }

  /**
   * Replaces the state with stored entries, in any order. Throws `corrupt` or `unsupported-version` without changing
   * anything.
   */
  load(entries: Iterable<{ key: string; value: Uint8Array }>): void {
    Array.from(this.loadInSlices(entries));
  }

  /** Like `load`, but yields after each slice of work. Queries see the previous state until the last step. */
  *loadInSlices(entries: Iterable<StoredEntry>): Generator<void> {
    const state = yield* State.load(entries);
    this.exclusively(() => {
      this.state = state;
    });
    this.notify({ kind: 'reset' });
  }

  /** Returns the current state as entries for `load`. They are encoded lazily during iteration. */
  entries(): Iterable<StoredEntry> {
    return this.state.entries();
  }

  /** A record in the trash counts as removed. */
  byId(id: VolumeId): VolumeRecord | null {
    const record = this.recordById(id);
    return record?.trashed === undefined ? record : null;
  }

  /** Also finds a record in the trash. */
  recordById(id: VolumeId): VolumeRecord | null {
    return this.state.volume(id)?.record ?? null;
  }

  revisionsOf(id: VolumeId): Revisions {
    return this.state.revisionsOf(id);
  }

  /** Returns the nodes that may have clients of a volume or snapshot; see `client-nodes.ts`. */
  clientNodesOf(id: VolumeId): readonly string[] {
    return this.state.clientNodesOf(id);
  }

  /** The inverse of `clientNodesOf`. */
  volumesWithClientsAt(node: string): VolumeId[] {
    return this.state.volumesWithClientsAt(node);
  }

  /** The records in the trash. */
  get trashed(): Omit<TrashIndex, 'replace'> {
    return this.state.trashed;
  }

  trash(): TrashRecord {
    return this.state.trash();
  }

  /** Returns the record of the object index, or null until it has been created. */
  table(): VolumeRecord | null {
    const id = this.state.idOfName(OBJECT_INDEX_NAME);
    return id === undefined ? null : this.byId(id);
  }

  /** Also accepts the form `id:42`. */
  byName(name: string): VolumeRecord | null {
    const id = this.idOf(name);
    const record = id === null ? null : this.byId(id);
    return record === null || isHidden(record.name) ? null : record;
  }

  /** Resolves a name to an id. The form `id:42` also resolves for a removed volume. */
  idOf(name: string): VolumeId | null {
    return this.state.idOfName(name) ?? volumeIdIn(name);
  }

  /** Returns the volume whose writers still use this former name. */
  byReservedName(name: string): VolumeRecord | null {
    const [id] = this.state.indexes.byReservedName.ids(name);
    return id === undefined ? null : this.byId(id);
  }

  isTaken(name: string): boolean {
    return this.state.idOfName(name) !== undefined;
  }

  /**
   * Yields volumes and snapshots in name order, starting after `after`. Includes unfinished imports, which must not be
   * shown to users.
   */
  *volumes(after = ''): IterableIterator<VolumeRecord> {
    for (const record of this.records(after)) if (!isHidden(record.name)) yield record;
  }

  /** Like `volumes`, but includes hidden records, such as those in the trash. */
  *records(after = ''): IterableIterator<VolumeRecord> {
    for (const { name } of this.sortedRecords(after)) {
      const id = this.state.idOfName(name);
      const record = id === undefined ? null : this.recordById(id);
      // The volume may have been removed during the iteration.
      if (record !== null) yield record;
    }
  }

  /** Returns the records that `records` yields, as of this call, for a scan that spans turns of the event loop. */
  sortedRecords(after = ''): readonly VolumeRecord[] {
    return this.state.indexes.nameOrder.after(after);
  }

  /** Returns up to `limit` records with ids above `after`, in id order. Includes hidden records. */
  recordsById(after: VolumeId, limit: number): readonly VolumeRecord[] {
    return this.state.indexes.idOrder.after(after, limit);
  }

  /** The ids by origin, node, label and trait, and the totals. */
  get indexes(): VolumeLookups {
    return this.state.indexes;
  }

  /** Returns the records that exist among `ids`. */
  byIds(ids: readonly VolumeId[]): VolumeRecord[] {
    return ids.flatMap((id) => this.byId(id) ?? []);
  }

  /** Returns the number of volumes that a node owns or imports. The object index is not a volume. */
  volumeCountOf(node: string): number {
    return this.indexes.byNode.count(node) - Number(this.table()?.owner?.node === node);
  }

  collection(): GcRecord {
    return this.state.gc();
  }

  /** True between a recovery and the end of `gc adopt`, while the store may be newer than this registry. */
  get awaitsAdoption(): boolean {
    return this.state.gc().suspended === true;
  }

  /** The removals that await a scoped GC cycle. */
  get removals(): ReadonlyMap<VolumeId, Removal> {
    return this.state.removals;
  }

  /** The schedules for snapshots and backups, by id. */
  get schedules(): ReadonlyMap<string, Schedule> {
    return this.state.schedules;
  }

  /** The storage classes besides the default one, by name. */
  get classes(): ReadonlyMap<string, ClassRecord> {
    return this.state.classes;
  }

  /** Returns the whole damage record. */
  damageEntries(): DamageEntry[] {
    return [...this.state.damage.values()].sort((a, b) => a.generation - b.generation || a.index - b.index);
  }

  /** Changes with each healing, `cache drop` and recovery. */
  get cacheStamp(): string {
    return this.state.cacheStamp;
  }

  damageInUse(): DamageEntry[] {
    return this.damageEntries().filter((entry) => isDamageInUse(entry, this.scrub()));
  }

  /** Returns the mutes of health findings, including expired ones, sorted by code. */
  mutes(): HealthMute[] {
    return this.state.mutes();
  }

  scrub(): ScrubRecord {
    return this.state.scrub();
  }

  /** Returns the volumes that a node owns or imports, ordered by id. */
  volumesOf(node: string): VolumeRecord[] {
    return this.byIds(this.state.volumesOf(node));
  }

  node(name: string): NodeRecord | null {
    return this.state.node(name) ?? null;
  }

  nodes(): NodeRecord[] {
    return this.state.allNodes().sort((a, b) => order(a.name, b.name));
  }

  /** Includes the forgotten nodes. It is exact for every node that has ever joined. */
  wasRemoved(name: string): boolean {
    return this.state.removedNode(name) !== undefined || this.isRetired(name);
  }

  /** Like `isRetired`, for a PeerId. */
  isForgottenPeer(peerId: string): boolean {
    return isForgottenPeer(this.state, peerId);
  }

  /** Returns the former members, except the forgotten ones. */
  removedNodes(): RemovedNode[] {
    return this.state.removedNodes();
  }

  /** Returns the invitations that have not expired. */
  openInvitations(nowMs: number): Invitation[] {
    return this.state.allInvitations().filter(({ expiresAtMs }) => expiresAtMs > nowMs);
  }

  /** Returns the object gateway's users, sorted by account and name. */
  users(): User[] {
    return this.state
      .allUsers()
      .sort((a, b) => (a.account === b.account ? order(a.name, b.name) : order(a.account, b.account)));
  }

  /** Sorted by name. */
  usersOf(account: string): User[] {
    return this.state.usersOf(account);
  }

  hasUsers(account: string): boolean {
    return this.state.hasUsers(account);
  }

  linkedUser(subject: SsoSubject): User | null {
    return this.state.linkedUser(subject) ?? null;
  }

  user(account: string, name: string): User | null {
    return this.state.user({ account, name }) ?? null;
  }

  /** Null until the account's first site backup; see `accounts.ts`. */
  account(name: string): AccountIdentity | null {
    return this.state.accounts.get(name) ?? null;
  }

  accounts(): AccountIdentity[] {
    return [...this.state.accounts.values()];
  }

  get standby(): Standby | null {
    return this.state.standby;
  }

  /** The promotions of other clusters that this one has accepted, or that a failback may take back. */
  get promotions(): ReadonlyMap<string, KnownPromotion> {
    return this.state.promotions;
  }

  /** The last site restore into this cluster. */
  replicas(): ReplicaRecord[] {
    return this.state.replicas();
  }

  get siteRestore(): SiteRestore | null {
    return this.state.siteRestore;
  }

  /** Returns the tokens of the admin API, including expired ones, sorted by name. */
  tokens(): Token[] {
    return this.state.allTokens().sort((a, b) => order(a.name, b.name));
  }

  token(tokenId: string): Token | null {
    return this.state.token(tokenId) ?? null;
  }

  /** The secret that signs the object gateway's tokens. Null until the first user is added. */
  get tokenSecret(): string | null {
    return this.state.tokenSecret;
  }

  /** The secret from which the users' S3 keys are derived. Null until the first ones are issued. */
  get s3Secret(): string | null {
    return this.state.s3Secret;
  }

  /** Returns the name of a clone's parent or a snapshot's source volume. Null if it has none or that was removed. */
  originName(record: VolumeRecord): string | null {
    return record.originId === null ? null : (this.byId(record.originId)?.name ?? null);
  }

  /**
   * Calls the listener after each change, once queries reflect it. The listener may query but must not apply commands.
   * Returns a function that unsubscribes.
   */
  onChange(listener: (change: RegistryChange) => void): () => void {
    this.listeners.add(listener);
    return () => {
      this.listeners.delete(listener);
    };
  }

  /**
   * Sets the listener for the entries that each command changes, with the command's log index. `load` does not call it.
   */
  onStored(listener: StoredListener): void {
    this.storedListener = listener;
  }

  /** Sets the listener for each command that has made or noted a change. It may query but must not apply commands. */
  onCommand(listener: (applied: AppliedCommand) => void): void {
    this.commandListener = listener;
  }

  /** Sets the listener for each command that was rolled back. */
  onRollback(listener: (rollback: Rollback) => void): void {
    this.rollbackListener = listener;
  }

  private executeOrRollBack(command: Command, index: number, term: number) {
    const { type } = command;
    const encoded = (outcome: CommandResult<CommandValues[Command['type']]>) => ({
      outcome,
      result: encodeResult(type, outcome, this.state.level),
    });
    try {
      return this.state.atomically(() => encoded(this.execute(command, term)));
    } catch (error) {
      // Any other error may be local to this node, whose state would then diverge.
      if (!(error instanceof InvalidRecord && wasEnabled(this.level, 'commandRollback'))) throw error;
      this.rollbackListener?.({ command: type, index, problem: error.message });
      // A result is replicated state, so it must not quote a text that depends on the program's version.
      const message = `the registry has refused '${type}', which would have stored an invalid record`;
      const hint = `nothing was changed; report this bug with the node's log line about entry ${index}`;
      return encoded({ error: { code: 'internal', message, hint } });
    }
  }

  private execute<Type extends Command['type']>(
    command: Extract<Command, { type: Type }>,
    term: number,
  ): CommandResult<CommandValues[Type]> {
    try {
      this.checkLevel(command);
      const { execute } = COMMANDS[command.type] as unknown as Executable<Type>;
      if (!hasBasis(command)) return { ok: execute(this.state, command, term) };
      const record = checkBasis(this.state, command);
      const ok = execute(this.state, command, term);
      advanceRevision(this.state, command.type, record);
      return { ok };
    } catch (error) {
      if (!(error instanceof ArchipelagoError)) throw error;
      const { changes } = this.state.takeChanges();
      if (changes.length > 0) throw new InvalidRecord(`${command.type} was refused after a change: ${error.message}`);
      return { error: error.toResponse() };
    }
  }

  private notify(change: RegistryChange): void {
    this.exclusively(() => {
      for (const listener of this.listeners) listener(change);
    });
  }

  private exclusively<Value>(work: () => Value): Value {
    assert(!this.busy, 'the registry is not modified re-entrantly');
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

function decodeAt(command: Uint8Array, index: number): Command {
  try {
    return decodeCommand(command);
  } catch (error) {
    if (!(error instanceof ArchipelagoError)) throw error;
    throw withLogIndex(error, index);
  }
}

function withLogIndex(error: ArchipelagoError, index: number): ArchipelagoError {
  const hint = error.hint ?? 'this node cannot continue: remove it from the cluster and join it again as a new node';
  return new ArchipelagoError(error.code, `log entry ${index}: ${error.message}`, { cause: error, hint });
}
