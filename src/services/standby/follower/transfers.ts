/**
 * Applies groups in the background, each at its own pace.
 *
 * A **group** is the backups of one instant, and a **transfer** applies one group to the standby's replicas. A **first
 * copy** is the transfer of a group in which a volume has no replica yet; any other is an **update**.
 *
 * 1. Each pass of the follower replaces the queue with the due groups. A failed one stays out until its retry is due.
 * 2. A queued group starts when its kind has a free slot. First copies and updates have separate slots.
 * 3. The end of a transfer starts the next one, or asks for a pass.
 *
 * Invariant: no volume is in two transfers at once, and first copies never take the slots of updates.
 */
import { ArchipelagoError, type ErrorBody } from '../../../base/index.ts';
import type { LateGroup, Standby } from '../../../registry/index.ts';
import { type FollowerContext, STALL_MS } from '../methods.ts';
import { applyGroup } from './apply.ts';
import { groupByClass, localClassOf } from './classes.ts';
import { type Failure, failureOf, mayRetry } from './failures.ts';
import type { LocalCopies } from './local-copies.ts';
import { dataBytesOf, type Group, type GroupMember, idsOf } from './plan.ts';
import { limitReads } from './read-window.ts';
import { familyOf } from './seeds.ts';
import { admit, StoreFullError } from './space.ts';

/** These apply to first copies and to updates separately. A slow transfer counts only towards the second limit. */
const MAX_FAST_TRANSFERS = 4;
const MAX_TRANSFERS = 8;
const SLOW_MS = 10_000;

interface Transfer {
  readonly group: Group;
  readonly isFirstCopy: boolean;
  readonly startedMs: number;
  progressedMs: number;
  /** By volume id. */
  readonly doneBytes: Map<string, number>;
  /** The space that a first copy needed in each storage class at its start. */
  readonly reservedBytes: Map<string, number>;
}

export interface Workload {
  readonly standby: Standby;
  /** The groups whose replicas are missing or outdated. */
  readonly groups: readonly Group[];
  /** The storage classes of this cluster. */
  readonly classNames: readonly string[];
  /** The data of all followed volumes, by class. */
  readonly dataBytes: ReadonlyMap<string, number>;
  readonly availableBytes: ReadonlyMap<string, number | null>;
}

/** Returns the free space of the fullest class of a group, or null if none reports it. */
function availableFor(group: Group, { classNames, availableBytes }: Workload): number | null {
  const known = group.flatMap((member) => availableBytes.get(localClassOf(member, classNames)) ?? []);
  return known.length === 0 ? null : Math.min(...known);
}

export type TransferStatus = Pick<LateGroup, 'state' | 'doneBytes' | 'totalBytes' | 'problem' | 'retryAt'>;

export class Transfers {
  private readonly context: FollowerContext;
  private readonly copies: LocalCopies;
  private readonly onDrained: () => void;
  private workload: Workload | null = null;
  private queue = new Set<Group>();
  /** These three are by volume id. */
  private due = new Map<string, Group>();
  private readonly running = new Map<string, Transfer>();
  private readonly failures = new Map<string, Failure>();

  /** `onDrained` is called when a transfer has ended, and no other could take its place. */
  constructor(context: FollowerContext, copies: LocalCopies, onDrained: () => void) {
    this.context = context;
    this.copies = copies;
    this.onDrained = onDrained;
  }

  get groups(): Group[] {
    return this.transfers().map(({ group }) => group);
  }

  /** The cause of one failure that no later transfer has repaired. */
  get problem(): ErrorBody | undefined {
    return this.failures.values().next().value?.problem;
  }

  isRunning(volumeId: string): boolean {
    return this.running.has(volumeId);
  }

  /** Returns true if a volume of the group is being transferred, or waits only for its turn. */
  isPending(group: Group): boolean {
    return idsOf(group).some((id) => {
      const due = this.due.get(id);
      return this.running.has(id) || (due !== undefined && this.queue.has(due));
    });
  }

  isSlow(group: Group): boolean {
    const nowMs = this.context.clock.nowMs();
    return idsOf(group).some((id) => nowMs - (this.running.get(id)?.startedMs ?? nowMs) >= SLOW_MS);
  }

  /** Replaces the queue. `retriesNow` ends the delays of all failures. */
  schedule(workload: Workload, retriesNow: boolean): void {
    const { copies, failures, context } = this;
    const nowMs = context.clock.nowMs();
    this.workload = workload;
    const groups = workload.groups.filter((group) => copies.isDue(group));
    this.due = new Map(groups.flatMap((group) => idsOf(group).map((id) => [id, group] as const)));
    for (const [id, failure] of failures) {
      if (!this.due.has(id)) failures.delete(id);
      else if (retriesNow) failures.set(id, { ...failure, retryMs: nowMs });
    }
    const isReady = (group: Group) =>
      idsOf(group).every((id) => mayRetry(failures.get(id), group, nowMs, availableFor(group, workload)));
    // The oldest replicas come first, so that none starves. Small first copies get the free space before large ones.
    const rankOf = (group: Group) =>
      copies.isFirstCopy(group) ? dataBytesOf(group) : copies.replicas.get(idsOf(group)[0]!)!.snapshotId;
    const ranked = groups.filter(isReady).map((group) => ({ group, rank: rankOf(group) }));
    this.queue = new Set(ranked.sort((a, b) => a.rank - b.rank).map(({ group }) => group));
    this.startQueued();
  }

  /** Throws if a transfer hangs. Only the end of the process ends a request to a dead mount. */
  expectProgress(): void {
    const { clock, link } = this.context;
    const stalled = this.transfers().find(
      ({ progressedMs }) => clock.nowMs() - Math.max(progressedMs, link.throttledMs) >= STALL_MS,
    );
    if (stalled === undefined) return;
    const message = `volume '${stalled.group[0]!.description.name}' has made no progress for ${STALL_MS / 60_000} min`;
    throw new ArchipelagoError('timeout', message, { hint: 'check the target and the store' });
  }

  /** Returns null for a volume that has the data of the plan. In a first copy, only the new volumes have bytes. */
  statusOf(volumeId: string): TransferStatus | null {
    const { replicas, partials } = this.copies;
    const running = this.running.get(volumeId);
    // A transfer still cleans up after it has published its group.
    const transfer = running && this.copies.isDue(running.group) ? running : undefined;
    const group = transfer?.group ?? this.due.get(volumeId);
    if (group === undefined || !this.copies.isDue(group)) return null;
    const isCounted = !replicas.has(volumeId) || !this.copies.isFirstCopy(group);
    const totalBytes = isCounted ? group.find(({ header }) => header.volumeId === volumeId)!.header.dataBytes : 0;
    const doneBytes = transfer?.doneBytes.get(volumeId) ?? partials.get(volumeId)?.copied?.dataBytes ?? 0;
    const failure = this.failures.get(volumeId);
    const state = transfer ? 'copying' : failure && !this.queue.has(group) ? 'failed' : 'queued';
    const retryAt = state === 'failed' ? failure!.retryAt : null;
    return {
      state,
      doneBytes: Math.min(doneBytes, totalBytes),
      totalBytes,
      problem: failure?.problem ?? null,
      retryAt,
    };
  }

  private transfers(): Transfer[] {
    return [...new Set(this.running.values())];
  }

  /** Returns true if it has started a transfer. */
  private startQueued(): boolean {
    const { copies, running, context } = this;
    const count = running.size;
    const room = { first: this.roomFor(true), update: this.roomFor(false) };
    for (const group of context.signal.aborted ? [] : this.queue) {
      const lane = copies.isFirstCopy(group) ? 'first' : 'update';
      if (room[lane] <= 0 || idsOf(group).some((id) => running.has(id)) || this.awaitsRelative(group)) continue;
      this.queue.delete(group);
      if (!copies.isDue(group)) continue;
      room[lane]--;
      void this.run(group);
    }
    return running.size > count;
  }

  private roomFor(isFirstCopy: boolean): number {
    const nowMs = this.context.clock.nowMs();
    const all = this.transfers().filter((each) => each.isFirstCopy === isFirstCopy);
    const fast = all.filter(({ startedMs }) => nowMs - startedMs < SLOW_MS);
    return Math.min(MAX_FAST_TRANSFERS - fast.length, MAX_TRANSFERS - all.length);
  }

  /** The first clone of each origin lends its blocks to the others. */
  private awaitsRelative(group: Group): boolean {
    const { replicas } = this.copies;
    const newFamilies = (some: Group) =>
      some.flatMap(({ description }) => (replicas.has(description.id) ? [] : familyOf(description)));
    const own = newFamilies(group);
    const shared = own.length === 0 ? [] : this.groups.flatMap(newFamilies).filter((family) => own.includes(family));
    return shared.some((family) => !replicas.values().some((replica) => replica.family === family));
  }

  /** Never rejects. */
  private async run(group: Group): Promise<void> {
    const { copies, context, failures, running } = this;
    const { clock } = context;
    const workload = this.workload!;
    const ids = idsOf(group);
    const times = { startedMs: clock.nowMs(), progressedMs: clock.nowMs() };
    const isFirstCopy = copies.isFirstCopy(group);
    const transfer: Transfer = { group, isFirstCopy, ...times, doneBytes: new Map(), reservedBytes: new Map() };
    for (const id of ids) running.set(id, transfer);
    try {
      await this.apply(transfer, workload);
      for (const id of ids) failures.delete(id);
    } catch (cause) {
      const previous = ids.map((id) => failures.get(id)).find(Boolean);
      const failure = failureOf(cause, group, previous, { clock, availableBytes: availableFor(group, workload) });
      for (const id of ids) {
        failures.set(id, failure);
        this.queue.delete(this.due.get(id) ?? group);
      }
      // The other groups need that space. If this fails, the next failure repeats it.
      if (failure.problem.code === 'no-space' && !(cause instanceof StoreFullError))
        await Promise.allSettled([copies.retire('partials', ids, workload.standby)]);
    }
    for (const id of ids) running.delete(id);
    if (!this.startQueued()) this.onDrained();
  }

  private async apply(transfer: Transfer, { standby, classNames, dataBytes }: Workload): Promise<void> {
    const { copies, context } = this;
    const { group, doneBytes } = transfer;
    const progressed = () => {
      transfer.progressedMs = context.clock.nowMs();
      context.onProgress?.({ doneBytes: 0, totalBytes: null });
    };
    const { target, link, clock } = context;
    const read = limitReads((...request) => link.inFlow(transfer, () => target.read(...request)), clock);
    const own = { ...context, target: { ...target, read }, onProgress: progressed };
    const reserve = (className: string, bytes: number) => {
      const others = this.transfers().reduce((sum, each) => sum + this.outstandingBytes(each, className), 0);
      transfer.reservedBytes.set(className, bytes);
      return others;
    };
    if (transfer.isFirstCopy) await admit(group, copies, { classNames, dataBytes, reserve }, own);
    const onRemaining = ({ header }: GroupMember, bytes: number) =>
      doneBytes.set(header.volumeId, Math.max(0, header.dataBytes - bytes));
    await applyGroup(group, { standby, classNames, copies, onRemaining }, own);
  }

  private outstandingBytes({ group, reservedBytes }: Transfer, className: string): number {
    const members = groupByClass(group, this.workload!.classNames).get(className) ?? [];
    const statuses = idsOf(members).flatMap((id) => this.statusOf(id) ?? []);
    const remaining = statuses.reduce((sum, { doneBytes, totalBytes }) => sum + totalBytes - doneBytes, 0);
    return Math.min(reservedBytes.get(className) ?? 0, remaining);
  }
}
