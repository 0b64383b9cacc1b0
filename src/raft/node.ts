/**
 * The shell around the core: feeds it messages and ticks, and carries out its effects on storage, transport and state
 * machine. Events are handled one at a time on the event loop. Only disk writes run concurrently, one batch at a time.
 */
import { ArchipelagoError, assert, pause, type Timer } from '../base/index.ts';
import { Applier } from './applier.ts';
import { CommitNotifier } from './commit-notifier.ts';
import type { Members } from './core/configuration.ts';
import { type CoreStatus, RaftCore } from './core/core.ts';
import {
  DEFAULT_CORE_OPTIONS,
  type Entry,
  type HardState,
  type Message,
  type NodeId,
  type Ready,
  type SnapshotMeta,
  type Term,
} from './core/types.ts';
import { BARRIER_BATCHING, ForwardedRequests, PROPOSAL_BATCHING } from './forwarded-requests.ts';
import { HeldFrames } from './held-frames.ts';
import { DEFAULTS, type DurablePlace, type RaftOptions, type RaftStatus } from './options.ts';
import { OutgoingSnapshots } from './outgoing-snapshots.ts';
import { type PendingBatch, PendingWrites } from './pending-writes.ts';
import { ProposalBatcher } from './proposal-batcher.ts';
import { Proposals } from './proposals.ts';
import { ReadBarriers } from './read-barriers.ts';
import { type ReceivedSnapshot, SnapshotReceiver } from './snapshot-receiver.ts';
import { LevelStorage } from './storage/level-storage.ts';
import type { RaftStorage } from './storage/storage.ts';
import { decodeFrame, encodeFrame, type FrameBody } from './wire.ts';

const DEFAULT_TIMEOUT_MS = 10_000;
/**
 * Applied changes are stored periodically, not with every log batch. They can be replayed from the log, and hot keys (a
 * session changes with every command) are then written only once. After this many ticks or bytes, they are added to the
 * next batch.
 */
const STORE_TICKS = 10;
const STORE_BYTES = 256 * 1024;
/** Factor by which the log exceeds its retention limits before it is compacted. */
const COMPACT_FACTOR = 1.1;
/** Maximum number of entries compacted in one batch. */
const COMPACT_ENTRIES = 2048;
/** Factor by which the log may exceed its retention limits while a snapshot is being sent. */
const PINNED_FACTOR = 4;
/** The pause between two slices of a round to the batched learners, in which other events run. */
const SLICE_PAUSE_MS = 1;
const NOW = Promise.resolve();

type State = 'running' | 'stopped' | 'failed';

/**
 * A running member. All calls must come from the thread that opened it. Each call is one event that completes before
 * the next starts, so calls may come in any order and from callbacks, but not from within `StateMachine.apply` or
 * `RaftTransport.send`.
 */
export class RaftNode {
  private readonly options: RaftOptions;
  private readonly storage: RaftStorage;
  private readonly core: RaftCore;
  private readonly applier: Applier;
  private readonly proposals: Proposals;
  private readonly barriers: ReadBarriers;
  private readonly receiver: SnapshotReceiver;
  private readonly writes = new PendingWrites();
  private readonly outgoing: OutgoingSnapshots;
  private readonly notifier: CommitNotifier;
  private readonly batcher = new ProposalBatcher();
  private readonly forwarded: Record<'propose' | 'readIndex', ForwardedRequests>;
  private readonly keepEntries: number;
  private readonly keepBytes: number;
  private state: State = 'running';
  private timer: Timer;
  private sliceTimer: Timer | null = null;
  private pumpScheduled = false;
  private proposalsQueued = false;
  /** The disk write in flight. */
  private writing: Promise<void> | null = null;
  /** All background work in flight. `stop` waits for it. */
  private readonly background = new Set<Promise<void>>();
  /** Set while a received snapshot replaces state and log. No other `Ready` is taken from the core meanwhile. */
  private installation: Promise<void> | null = null;
  private received: ReceivedSnapshot | null = null;
  /** Applied index of the state machine. The core is ahead of it while a snapshot is being installed. */
  private appliedIndex: number;
  private ticksSinceStore = 0;
  /** True if the next batch must include the applied changes. */
  private storeDue = false;
  private numbers = 0;
  private known: { leader: NodeId | null; term: Term };
  /** Null once this member is admitted. */
  private held: HeldFrames | null = null;
  private durableVote: HardState;

  /**
   * Reads and verifies the storage, loads the state machine and starts the member. Rejects, without changing anything,
   * with `corrupt` (damaged or missing synced records), `conflict` (another member's directory), `in-use`, `io-error`,
   * `no-space` or `unsupported-version`.
   *
   * The loaded state is the last one stored, which can be up to a second behind. Later commands are in the log and are
   * applied again once a leader reports them committed.
   */
  static async open(options: RaftOptions): Promise<RaftNode> {
    const { id, directory, pin, bootstrap, log } = options;
    const storage = await (options.openStorage?.() ?? LevelStorage.open({ id, directory, pin, bootstrap, log }));
    try {
      const applier = new Applier(options.stateMachine);
      for (const _ of applier.loadInSlices(await storage.readState())) await pause(options.clock, 0);
      return new RaftNode(options, storage, applier);
    } catch (error) {
      await storage.close();
      throw error;
    }
  }

  private constructor(options: RaftOptions, storage: RaftStorage, applier: Applier) {
    this.options = options;
    this.storage = storage;
    this.applier = applier;
    this.keepEntries = options.keepEntries ?? DEFAULTS.keepEntries;
    this.keepBytes = options.keepBytes ?? DEFAULTS.keepBytes;
    const { id, clock, random, log } = options;
    const electionTicks = options.electionTicks ?? DEFAULT_CORE_OPTIONS.electionTicks;
    this.core = new RaftCore(id, storage.initial, random, {
      ...options.core,
      electionTicks,
      heartbeatTicks: options.heartbeatTicks ?? DEFAULT_CORE_OPTIONS.heartbeatTicks,
    });
    const retryMs = electionTicks * this.tickMs;
    this.proposals = new Proposals(id, storage.starts, clock, this.core, retryMs);
    this.barriers = new ReadBarriers(
      clock,
      (context) => this.core.readIndex(context),
      () => this.uniqueNumber(),
      retryMs,
    );
    this.receiver = new SnapshotReceiver(
      storage,
      log,
      (to, chunkReply) => this.transmit(to, { chunkReply }),
      (received) => this.offerSnapshot(received),
    );
    this.outgoing = new OutgoingSnapshots({
      core: this.core,
      storage,
      log,
      options: {
        chunkBytes: options.snapshotChunkBytes ?? DEFAULTS.snapshotChunkBytes,
        window: 8,
        resendTicks: electionTicks,
        abortTicks: 30 * electionTicks,
      },
      send: (to, chunk) => this.transmit(to, { chunk }),
      uniqueNumber: () => this.uniqueNumber(),
      inBackground: (work) => this.inBackground(work),
    });
    this.forwarded = {
      propose: new ForwardedRequests(clock, PROPOSAL_BATCHING, (requests) => this.stepAll(requests)),
      readIndex: new ForwardedRequests(clock, BARRIER_BATCHING, (requests) => this.stepAll(requests)),
    };
    this.notifier = new CommitNotifier(clock, (message) => this.transmit(message.to, { raft: message }));
    const { leader, term, votedFor, configuration, appliedIndex } = this.core.status();
    this.known = { leader, term };
    this.durableVote = { term, votedFor };
    this.appliedIndex = appliedIndex;
    options.onLoaded?.(appliedIndex);
    if (options.admission !== undefined) {
      this.held = new HeldFrames();
      options.admission.then(
        () => this.admit(),
        (error: unknown) => this.fail(error),
      );
    } else if (
      configuration.voters.length === 1 &&
      configuration.voters[0] === id &&
      configuration.outgoing.length === 0
    ) {
      // A single-member group needs no election timeout.
      this.core.campaign();
    }
    this.timer = clock.setTimer(this.tickMs, () => this.tick());
    this.schedulePump();
  }

  /**
   * Handles a frame from `from`, which the transport has authenticated. Any bytes that are retained are copied.
   * Malformed frames are logged and dropped. All frames are dropped once the member has stopped.
   */
  receive(from: NodeId, frame: Uint8Array): void {
    this.guard(() => {
      if (this.held !== null) {
        this.held.add(from, frame);
        return;
      }
      const { id, log } = this.options;
      let decoded: ReturnType<typeof decodeFrame>;
      try {
        decoded = decodeFrame(frame);
      } catch (error) {
        log.warn({ from, error }, 'dropped a Raft frame');
        return;
      }
      if (decoded.from !== from || decoded.to !== id) {
        log.warn(
          { from, claims: decoded.from, to: decoded.to },
          'dropped a Raft frame with the wrong sender or recipient',
        );
      } else if ('raft' in decoded) {
        const message = decoded.raft;
        const isForwarded = message.type === 'propose' || message.type === 'readIndex';
        if (isForwarded && this.core.hasBatchedLearners) this.forwarded[message.type].add(message);
        else this.core.step(message);
        this.schedulePump();
      } else if ('chunk' in decoded) {
        this.inBackground(this.receiver.receive(from, decoded.chunk));
      } else {
        this.outgoing.reply(from, decoded.chunkReply);
        this.schedulePump();
      }
    });
  }

  /**
   * Proposes a command. Resolves with the state machine's result once the command is durable on a quorum and applied
   * *on this member*. Any member can propose: the command is forwarded to the leader, retried across leader changes,
   * and applied only once (thesis 6.3). One member's proposals are applied in call order unless messages are lost, so a
   * caller that needs an order must await each one.
   *
   * The caller must not modify `command` afterwards. `timeoutMs` (default 10 000) is counted in whole ticks. Rejects
   * with:
   * - `unavailable` if the command was not and will not be applied: no leader accepted it, or 16 384 proposals or 64
   *   MiB are already pending on this member
   * - `timeout` if the outcome is unknown
   * - the error that the state machine's `check` throws, if that rejects the command
   *
   * On `stop` and `fatal`, pending proposals are rejected with `unavailable` or `timeout` by the same rule.
   */
  propose(command: Uint8Array, options: { timeoutMs?: number } = {}): Promise<Uint8Array> {
    if (this.state !== 'running') return Promise.reject(this.notRunning());
    try {
      this.options.stateMachine.check?.(command);
    } catch (error) {
      return Promise.reject(error);
    }
    const result = this.proposals.add(command, options.timeoutMs ?? DEFAULT_TIMEOUT_MS);
    const { onProposalEnded } = this.options;
    if (onProposalEnded) result.then(() => onProposalEnded(null), onProposalEnded);
    // The next pump submits it, so commands of the same event loop iteration share a batch.
    this.proposalsQueued = true;
    this.schedulePump();
    return result;
  }

  /**
   * Waits for a linearizable read (ReadIndex, thesis 6.4). Once it resolves, the local state machine has applied every
   * entry committed before the call. It writes nothing and costs one heartbeat round that starts after the call, shared
   * by all pending barriers. Rejects with `unavailable` after `timeoutMs` (default 10 000), and is safe to retry.
   */
  readBarrier(options: { timeoutMs?: number } = {}): Promise<void> {
    if (this.state !== 'running') return Promise.reject(this.notRunning());
    const barrier = this.barriers.add(options.timeoutMs ?? DEFAULT_TIMEOUT_MS);
    this.schedulePump();
    return barrier;
  }

  /**
   * Returns the local status, which is cheap but may be stale. Await `readBarrier` first to rule out a deposed leader.
   */
  status(): RaftStatus {
    const { id } = this.options;
    const { role, term, leader, commitIndex, configuration } = this.core;
    const { voters, learners } = configuration;
    return { id, role, term, leader, commitIndex, appliedIndex: this.appliedIndex, voters, learners };
  }

  /** Returns more detail than `status`, including each follower's progress on a leader. */
  coreStatus(): CoreStatus {
    return this.core.status();
  }

  /** Returns the durable vote and commit position, or null while the stored log is moving to a new base. */
  durablePlace(): DurablePlace | null {
    const { baseIndex, commitIndex, persistedIndex } = this.core;
    const last = Math.min(commitIndex, persistedIndex) as Entry['index'];
    if (this.installation !== null || last < baseIndex) return null;
    const { index, term } = this.core.metaAt(last);
    return { ...this.durableVote, index, indexTerm: term };
  }

  /**
   * Returns true if a committed entry is in this member's log or state. Before admission, that reflects only its disk.
   */
  hasCommitted(index: number, term: number): boolean {
    return this.core.hasCommitted(index as Entry['index'], term as Term);
  }

  /**
   * Returns the commands in this member's log that its state lacks. They may never be committed. After a crash, they
   * include those that had been applied since the state was last stored.
   */
  unappliedCommands(): Uint8Array[] {
    return this.core.unappliedEntries().flatMap(({ kind, data }) => (kind === 'command' ? [data] : []));
  }

  /**
   * On the leader of a large group, sends a learner all committed entries now instead of with the next batch. Call it
   * before a response that the learner can use only once it has applied them.
   */
  expedite(learner: NodeId): void {
    this.guard(() => {
      this.core.expedite(learner);
      this.schedulePump();
    });
  }

  /**
   * Requests a leadership transfer (thesis 3.10) from any member. `status` shows whether it succeeded. The leader
   * rejects proposals until the target has caught up and campaigned, for at most an election timeout. A target that is
   * not a voter is ignored.
   */
  transferLeadership(to: NodeId): void {
    this.guard(() => {
      this.core.transferLeader(to);
      this.schedulePump();
    });
  }

  /**
   * Starts a membership change on the leader: in one step if at most one voter changes, otherwise through a joint
   * configuration (thesis 4.1, 4.3). A new member should be a learner until `coreStatus` shows that it has caught up.
   * The change is complete when `coreStatus` shows the requested members and `membershipSettled`.
   *
   * Throws `unavailable` on other members, `in-use` during another change, and `invalid-argument` for an invalid
   * membership.
   */
  changeMembers(wanted: Members): void {
    if (this.state !== 'running') throw this.notRunning();
    this.core.proposeConfiguration(wanted);
    this.schedulePump();
  }

  /**
   * Stops the member without notifying its peers, so a leader may want to transfer leadership first. Pending calls are
   * rejected. Resolves when all applied changes are stored and another process can open the directory. Idempotent.
   */
  async stop(): Promise<void> {
    if (this.state === 'stopped') return;
    const failed = this.state === 'failed';
    this.end('stopped', 'this node was stopped');
    this.outgoing.close();
    while (this.background.size > 0) await Promise.all(this.background);
    if (!failed) await this.storeApplied();
    await this.storage.close();
  }

  private get tickMs(): number {
    return this.options.tickMs ?? DEFAULTS.tickMs;
  }

  /** Returns a number that is unique across all restarts of this member. */
  private uniqueNumber(): number {
    const number = this.storage.starts * 0x1_0000_0000 + ++this.numbers;
    assert(Number.isSafeInteger(number) && this.numbers < 0x1_0000_0000, 'unique numbers are used up');
    return number;
  }

  /**
   * Admits the member. Buffered frames come first, since a leader or a candidate may have sent some. If there are none,
   * the member has waited long enough and campaigns.
   */
  private admit(): void {
    const frames = this.held?.take() ?? [];
    this.held = null;
    for (const { from, frame } of frames) this.receive(from, frame);
    this.guard(() => {
      if (frames.length === 0) this.core.campaign();
      this.schedulePump();
    });
  }

  private stepAll(messages: readonly Message[]): void {
    this.guard(() => {
      for (const message of messages) this.core.step(message);
      this.schedulePump();
    });
  }

  private tick(): void {
    this.guard(() => {
      this.timer = this.options.clock.setTimer(this.tickMs, () => this.tick());
      if (this.held === null) this.core.tick();
      this.proposals.tick(this.core.role === 'leader');
      this.barriers.tick();
      this.outgoing.tick();
      if (++this.ticksSinceStore >= STORE_TICKS) {
        this.ticksSinceStore = 0;
        this.inBackground(this.storage.settle());
        this.storeDue = this.applier.hasChanges;
      }
      this.schedulePump();
    });
  }

  /** Schedules one pump for all events of this event loop iteration. */
  private schedulePump(): void {
    if (this.pumpScheduled) return;
    this.pumpScheduled = true;
    // Cheaper than `queueMicrotask`, which creates an async hooks resource on each call.
    void NOW.then(() => {
      this.pumpScheduled = false;
      this.guard(() => this.pump());
    });
  }

  private pump(): void {
    if (this.proposalsQueued) this.proposalsQueued = !this.batcher.submit(this.core, this.proposals);
    this.barriers.submit();
    while (this.installation === null && this.core.hasReady()) this.handle(this.core.takeReady());
    this.noteLeader();
    if (this.installation === null) this.startWrite();
    if (this.core.hasQueuedLearners) this.sliceTimer ??= this.options.clock.setTimer(SLICE_PAUSE_MS, this.sendSlice);
  }

  private readonly sendSlice = (): void =>
    this.guard(() => {
      this.sliceTimer = null;
      this.core.releaseLearners();
      this.schedulePump();
    });

  /** Expedites committed entries to the batched learners that wait for them. */
  private expediteAwaited(committed: readonly Entry[]): void {
    const { stateMachine } = this.options;
    let isUrgent = false;
    for (const { kind, clientId, data } of committed) {
      this.core.expedite(clientId);
      // Configurations are urgent: a demoted voter campaigns until it has seen the commit.
      if (kind === 'command' && stateMachine.isUrgent?.(data) !== true) continue;
      isUrgent = true;
      const member = kind === 'command' ? stateMachine.awaitedBy?.(data) : null;
      if (member) this.core.expedite(member);
    }
    if (isUrgent) this.core.expediteAll();
  }

  private handle(ready: Ready): void {
    for (const message of ready.messages) {
      if (message.type === 'append' && message.quiet && this.mayWait(message.to, ready))
        this.notifier.hold(message, this.sendNotifications);
      else this.sendMessage(message);
    }
    if (ready.snapshot !== null) {
      this.installation = this.install(ready, ready.snapshot);
      this.inBackground(this.installation);
      return;
    }
    if (this.core.hasBatchedLearners) this.expediteAwaited(ready.committed);
    this.writes.add(ready);
    // Start the disk write first, so that it overlaps with applying.
    this.startWrite();
    this.carryOut(ready);
  }

  private carryOut(ready: Ready): void {
    for (const entry of ready.committed) this.apply(entry);
    const last = ready.committed.at(-1);
    if (last !== undefined) this.noteApplied(last.index);
    for (const read of ready.reads) this.barriers.handleResponse(read, this.core.appliedIndex);
  }

  private apply(entry: Entry): void {
    if (entry.kind === 'noop')
      this.options.onTermStarted?.(entry.index, entry.term, entry.term === this.core.term ? this.core.leader : null);
    if (entry.kind === 'configuration') this.noteVoters(entry.index);
    if (entry.kind !== 'command') return;
    const outcome = this.applier.apply(entry);
    if (entry.clientId === this.options.id && entry.session === this.storage.starts)
      this.proposals.settle(entry.sequence, outcome);
  }

  private noteVoters(index: Entry['index']): void {
    const votersAt = (at: number) => this.core.metaAt(at as Entry['index']).configuration.voters;
    const [voters, previous] = [votersAt(index), votersAt(index - 1)];
    // The bootstrap entry changes nothing.
    if (previous.length === 0) return;
    if (voters.length !== previous.length || voters.some((id) => !previous.includes(id)))
      this.options.onVotersChanged?.(index, voters, previous);
  }

  private noteApplied(index: Entry['index']): void {
    this.core.applied(index);
    this.appliedIndex = index;
    this.barriers.applied(index);
    this.options.onApplied?.(index);
  }

  private sendMessage(message: Message): void {
    if (message.to === this.options.id) this.core.step(message);
    else if (message.type === 'snapshot') this.inBackground(this.outgoing.begin(message.to, message.term));
    else {
      this.notifier.precede(message);
      this.transmit(message.to, { raft: message });
    }
  }

  /**
   * Returns true if a commit notification to `to` can be delayed. It cannot if that member proposed one of the commands
   * and is waiting to respond, if a command is urgent, or if the leader is stepping down and sends no later append.
   */
  private mayWait(to: NodeId, { committed }: Ready): boolean {
    const { stateMachine } = this.options;
    const isUrgent = ({ kind, clientId, data }: Entry) =>
      clientId === to || (kind === 'command' && stateMachine.isUrgent?.(data) === true);
    return this.core.role === 'leader' && !committed.some(isUrgent);
  }

  private readonly sendNotifications = (): void => this.guard(() => this.notifier.sendAll());

  private transmit(to: NodeId, body: FrameBody): void {
    if (this.state === 'running') this.options.transport.send(to, encodeFrame(this.options.id, to, body));
  }

  /** Resubmits pending requests after a leader change, since the new leader may not have them. */
  private noteLeader(): void {
    const { leader, term } = this.core;
    if (leader === this.known.leader && term === this.known.term) return;
    this.known = { leader, term };
    this.options.log.info({ leader, term }, leader === null ? 'no leader' : 'following a leader');
    if (leader !== null) {
      this.proposals.submit(true);
      this.barriers.requeue();
      this.barriers.submit();
      this.schedulePump();
    }
    this.options.onLeaderChange?.(leader, term);
  }

  /** Starts writing the pending batch unless a write is in flight. */
  private startWrite(): void {
    if (this.writing !== null) return;
    this.storeDue ||= this.applier.pendingBytes >= STORE_BYTES;
    if (!this.writes.needsDisk && !this.storeDue) {
      if (!this.writes.isEmpty) this.finishWrite(this.writes.take());
      return;
    }
    const batch = this.writes.take();
    const startedMs = this.options.clock.nowMs();
    this.writing = this.store(batch);
    this.inBackground(
      this.writing.then(() => {
        this.options.onSynced?.(this.options.clock.nowMs() - startedMs);
        this.writing = null;
        this.guard(() => this.finishWrite(batch));
      }),
    );
  }

  private store(batch: Pick<PendingBatch, 'hardState' | 'entries'>): Promise<void> {
    const compactTo = this.compaction();
    const at = this.core.metaAt(this.core.appliedIndex);
    if (compactTo !== null) this.core.compact(compactTo.index);
    // Compacted entries must be reflected in the stored state.
    const storesApplied = (this.storeDue || compactTo !== null) && at.index > this.storage.applied;
    this.storeDue = false;
    // Flush first, so that the followers write in parallel with this member.
    this.options.transport.flush?.();
    return this.storage.write({
      hardState: batch.hardState,
      entries: batch.entries,
      // Entries are stored no later than the state that results from them: in this batch or an earlier one.
      applied: storesApplied ? { at, changes: this.applier.takeChanges() } : null,
      compactTo,
    });
  }

  private finishWrite(batch: PendingBatch): void {
    if (this.state !== 'running') return;
    if (batch.hardState !== null) this.durableVote = batch.hardState;
    for (const message of batch.messages) this.sendMessage(message);
    // The leader, and therefore its clients, are waiting for these messages.
    if (batch.messages.length > 0) this.options.transport.flush?.();
    if (batch.last !== null) this.core.persisted(batch.last.index, batch.last.term);
    this.schedulePump();
  }

  /** Returns the position to compact to if the log is well above its retention limits, otherwise null. */
  private compaction(): SnapshotMeta | null {
    const { keepEntries, keepBytes } = this;
    const { entries, bytes } = this.core.logSize();
    if (entries <= keepEntries * COMPACT_FACTOR && bytes <= keepBytes * COMPACT_FACTOR) return null;
    const { baseIndex } = this.core;
    let to = Math.min(this.core.compactionTarget(keepEntries, keepBytes), baseIndex + COMPACT_ENTRIES);
    if (entries <= keepEntries * PINNED_FACTOR && bytes <= keepBytes * PINNED_FACTOR) {
      // A receiver needs the log that follows its snapshot, or it would need one snapshot after another.
      to = Math.min(to, this.outgoing.oldestIndex);
    }
    return to > baseIndex ? this.core.metaAt(to as Entry['index']) : null;
  }

  private async storeApplied(): Promise<void> {
    if (this.installation !== null || (!this.applier.hasChanges && !this.writes.needsDisk)) return;
    this.storeDue = true;
    await this.store(this.writes.take());
  }

  /** Passes a fully staged snapshot to the core, which decides whether to install it. */
  private async offerSnapshot(received: ReceivedSnapshot): Promise<void> {
    if (this.state !== 'running') return;
    const { from, snapshot, staging } = received;
    this.received = received;
    this.core.step({ from, to: this.options.id, term: received.term as Term, type: 'snapshot', snapshot });
    this.guard(() => this.pump());
    if (this.received === null) {
      // The core accepted it. The receiver must not stage another snapshot until this one is installed.
      await this.installation;
      return;
    }
    this.received = null;
    await staging.discard();
  }

  private async install(ready: Ready, snapshot: SnapshotMeta): Promise<void> {
    const { received } = this;
    assert(
      received !== null && received.snapshot.index === snapshot.index,
      'the core installs the snapshot that was received',
    );
    this.received = null;
    this.options.log.info({ from: received.from, index: snapshot.index }, 'installing a snapshot');
    await this.writing;
    // The snapshot supersedes the entries that were waiting for the disk. Acknowledgements of them were either true
    // when sent or are never sent.
    const { hardState, messages } = this.writes.take();
    const newest = ready.hardState ?? hardState;
    await this.storage.install(received.staging, snapshot, newest);
    if (newest !== null) this.durableVote = newest;
    // The last slice replaces the state, and no event falls between it and the lines below.
    for (const _ of this.applier.loadInSlices(await this.storage.readState())) await pause(this.options.clock, 0);
    this.options.onLoaded?.(snapshot.index);
    this.installation = null;
    if (this.state !== 'running') return;
    for (const message of messages) if (message.type !== 'appendReply') this.sendMessage(message);
    this.writes.add({ ...ready, hardState: null });
    this.noteApplied(snapshot.index);
    const { starts } = this.storage;
    this.proposals.settleFrom((sequence) => this.applier.resultOf(this.options.id, starts, sequence));
    this.carryOut(ready);
    this.schedulePump();
  }

  /** Runs one event. Any exception is a violated invariant. */
  private guard(event: () => void): void {
    if (this.state !== 'running') return;
    try {
      event();
    } catch (error) {
      this.fail(error);
    }
  }

  private inBackground(work: Promise<void>): void {
    const settled = work.catch((error: unknown) => this.fail(error)).finally(() => this.background.delete(settled));
    this.background.add(settled);
  }

  private fail(error: unknown): void {
    if (this.state !== 'running') return;
    this.end('failed', 'this node failed');
    this.options.log.error({ error }, 'Raft is stopping after a disk failure or a violated invariant');
    this.options.fatal(error instanceof Error ? error : new Error(String(error)));
  }

  private end(state: State, reason: string): void {
    this.state = state;
    this.timer.cancel();
    this.sliceTimer?.cancel();
    this.notifier.close();
    for (const requests of Object.values(this.forwarded)) requests.close();
    this.proposals.failAll(reason);
    this.barriers.failAll(reason);
  }

  private notRunning(): ArchipelagoError {
    return new ArchipelagoError('unavailable', `member ${this.options.id} is ${this.state}`);
  }
}
