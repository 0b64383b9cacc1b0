/**
 * The registry's records and indexes, and the changes made by the current command. Records are frozen, so a reference
 * to one is a stable snapshot.
 */

import { ArchipelagoError, assert, type Generation, type VolumeId } from '../base/index.ts';
import type { StateChange } from '../raft/index.ts';
import type { Token } from './accounts/tokens.ts';
import type { ClassRecord } from './classes/records.ts';
import { decodeEntry, type Entries, encodeEntry, keyOf, type RegistryEntry } from './entries.ts';
import { retireMap } from './gc/removals.ts';
import { generationProblem } from './generations.ts';
import type { DamageEntry } from './health/damage.ts';
import type { HealthMute } from './health/mutes.ts';
import { NO_SCRUB, type ScrubRecord } from './health/scrub.ts';
import { IdGroups } from './id-groups.ts';
import { incarnationOf } from './incarnations.ts';
import { FIRST_LEVEL } from './levels.ts';
import { InvalidRecord } from './packing.ts';
import type {
  AccountIdentity,
  Counters,
  ForgottenShard,
  GcRecord,
  Invitation,
  NodeRecord,
  Removal,
  RemovedNode,
  Revisions,
  SsoSubject,
  StoredVolume,
  User,
  VolumeRecord,
} from './records.ts';
import type { SiteRestore } from './recovery/site-restore.ts';
import type { KnownPromotion, Schedule } from './schedules/records.ts';
import type { Standby } from './standby/records.ts';
import type { ReplicaRecord } from './standby/replicas.ts';
import { UndoLog } from './undo-log.ts';
import { VolumeIndexes } from './volumes/indexes.ts';
import { NO_TRASH, TrashIndex, type TrashRecord, trashProblem } from './volumes/trash-records.ts';

/** A few milliseconds of decoding or indexing. */
const ENTRIES_PER_SLICE = 256;

const INITIAL_GC: GcRecord = {
  cycle: 0,
  wanted: 0,
  running: null,
  last: null,
  totals: { cycles: 0, freedObjects: 0, freedBytes: 0 },
};

const NO_REVISIONS: Revisions = { content: 0, settings: 0, snapshots: 0 };

/** A record as stored by Raft. */
export interface StoredEntry {
  readonly key: string;
  readonly value: Uint8Array;
}

/** A change event for listeners. `reset` means that anything may have changed. */
export type RegistryChange =
  | { readonly kind: 'volume'; readonly volume: VolumeRecord; readonly previous: VolumeRecord | null }
  | { readonly kind: 'removed'; readonly volume: VolumeRecord }
  | { readonly kind: 'node'; readonly node: NodeRecord }
  | { readonly kind: 'nodeRemoved'; readonly name: string }
  | { readonly kind: 'collection'; readonly collection: GcRecord }
  | { readonly kind: 'level'; readonly level: number }
  | { readonly kind: 'schedule'; readonly scheduleId: string }
  | { readonly kind: 'class' }
  | { readonly kind: 'scrub' }
  | { readonly kind: 'standby' }
  | { readonly kind: 'damage'; readonly entry: DamageEntry; readonly isDropped: boolean }
  /** It follows the `damage` events of a healing. */
  | { readonly kind: 'eviction'; readonly stamp: string; readonly isTotal: boolean }
  | { readonly kind: 'users'; readonly account: string }
  | { readonly kind: 'reset' };

export class State {
  readonly indexes = new VolumeIndexes();
  readonly trashed = new TrashIndex();
  private readonly volumes = new Map<VolumeId, StoredVolume>();
  private readonly idsByName = new Map<string, VolumeId>();
  private readonly idsByClientNode = new IdGroups<string>();
  private readonly nodes = new Map<string, NodeRecord>();
  private readonly removed = new Map<string, RemovedNode>();
  private readonly forgottenShards = new Map<number, ForgottenShard>();
  private readonly invitations = new Map<string, Invitation>();
  /** Indexed by entry key. */
  /** By account and name. An account without users has no entry. */
  private readonly users = new Map<string, Map<string, User>>();
  /** By issuer and subject. */
  private readonly linkedUsers = new Map<string, User>();
  /** Indexed by `tokenId`. */
  private readonly tokens = new Map<string, Token>();
  private readonly removedMaps = new Map<VolumeId, Removal>();
  private readonly schedulesById = new Map<string, Schedule>();
  private readonly promotionsById = new Map<string, KnownPromotion>();
  private readonly damageEntries = new Map<string, DamageEntry>();
  private readonly mutesByCode = new Map<string, HealthMute>();
  private readonly accountsByName = new Map<string, AccountIdentity>();
  private readonly classesByName = new Map<string, ClassRecord>();
  private lastRestore: SiteRestore | null = null;
  private followed: Standby | null = null;
  private secret: string | null = null;
  private secretForS3: string | null = null;
  private counters: Counters = { nextVolumeId: 1 as VolumeId, nextGeneration: 1 as Generation };
  private cycles = freeze(INITIAL_GC);
  private scrubs: ScrubRecord | null = null;
  private trashRecord: TrashRecord | null = null;
  private readonly undo = new UndoLog();
  private pendingWrites = new Map<string, Uint8Array | null>();
  private pendingEvents: RegistryChange[] = [];

  /**
   * Builds a state from entries in any order, and yields after each slice of work. Throws `corrupt` or
   * `unsupported-version` for entries that this version cannot have written.
   */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
  static *load(entries: Iterable<StoredEntry>): Generator<void, State> {
    const state = new State();
    const stored: RegistryEntry[] = [];
    const volumes: StoredVolume[] = [];
    for (const { key, value } of entries) {
      const entry = decodeEntry(key, value);
      if (entry.kind === 'volume') volumes.push(entry.value);
      else stored.push(entry);
      if ((stored.length + volumes.length) % ENTRIES_PER_SLICE === 0) yield;
    }
    for (const { kind, value } of stored) if (kind === 'counters') state.counters = value;
    for (const { kind, value } of stored) if (kind === 'collection') state.cycles = freeze(value);
    for (const { kind, value } of stored) if (kind === 'trash') state.trashRecord = freeze(value);
    for (const { kind, value } of stored) if (kind === 'removal') state.removedMaps.set(value.id, freeze(value));
    for (const { kind, value } of stored) if (kind === 'scrub') state.scrubs = freeze(value);
    for (const { kind, value } of stored)
      if (kind === 'damage') state.damageEntries.set(keyOf(kind, value), freeze(value));
    for (const { kind, value } of stored) if (kind === 'node') state.nodes.set(value.name, freeze(value));
    for (const { kind, value } of stored) if (kind === 'removedNode') state.loadRemoved(value);
    for (const { kind, value } of stored)
      if (kind === 'forgotten') state.forgottenShards.set(value.shard, freeze(value));
    for (const { kind, value } of stored) if (kind === 'invitation') state.invitations.set(value.id, freeze(value));
    for (const { kind, value } of stored) if (kind === 'user') state.setUser(value, freeze(value));
    for (const { kind, value } of stored) if (kind === 'token') state.tokens.set(value.tokenId, freeze(value));
    for (const { kind, value } of stored)
      if (kind === 'schedule') state.schedulesById.set(value.scheduleId, freeze(value));
    for (const { kind, value } of stored) if (kind === 'promotion') state.promotionsById.set(value.id, freeze(value));
    for (const { kind, value } of stored) if (kind === 'tokenSecret') state.secret = value.secret;
    for (const { kind, value } of stored) if (kind === 's3Secret') state.secretForS3 = value.secret;
    for (const { kind, value } of stored) if (kind === 'mute') state.mutesByCode.set(value.code, freeze(value));
    for (const { kind, value } of stored) if (kind === 'account') state.accountsByName.set(value.name, freeze(value));
    for (const { kind, value } of stored) if (kind === 'class') state.classesByName.set(value.name, freeze(value));
    for (const { kind, value } of stored) if (kind === 'siteRestore') state.lastRestore = freeze(value);
    for (const { kind, value } of stored) if (kind === 'standby') state.followed = freeze(value);
    // The volumes are checked against the counters and the nodes.
    for (const volume of volumes) {
      state.loadVolume(volume);
      if (state.volumes.size % ENTRIES_PER_SLICE === 0) yield;
    }
    return state;
  }

  /**
   * Returns all entries as of this call. Each is encoded during iteration, so a caller can process a large state
   * incrementally.
   */
  entries(): Iterable<StoredEntry> {
    const all: RegistryEntry[] = [
      { kind: 'counters', value: this.counters },
      { kind: 'collection', value: this.cycles },
      ...(this.trashRecord === null ? [] : [{ kind: 'trash', value: this.trashRecord } as const]),
      ...(this.scrubs === null ? [] : [{ kind: 'scrub', value: this.scrubs } as const]),
      ...(this.lastRestore === null ? [] : [{ kind: 'siteRestore', value: this.lastRestore } as const]),
      ...(this.followed === null ? [] : [{ kind: 'standby', value: this.followed } as const]),
      ...Array.from(this.accountsByName.values(), (value) => ({ kind: 'account', value }) as const),
      ...Array.from(this.classesByName.values(), (value) => ({ kind: 'class', value }) as const),
      ...Array.from(this.damageEntries.values(), (value) => ({ kind: 'damage', value }) as const),
      ...Array.from(this.forgottenShards.values(), (value) => ({ kind: 'forgotten', value }) as const),
      ...Array.from(this.invitations.values(), (value) => ({ kind: 'invitation', value }) as const),
      ...Array.from(this.schedulesById.values(), (value) => ({ kind: 'schedule', value }) as const),
      ...(this.secretForS3 === null ? [] : [{ kind: 's3Secret', value: { secret: this.secretForS3 } } as const]),
      ...this.mutes().map((value) => ({ kind: 'mute', value }) as const),
      ...Array.from(this.nodes.values(), (value) => ({ kind: 'node', value }) as const),
      ...Array.from(this.promotionsById.values(), (value) => ({ kind: 'promotion', value }) as const),
      ...Array.from(this.removed.values(), (value) => ({ kind: 'removedNode', value }) as const),
      ...Array.from(this.removedMaps.values(), (value) => ({ kind: 'removal', value }) as const),
      ...Array.from(this.tokens.values(), (value) => ({ kind: 'token', value }) as const),
      ...this.allUsers().map((value) => ({ kind: 'user', value }) as const),
      ...(this.secret === null ? [] : [{ kind: 'tokenSecret', value: { secret: this.secret } } as const]),
    ];
    return encoded(all, [...this.volumes.values()], this.level);
  }

  volume(id: VolumeId): StoredVolume | undefined {
    return this.volumes.get(id);
  }

  revisionsOf(id: VolumeId): Revisions {
    return this.volumes.get(id)?.revisions ?? NO_REVISIONS;
  }

  clientNodesOf(id: VolumeId): readonly string[] {
    return this.volumes.get(id)?.clientNodes ?? [];
  }

  volumesWithClientsAt(node: string): VolumeId[] {
    return this.idsByClientNode.ids(node);
  }

  idOfName(name: string): VolumeId | undefined {
    return this.idsByName.get(name);
  }

  node(name: string): NodeRecord | undefined {
    return this.nodes.get(name);
  }

  allNodes(): NodeRecord[] {
    return [...this.nodes.values()];
  }

  removedNode(name: string): RemovedNode | undefined {
    return this.removed.get(name);
  }

  removedNodes(): RemovedNode[] {
    return [...this.removed.values()];
  }

  invitation(id: string): Invitation | undefined {
    return this.invitations.get(id);
  }

  allInvitations(): Invitation[] {
    return [...this.invitations.values()];
  }

  /** Returns the ids of the volumes that a node owns or imports, ascending so that all replicas use the same order. */
  volumesOf(node: string): VolumeId[] {
    return this.indexes.byNode.ids(node);
  }

  takeVolumeId(): VolumeId {
    const id = this.counters.nextVolumeId;
    this.setCounters({ ...this.counters, nextVolumeId: (id + 1) as VolumeId });
    return id;
  }

  skipVolumeIds(count: number): void {
    this.setCounters({ ...this.counters, nextVolumeId: (this.counters.nextVolumeId + count) as VolumeId });
  }

  takeGeneration(): Generation {
    const generation = this.counters.nextGeneration;
    this.setCounters({ ...this.counters, nextGeneration: (generation + 1) as Generation });
    return generation;
  }

  /** Ensures that no volume id or generation below `first` is allocated from now on. */
  skipNumbersTo(first: number): void {
    const { nextVolumeId, nextGeneration } = this.counters;
    this.setCounters({
      ...this.counters,
      nextVolumeId: Math.max(nextVolumeId, first) as VolumeId,
      nextGeneration: Math.max(nextGeneration, first) as Generation,
    });
  }

  /** Returns the next volume id and generation without allocating them. */
  nextNumbers(): Pick<Counters, 'nextVolumeId' | 'nextGeneration'> {
    const { nextVolumeId, nextGeneration } = this.counters;
    return { nextVolumeId, nextGeneration };
  }

  /** The cluster's feature level. */
  get level(): number {
    return this.counters.level ?? FIRST_LEVEL;
  }

  /** `prepare` makes changes of the new level that listeners must have before they switch to its rules. */
  raiseLevel(level: number, prepare?: () => void): number {
    assert(level > this.level, `level ${level} is above ${this.level}`);
    this.setCounters({ ...this.counters, level });
    prepare?.();
    this.pendingEvents.push({ kind: 'level', level });
    return level;
  }

  get cacheStamp(): string {
    return `${incarnationOf(this.counters.nextGeneration)}/${this.counters.evictions ?? 0}`;
  }

  /** Without `dropId`, only the healed blocks are evicted. */
  countEviction(dropId?: number): void {
    this.setCounters({ ...this.counters, evictions: dropId ?? (this.counters.evictions ?? 0) + 1 });
    this.pendingEvents.push({ kind: 'eviction', stamp: this.cacheStamp, isTotal: dropId !== undefined });
  }

  gc(): GcRecord {
    return this.cycles;
  }

  putGc(collection: GcRecord): GcRecord {
    this.cycles = freeze(collection);
    this.write('collection', collection);
    this.pendingEvents.push({ kind: 'collection', collection: this.cycles });
    return this.cycles;
  }

  /** Requests another GC cycle, because the last one started may miss new garbage. */
  requestGc(): GcRecord {
    const { cycle, wanted } = this.cycles;
    return wanted > cycle ? this.cycles : this.putGc({ ...this.cycles, wanted: cycle + 1 });
  }

  /** The removals that await a scoped cycle. Their order differs between replicas. */
  get removals(): ReadonlyMap<VolumeId, Removal> {
    return this.removedMaps;
  }

  putRemoval(removal: Removal): void {
    this.undo.set(this.removedMaps, removal.id, freeze(removal));
    this.write('removal', removal);
    this.pendingEvents.push({ kind: 'collection', collection: this.cycles });
  }

  dropRemoval(removal: Removal): void {
    this.undo.set(this.removedMaps, removal.id, undefined);
    this.pendingWrites.set(keyOf('removal', removal), null);
  }

  /** By id. Their order differs between replicas. */
  get schedules(): ReadonlyMap<string, Schedule> {
    return this.schedulesById;
  }

  putSchedule(schedule: Schedule): Schedule {
    this.undo.set(this.schedulesById, schedule.scheduleId, freeze(schedule));
    this.write('schedule', schedule);
    this.pendingEvents.push({ kind: 'schedule', scheduleId: schedule.scheduleId });
    return schedule;
  }

  get promotions(): ReadonlyMap<string, KnownPromotion> {
    return this.promotionsById;
  }

  /** An accepted promotion stays accepted. */
  putPromotion({ id, clusterId, isAccepted }: KnownPromotion): void {
    if (this.promotionsById.get(id)?.isAccepted) return;
    const promotion = freeze({ id, clusterId, isAccepted });
    this.undo.set(this.promotionsById, id, promotion);
    this.write('promotion', promotion);
  }

  removeSchedule(schedule: Schedule): Schedule {
    this.undo.set(this.schedulesById, schedule.scheduleId, undefined);
    this.pendingWrites.set(keyOf('schedule', schedule), null);
    this.pendingEvents.push({ kind: 'schedule', scheduleId: schedule.scheduleId });
    return schedule;
  }

  trash(): TrashRecord {
    return this.trashRecord ?? NO_TRASH;
  }

  putTrash(trash: TrashRecord): TrashRecord {
    this.trashRecord = freeze(trash);
    this.write('trash', trash);
    return trash;
  }

  /** By entry key. Their order differs between replicas. */
  get damage(): ReadonlyMap<string, DamageEntry> {
    return this.damageEntries;
  }

  putDamage(entry: DamageEntry): DamageEntry {
    this.undo.set(this.damageEntries, keyOf('damage', entry), freeze(entry));
    this.write('damage', entry);
    this.pendingEvents.push({ kind: 'damage', entry, isDropped: false });
    return entry;
  }

  dropDamage(entry: DamageEntry): void {
    this.undo.set(this.damageEntries, keyOf('damage', entry), undefined);
    this.pendingWrites.set(keyOf('damage', entry), null);
    this.pendingEvents.push({ kind: 'damage', entry, isDropped: true });
  }

  /** Sorted by code. */
  mutes(): HealthMute[] {
    return [...this.mutesByCode.values()].sort((a, b) => (a.code < b.code ? -1 : 1));
  }

  putMute(mute: HealthMute): HealthMute {
    this.undo.set(this.mutesByCode, mute.code, freeze(mute));
    this.write('mute', mute);
    return mute;
  }

  removeMute(code: string): HealthMute | null {
    const mute = this.mutesByCode.get(code);
    if (mute === undefined) return null;
    this.undo.set(this.mutesByCode, code, undefined);
    this.pendingWrites.set(keyOf('mute', mute), null);
    return mute;
  }

  scrub(): ScrubRecord {
    return this.scrubs ?? NO_SCRUB;
  }

  putScrub(scrub: ScrubRecord): ScrubRecord {
    this.scrubs = freeze(scrub);
    this.write('scrub', scrub);
    this.pendingEvents.push({ kind: 'scrub' });
    return scrub;
  }

  /** Keeps the fields of `annotateVolume`. */
  putVolume(changed: Pick<StoredVolume, 'record' | 'acquired'>): VolumeRecord {
    const volume = { ...this.volumes.get(changed.record.id), record: changed.record, acquired: changed.acquired };
    const problem = this.violation(volume);
    if (problem !== null) throw new InvalidRecord(`volume ${volume.record.id}: ${problem}`);
    const previous = this.volumes.get(volume.record.id)?.record ?? null;
    this.write('volume', volume);
    const { record } = this.index(volume);
    this.pendingEvents.push({ kind: 'volume', volume: record, previous });
    return record;
  }

  /** Sets fields that are no part of the record, so that listeners get no event. Ignores a volume that was removed. */
  annotateVolume(id: VolumeId, fields: Pick<StoredVolume, 'revisions' | 'clientNodes'>): void {
    const volume = this.volumes.get(id);
    if (volume !== undefined) this.write('volume', this.index({ ...volume, ...fields }));
  }

  removeVolume(id: VolumeId): VolumeRecord {
    const volume = this.volumes.get(id);
    assert(volume !== undefined, `volume ${id} to remove is there`);
    this.replaceVolume(id, undefined);
    this.pendingWrites.set(keyOf('volume', volume), null);
    this.pendingEvents.push({ kind: 'removed', volume: volume.record });
    retireMap(this, volume.record);
    return volume.record;
  }

  putNode(node: NodeRecord): NodeRecord {
    const frozen = freeze(node);
    this.undo.set(this.nodes, node.name, frozen);
    this.write('node', node);
    this.pendingEvents.push({ kind: 'node', node: frozen });
    return frozen;
  }

  /** The node's ownerships and imports must already be voided. */
  removeNode(removed: RemovedNode): RemovedNode {
    const { name } = removed;
    assert(this.volumesOf(name).length === 0, `node ${name} to remove holds nothing`);
    const frozen = freeze(removed);
    this.undo.set(this.removed, name, frozen);
    this.write('removedNode', removed);
    const node = this.nodes.get(name);
    if (node !== undefined) this.pendingWrites.set(keyOf('node', node), null);
    this.undo.set(this.nodes, name, undefined);
    this.pendingEvents.push({ kind: 'nodeRemoved', name });
    return frozen;
  }

  dropRemovedNode(removed: RemovedNode): void {
    this.undo.set(this.removed, removed.name, undefined);
    this.pendingWrites.set(keyOf('removedNode', removed), null);
  }

  forgottenShard(shard: number): ForgottenShard | undefined {
    return this.forgottenShards.get(shard);
  }

  putForgottenShard(shard: ForgottenShard): void {
    this.undo.set(this.forgottenShards, shard.shard, freeze(shard));
    this.write('forgotten', shard);
  }

  putInvitation(invitation: Invitation): Invitation {
    const frozen = freeze(invitation);
    this.undo.set(this.invitations, invitation.id, frozen);
    this.write('invitation', invitation);
    return frozen;
  }

  removeInvitation(id: string): void {
    const invitation = this.invitations.get(id);
    assert(invitation !== undefined, `invitation ${id} to remove is there`);
    this.undo.set(this.invitations, id, undefined);
    this.pendingWrites.set(keyOf('invitation', invitation), null);
  }

  user(user: Pick<User, 'account' | 'name'>): User | undefined {
    return this.users.get(user.account)?.get(user.name);
  }

  allUsers(): User[] {
    return [...this.users.values()].flatMap((users) => [...users.values()]);
  }

  /** Sorted by name. */
  usersOf(account: string): User[] {
    return [...(this.users.get(account)?.values() ?? [])].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  hasUsers(account: string): boolean {
    return this.users.has(account);
  }

  linkedUser(subject: SsoSubject): User | undefined {
    return this.linkedUsers.get(subjectKey(subject));
  }

  private setUser({ account, name }: User, value: User | undefined): void {
    const users = this.users.get(account) ?? new Map<string, User>();
    const previousLink = users.get(name)?.sso;
    if (previousLink) this.undo.set(this.linkedUsers, subjectKey(previousLink), undefined);
    if (value?.sso) this.undo.set(this.linkedUsers, subjectKey(value.sso), value);
    this.undo.set(users, name, value);
    this.undo.set(this.users, account, users.size === 0 ? undefined : users);
  }

  putUser(user: User): User {
    const frozen = freeze(user);
    this.setUser(user, frozen);
    this.write('user', user);
    this.pendingEvents.push({ kind: 'users', account: user.account });
    return frozen;
  }

  removeUser(user: User): User {
    this.setUser(user, undefined);
    this.pendingWrites.set(keyOf('user', user), null);
    this.pendingEvents.push({ kind: 'users', account: user.account });
    return user;
  }

  /** By name. Their order differs between replicas. */
  get accounts(): ReadonlyMap<string, AccountIdentity> {
    return this.accountsByName;
  }

  putAccount(account: AccountIdentity): AccountIdentity {
    this.undo.set(this.accountsByName, account.name, freeze(account));
    this.write('account', account);
    return account;
  }

  removeAccount(name: string): void {
    const account = this.accountsByName.get(name);
    if (account === undefined) return;
    this.undo.set(this.accountsByName, name, undefined);
    this.pendingWrites.set(keyOf('account', account), null);
  }

  /** By name, without the default class. Their order differs between replicas. */
  get classes(): ReadonlyMap<string, ClassRecord> {
    return this.classesByName;
  }

  putClass(record: ClassRecord): ClassRecord {
    this.undo.set(this.classesByName, record.name, freeze(record));
    this.write('class', record);
    this.pendingEvents.push({ kind: 'class' });
    return record;
  }

  removeClass(name: string): void {
    const record = this.classesByName.get(name);
    if (record === undefined) return;
    this.undo.set(this.classesByName, name, undefined);
    this.pendingWrites.set(keyOf('class', record), null);
    this.pendingEvents.push({ kind: 'class' });
  }

  get siteRestore(): SiteRestore | null {
    return this.lastRestore;
  }

  putSiteRestore(restore: SiteRestore): SiteRestore {
    this.lastRestore = freeze(restore);
    this.write('siteRestore', restore);
    return restore;
  }

  get standby(): Standby | null {
    return this.followed;
  }

  putStandby(standby: Standby): Standby {
    this.followed = freeze(standby);
    this.write('standby', standby);
    this.pendingEvents.push({ kind: 'standby' });
    return standby;
  }

  removeStandby(): void {
    if (this.followed === null) return;
    this.pendingWrites.set(keyOf('standby', this.followed), null);
    this.followed = null;
    this.pendingEvents.push({ kind: 'standby' });
  }

  /** Returns the published replicas outside the trash, in the order of their ids. */
  replicas(): ReplicaRecord[] {
    const ids = this.indexes.byTrait.ids('replica').toSorted((a, b) => a - b);
    return ids.map((id) => this.volumes.get(id)!.record as ReplicaRecord);
  }

  token(tokenId: string): Token | undefined {
    return this.tokens.get(tokenId);
  }

  allTokens(): Token[] {
    return [...this.tokens.values()];
  }

  putToken(token: Token): Token {
    this.undo.set(this.tokens, token.tokenId, freeze(token));
    this.write('token', token);
    return token;
  }

  removeToken(token: Token): Token {
    this.undo.set(this.tokens, token.tokenId, undefined);
    this.pendingWrites.set(keyOf('token', token), null);
    return token;
  }

  /** Null until the first user is added. */
  get tokenSecret(): string | null {
    return this.secret;
  }

  putTokenSecret(secret: string): void {
    this.secret = secret;
    this.write('tokenSecret', { secret });
  }

  /** Null until the first S3 keys are issued. */
  get s3Secret(): string | null {
    return this.secretForS3;
  }

  putS3Secret(secret: string): void {
    this.secretForS3 = secret;
    this.write('s3Secret', { secret });
  }

  /** Runs one command. If it throws, the state is as before, and has no pending changes. */
  atomically<Result>(command: () => Result): Result {
    const { lastRestore, followed, secret, secretForS3, counters, cycles, scrubs, trashRecord } = this;
    return this.undo.atomically(() => {
      this.undo.add(() => {
        Object.assign(this, { lastRestore, followed, secret, secretForS3, counters, cycles, scrubs, trashRecord });
        this.takeChanges();
      });
      return command();
    });
  }

  /** Returns and clears the changes since the last call. */
  takeChanges(): { changes: StateChange[]; events: RegistryChange[] } {
    const changes = Array.from(this.pendingWrites, ([key, value]) => ({ key, value }));
    const events = this.pendingEvents;
    this.pendingWrites = new Map();
    this.pendingEvents = [];
    return { changes, events };
  }

  private setCounters(counters: Counters): void {
    this.counters = counters;
    this.write('counters', counters);
  }

  private write<Kind extends keyof Entries>(kind: Kind, value: Entries[Kind]): void {
    const bytes = encodeEntry(kind, value, this.level);
    this.pendingWrites.set(keyOf(kind, value), bytes);
  }

  private loadRemoved(node: RemovedNode): void {
    if (this.nodes.has(node.name))
      throw new ArchipelagoError('corrupt', `registry is inconsistent: node ${node.name} is both a member and removed`);
    this.undo.set(this.removed, node.name, freeze(node));
  }

  private loadVolume(volume: StoredVolume): void {
    const { id } = volume.record;
    const problem = this.volumes.has(id) ? 'it occurs twice' : this.violation(volume);
    if (problem !== null) throw new ArchipelagoError('corrupt', `registry is inconsistent: volume ${id}: ${problem}`);
    this.index(volume);
  }

  /** Returns the invariant that a volume record violates, or null. Checked before every write and on every load. */
  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
  private violation({ record, acquired }: StoredVolume): string | null {
    const { id, name, kind, owner, epoch, zeroFromBytes, importer } = record;
    const holder = this.idsByName.get(name);
    if (holder !== undefined && holder !== id) return `its name belongs to volume ${holder}`;
    if (id < 1 || id >= this.counters.nextVolumeId) return 'its id was never allocated';
    if (record.reverted !== undefined && record.reverted.logId >= this.counters.nextVolumeId)
      return 'its log id was never allocated';
    if (owner !== null && owner.epoch !== epoch)
      return `its owner has epoch ${owner.epoch}, but the latest epoch is ${epoch}`;
    if (owner !== null && !this.nodes.has(owner.node)) return `its owner ${owner.node} is not a member`;
    if (owner === null && record.revoked) return 'it is revoked and has no owner';
    if (record.hold !== null && record.hold.mode !== 'shared' && record.hold.holders.length !== 1)
      return 'two nodes have it open exclusively';
    if (owner !== null && record.clean) return 'it has an owner and is clean';
    if (importer !== null && !this.nodes.has(importer)) return `its importer ${importer} is not a member`;
    if (importer !== null && owner !== null && owner.node !== importer) return 'its owner is not its importer';
    if (acquired !== null && owner === null) return 'it was acquired and has no owner';
    if (acquired !== null && (acquired.generation < 1 || acquired.generation >= this.counters.nextGeneration))
      return 'its generation was never allocated';
    if (zeroFromBytes !== null && zeroFromBytes !== record.sizeBytes)
      return 'it grew before its truncated blocks were dropped';
    if (kind === 'snapshot' && (owner !== null || epoch !== 0 || zeroFromBytes !== null || record.hold !== null))
      return 'it is a snapshot and was owned or opened';
    return trashProblem(record) ?? generationProblem(record, this.counters.nextGeneration);
  }

  private index(volume: StoredVolume): StoredVolume {
    this.replaceVolume(volume.record.id, freeze(volume));
    return volume;
  }

  private replaceVolume(id: VolumeId, next: StoredVolume | undefined): void {
    const previous = this.volumes.get(id);
    this.undo.add(() => this.replaceVolume(id, previous));
    if (previous !== undefined) this.idsByName.delete(previous.record.name);
    if (next === undefined) this.volumes.delete(id);
    else {
      this.volumes.set(id, next);
      this.idsByName.set(next.record.name, id);
    }
    for (const node of previous?.clientNodes ?? []) this.idsByClientNode.set(node, id, false);
    for (const node of next?.clientNodes ?? []) this.idsByClientNode.set(node, id, true);
    this.indexes.replace(previous?.record ?? null, next?.record ?? null);
    this.trashed.replace(previous?.record ?? null, next?.record ?? null);
  }
}

function* encoded(
  entries: readonly RegistryEntry[],
  volumes: readonly StoredVolume[],
  level: number,
): Generator<StoredEntry> {
  for (const { kind, value } of entries)
    yield { key: keyOf(kind, value as never), value: encodeEntry(kind, value as never, level) };
  for (const value of volumes) yield { key: keyOf('volume', value), value: encodeEntry('volume', value, level) };
}

/** Freezes a record recursively. */
function freeze<Value extends object>(value: Value): Value {
  if (Object.isFrozen(value)) return value;
  for (const inner of Object.values(value)) if (typeof inner === 'object' && inner !== null) freeze(inner);
  return Object.freeze(value);
}

const subjectKey = ({ issuer, subject }: SsoSubject) => JSON.stringify([issuer, subject]);
