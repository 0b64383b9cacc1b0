/**
 * The snapshots that a leader is sending, at most one to each member. Each transfer holds a view of the storage and a
 * window of chunks, so learners take turns. Voters never wait, because a quorum may need them.
 */
import type { Log } from '../base/index.ts';
import { isVoter } from './core/configuration.ts';
import type { RaftCore } from './core/core.ts';
import type { NodeId, Term } from './core/types.ts';
import { type SenderOptions, SnapshotSender } from './snapshot-sender.ts';
import type { RaftStorage } from './storage/storage.ts';
import type { Chunk, ChunkReply } from './wire.ts';

/** A learner's transfer starts only while fewer than this many are in progress. */
const MAX_TRANSFERS = 4;
/** While learners wait, a stalled transfer is aborted after this fraction of the usual time. */
const CONTENDED_PATIENCE = 1 / 3;

export interface OutgoingContext {
  readonly core: RaftCore;
  readonly storage: RaftStorage;
  readonly log: Log;
  readonly options: SenderOptions;
  readonly send: (to: NodeId, chunk: Chunk) => void;
  readonly uniqueNumber: () => number;
  /** Runs work in the background. If it fails, the member fails. */
  readonly inBackground: (work: Promise<void>) => void;
}

export class OutgoingSnapshots {
  private readonly senders = new Map<NodeId, SnapshotSender>();
  /** The members for which a view of the storage is being opened. */
  private readonly opening = new Set<NodeId>();
  /** The learners that wait for their turn, oldest first. */
  private readonly waiting = new Set<NodeId>();
  private readonly context: OutgoingContext;
  private closed = false;

  constructor(context: OutgoingContext) {
    this.context = context;
  }

  /** Sends the stored state to a member, now or in its turn, unless a transfer to it is already in progress. */
  async begin(to: NodeId, term: Term): Promise<void> {
    if (this.senders.has(to) || this.opening.has(to)) return;
    const { core, storage, log, options, send, uniqueNumber } = this.context;
    if (this.isFull && !isVoter(core.configuration, to)) {
      this.waiting.add(to);
      return;
    }
    this.waiting.delete(to);
    this.opening.add(to);
    const view = await storage.view();
    this.opening.delete(to);
    if (this.closed) {
      await view.close();
      return;
    }
    const sender = new SnapshotSender(to, uniqueNumber(), term, view, (chunk) => send(to, chunk), log, options);
    this.senders.set(to, sender);
    log.info({ to, index: view.at.index }, 'sending a snapshot');
    await sender.pump();
  }

  reply(from: NodeId, reply: ChunkReply): void {
    const sender = this.senders.get(from);
    if (sender === undefined) return;
    sender.reply(reply);
    if (sender.isComplete) {
      this.end(sender);
      this.context.core.snapshotArrived(from, sender.index);
      this.beginWaiting();
    } else {
      this.context.inBackground(sender.pump());
    }
  }

  /** Ends transfers that have timed out or are no longer needed, for example after losing leadership. */
  tick(): void {
    if (this.senders.size === 0 && this.waiting.size === 0) return;
    const { core, inBackground, options } = this.context;
    const { progress, configuration } = core.status();
    for (const [to, sender] of this.senders) {
      const wanted = progress.get(to)?.state === 'snapshot';
      const isContended = this.waiting.size > 0 && !isVoter(configuration, to);
      const mustYield = isContended && sender.idleTicks >= options.abortTicks * CONTENDED_PATIENCE;
      if (wanted && !mustYield && sender.tick()) {
        inBackground(sender.pump());
        continue;
      }
      this.end(sender);
      if (wanted) core.snapshotFailed(to);
    }
    this.beginWaiting();
  }

  private get isFull(): boolean {
    return this.senders.size + this.opening.size >= MAX_TRANSFERS;
  }

  private beginWaiting(): void {
    if (this.waiting.size === 0) return;
    const { core, inBackground } = this.context;
    const { progress, term } = core.status();
    for (const to of this.waiting) {
      const member = progress.get(to);
      if (member?.state !== 'snapshot') this.waiting.delete(to);
      // A learner that has died meanwhile must not take a turn.
      else if (member.recentlyActive) inBackground(this.begin(to, term));
    }
  }

  /** The receivers will need the log after this index. Infinity if there are no transfers. */
  get oldestIndex(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const sender of this.senders.values()) oldest = Math.min(oldest, sender.index);
    return oldest;
  }

  private end(sender: SnapshotSender): void {
    this.senders.delete(sender.to);
    this.context.inBackground(sender.close());
  }

  close(): void {
    this.closed = true;
    for (const sender of this.senders.values()) this.context.inBackground(sender.close());
    this.senders.clear();
  }
}
