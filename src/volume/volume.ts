/**
 * A volume in this process. It serves I/O while this node is the owner, forwards I/O to the owner otherwise, and holds
 * I/O in between. Events (a new registry record, a client, an ended session) only flag a change. One step at a time
 * then reconciles this process with the record, so that no two transitions interleave.
 */
import { ArchipelagoError, assert, type Epoch, type Log, type PageRef, pause, SerialQueue } from '../base/index.ts';
import type { ObjectName, VolumeStore } from '../blocker/index.ts';
import type { WriterRecord } from '../mapper/index.ts';
import { type CommandValues, classOfGeneration, type VolumeRecord } from '../registry/index.ts';
import { Admission, goneError } from './admission.ts';
import { ChangeSignal } from './change-signal.ts';
import type { FinalHandOverState, HandOverState, Ownership, VolumeContext } from './context.ts';
import type { Extent } from './device.ts';
import { isProtected } from './forwarding/presence.ts';
import { RemoteVolume } from './forwarding/remote-volume.ts';
import { DedupWindows, nextSession, SentSequences } from './forwarding/sequences.ts';
import { OwnershipLease, type SealCheck } from './lease.ts';
import { IoBudget, type IoGrant, type Tokens } from './limits/io-budget.ts';
import { changeRefusal, isRestricted } from './locks.ts';
import type { VolumeRecords } from './merge/base-users.ts';
import { createMergePolicy, recordsContentRoots } from './merge/policy.ts';
import { FollowWriter, type Writer, WritingClients } from './ownership/first-writes.ts';
import { handOverVolume } from './ownership/handover.ts';
import { CLOSE_DELAY_MS, CLOSE_WITHIN_MS, Closing, openMap } from './ownership/opening.ts';
import { type AttemptMessage, type Preparation, Preparations } from './preparation.ts';
import { ShrinkFinisher } from './resize/shrink.ts';
import { SealedOwnerships } from './serving/sealed-ownerships.ts';
import { ServedVolume } from './serving/served-volume.ts';
import { type ServingState, stateOf } from './state.ts';
import { MAX_RETRY_MS, ReconciliationLoop } from './steps.ts';
import { WriterGate, type WriterRequest, type WriterState } from './writers/gate.ts';
import { allowsManyWriters } from './writers/rule.ts';

/**
 * How long a command waits for a volume that lacks the free space to open. Meanwhile other takeovers return their share
 * of the reserve.
 */
const NO_SPACE_WAIT_MS = 5000;

export class Volume {
  record: VolumeRecord;
  /** Set when the registry has removed the volume. */
  removed = false;
  /** The clients of some nodes may not change the volume. */
  restricted: boolean;
  /** Clients attached to this process. */
  clients = 0;
  /** Set while this process serves the volume as its owner. */
  ownership: Ownership | null = null;
  /** Counts the changes between one writer and many. */
  sharings = 0;
  readonly writers: WritingClients = new WritingClients(() => this.hasWriterElsewhere);
  readonly followWriter: FollowWriter;
  readonly admission: Admission;
  readonly shrink: ShrinkFinisher;
  private readonly context: VolumeContext;
  private readonly records: VolumeRecords;
  private readonly log: Log;
  private servedVolume: ServedVolume | null = null;
  /** Closes the map of the previous local ownership. */
  private readonly closing: Closing;
  private remote: RemoteVolume | null = null;
  /** The newest session, open or not. Kept until its owner is notified that no local client is left. */
  private lastSession: RemoteVolume | null = null;
  private acquired: (CommandValues['acquire'] & { epoch: Epoch }) | null = null;
  /** The state of a possible handover to this node. */
  readonly preparations: Preparations;
  private handedOver: HandOverState | null = null;
  private readonly steps: ReconciliationLoop;
  private lastError: ArchipelagoError | null = null;
  /** The ownership under which the log was last found damaged. */
  private refusedEpoch: Epoch | null = null;
  /** The epoch at which this drained node last asked another one to acquire the volume. */
  private offeredEpoch: Epoch | null = null;
  private readonly sealedOwnerships = new SealedOwnerships();
  /** A maintenance operation controls admission, so steps must not touch the served volume. */
  private suspended = false;
  private wanted = 0;
  private wantedDespiteLock = 0;
  private readonly operations = new SerialQueue();
  private readonly signal: ChangeSignal;

  constructor(context: VolumeContext, record: VolumeRecord, records: VolumeRecords) {
    this.context = context;
    this.records = records;
    this.record = record;
    this.restricted = isRestricted(record);
    this.steps = new ReconciliationLoop(context.clock, this.step.bind(this), this.stepEnded.bind(this));
    this.preparations = new Preparations(context);
    this.signal = new ChangeSignal(context.clock);
    this.admission = new Admission(this, context);
    this.admission.setLimits(record.limits);
    this.log = context.log.child({ volume: record.id, name: record.name });
    this.shrink = new ShrinkFinisher(context, this);
    this.closing = new Closing(this.log);
    this.followWriter = new FollowWriter(this, context.clock, this.log);
  }

  /**
   * Handles the first write of a local client that attached under `attachedEpoch`. Returns false if the write will be
   * rejected.
   */
  clientWrites(attachedEpoch: Epoch): boolean {
    const { node } = this.context;
    if (this.changeRefusal(node) !== null) return false;
    this.writers.began(attachedEpoch, this.record.owner?.node !== node);
    if (this.admission.target instanceof RemoteVolume) this.requestOwnership(this.admission.target);
    return true;
  }

  get allowsManyWriters(): boolean {
    return allowsManyWriters(this.record, this.context.level?.() ?? 0);
  }

  private get hasWriterElsewhere(): boolean {
    const writer = this.servedVolume?.map.writer ?? null;
    return writer !== null && writer.node !== this.context.node && !this.allowsManyWriters;
  }

  /** Resolves to true if the guard protects the writer. */
  isProtected(writer: WriterRecord): Promise<boolean> {
    return isProtected(this.context, this, writer);
  }

  /** Sends a request of a local client to the owner's gate. `beforeRetry` may throw to give it up. */
  askGate(
    request: WriterRequest,
    timeoutMs = this.context.ioTimeoutMs,
    beforeRetry?: () => void,
  ): Promise<WriterState> {
    const ask = (owner: ServedVolume | RemoteVolume) =>
      owner instanceof RemoteVolume ? owner.askGate(request) : this.serveGate(request, this.context.node);
    return this.askOwner(timeoutMs, ask, beforeRetry);
  }

  /** Serves a request of a client of `node`. Call only while this process serves the volume. */
  async serveGate(request: WriterRequest, node: string): Promise<WriterState> {
    assert(this.ownership !== null, 'only the owner has a gate');
    const refusal = request.action === 'claim' ? this.changeRefusal(node) : null;
    if (refusal !== null) throw refusal;
    return this.ownership.gate.serve(request, node);
  }

  private requestOwnership(owner: RemoteVolume): void {
    if (!this.context.drain?.isActive()) this.writers.notify(owner);
  }

  /** Records in the registry that lost writes were reported to a local client. */
  recordLossReported({ epoch: lostEpoch }: NonNullable<VolumeRecord['lostWrites']>): void {
    this.context.registry
      .propose<'lossTold'>({ type: 'lossTold', id: this.record.id, lostEpoch })
      .catch((error: unknown) => {
        // The next client then gets the error too.
        this.log.warn({ error: String(error) }, 'could not record that lost writes were reported to a client');
      });
  }

  /** Called by `followWriter`. */
  handOver({ node: name, livenessEpoch, present }: Writer, epoch: Epoch): Promise<unknown> {
    return handOverVolume(this.context, this, {
      name,
      livenessEpoch,
      onlyUnder: epoch,
      isWanted: () => present() && !this.writers.any && !this.isServingWithoutLease,
    });
  }

  /** The cluster may then have no quorum, and a handover would stop the volume until it has one again. */
  private get isServingWithoutLease(): boolean {
    const lease = this.servedVolume?.owned?.lease;
    return lease?.valid === false && lease.seal?.isAllowed() === true;
  }

  /** Non-null while this process serves the volume as its owner. */
  get served(): ServedVolume | null {
    return this.servedVolume;
  }

  private get state(): ServingState {
    return stateOf({
      served: this.servedVolume,
      remote: this.remote,
      target: this.admission.target,
      stopped: this.suspended,
    });
  }

  /** Returns the reason why the clients of `node` may not change the volume, or null. */
  changeRefusal(node: string): ArchipelagoError | null {
    return changeRefusal(this.record, node);
  }

  /** Charges a node's clients against the I/O limits. Call only while this process serves the volume. */
  grantTokens(wanted: Tokens): IoGrant {
    assert(this.ownership !== null, 'only the owner grants tokens');
    return this.ownership.budget.grant(wanted, this.record.limits, this.context.clock.nowMs());
  }

  // ---- events ----

  update(record: VolumeRecord, missed = false): void {
    const allowedMany = this.allowsManyWriters;
    this.record = record;
    if (allowedMany !== this.allowsManyWriters) this.sharings++;
    this.restricted = isRestricted(record);
    if (this.restricted) this.servedVolume?.refuseWaiting();
    if (record.revoked) this.servedVolume?.owned?.lease.revoke?.();
    if (record.owner?.node !== this.context.node) this.forgetHandOver(record.epoch);
    // Do not wait for a session that is still being opened with a previous owner, which may be dead.
    if (this.remote !== null && this.remote !== this.admission.target && this.remote.epoch !== record.owner?.epoch)
      this.remote.end();
    const takenAway = this.remote?.epoch === record.epoch && record.owner === null && !record.clean;
    if (takenAway || (missed && this.remote !== null && this.remote.epoch < record.epoch)) this.remote?.abandon();
    if (this.servedVolume && !this.suspended) this.servedVolume.sizeBytes = record.sizeBytes;
    this.revokeSuspended();
    this.steps.want();
    this.admission.setLimits(record.limits);
  }

  remove(): void {
    this.removed = true;
    this.forgetHandOver(Number.POSITIVE_INFINITY as Epoch);
    this.revokeSuspended();
    this.steps.want();
    this.admission.setLimits(undefined);
  }

  /**
   * Maintenance may be waiting for responses that an expired lease holds back. If the ownership has ended too, they
   * will never be sent.
   */
  private revokeSuspended(): void {
    const served = this.servedVolume;
    if (served && this.suspended && !this.owns(served.epoch))
      void served.revoke((io) => this.admission.takeBackRevoked(io));
  }

  clientsChanged(by: 1 | -1): void {
    this.clients += by;
    assert(this.clients >= 0, 'the client count is not negative');
    this.steps.want();
  }

  /**
   * Handles the previous owner's final handover message, which precedes the registry entry. Returns null if it does
   * not belong to the prepared attempt, or if the volume would follow its writer to a node that has been drained since.
   */
  receiveHandOver(
    message: AttemptMessage,
    names: readonly ObjectName[],
    state: FinalHandOverState,
  ): Preparation | null {
    const prepared = this.preparations.finish(message, names);
    if (prepared === null) return null;
    if (!state.placed && this.context.drain?.isActive()) {
      prepared.drop();
      return null;
    }
    this.handedOver?.prepared.drop();
    this.handedOver = { ...state, epoch: message.epoch, prepared };
    return prepared;
  }

  /**
   * Acquires the volume if it has no owner, and resolves once this process serves it. Rejects if another node is the
   * owner. Records with an epoch below `from` are ignored, because the caller has evidence that they are stale.
   */
  async own(timeoutMs: number, from = 0 as Epoch): Promise<ServedVolume> {
    const beganMs = this.context.clock.nowMs();
    const deadlineMs = beganMs + timeoutMs;
    this.wanted++;
    try {
      for (let asked = false; ; asked = true) {
        const { owner } = this.record;
        if (this.removed) throw goneError(this.record);
        const behind = this.record.epoch < from;
        if (!behind && owner !== null && owner.node !== this.context.node)
          throw new ArchipelagoError('stale-epoch', `volume '${this.record.name}' is owned by node ${owner.node}`);
        if (!behind && this.servedVolume?.epoch === owner?.epoch && this.servedVolume?.admits) return this.servedVolume;
        if (this.context.clock.nowMs() >= deadlineMs)
          throw (
            this.lastError ??
            new ArchipelagoError('timeout', `volume '${this.record.name}' could not be opened in time`)
          );
        // Request a step only once: a failed step is retried with backoff, and a running one ends by itself.
        if (!asked) this.steps.want();
        await this.signal.next(deadlineMs);
        if (this.permanentError) throw this.permanentError;
        if (this.lastError?.code === 'no-space' && this.context.clock.nowMs() - beganMs >= NO_SPACE_WAIT_MS)
          throw this.lastError;
      }
    } finally {
      this.wanted--;
    }
  }

  /** Like `own`, even if another node has locked the volume. The caller must release it again. */
  ownDespiteLock(timeoutMs: number): Promise<ServedVolume> {
    this.wantedDespiteLock++;
    return this.own(timeoutMs).finally(() => this.wantedDespiteLock--);
  }

  /** The error that no retry can fix until the store is repaired, or null. */
  private get permanentError(): ArchipelagoError | null {
    const { lastError } = this;
    return lastError?.code === 'corrupt' || lastError?.code === 'unsupported-version' ? lastError : null;
  }

  /** Returns true if this process owns the volume under `epoch`, according to the registry. */
  private owns(epoch: Epoch): boolean {
    const { owner } = this.record;
    return !this.removed && owner?.node === this.context.node && owner.epoch === epoch;
  }

  // ---- steps ----

  private stepEnded(error: ArchipelagoError | null): void {
    // Log each error only once, because all volumes of a failed node are retried at this rate.
    const isNewError = error !== null && error.message !== this.lastError?.message;
    this.lastError = error;
    if (this.permanentError) this.refusedEpoch = this.record.epoch;
    const { state } = this;
    if (isNewError) this.log.info({ state, code: error.code, error: error.message }, 'volume not served yet; retrying');
    this.signal.notify();
  }

  private async step(): Promise<void> {
    if (this.suspended) return;
    const { owner } = this.record;
    const mine = !this.removed && owner?.node === this.context.node ? owner : null;
    if (this.servedVolume && this.servedVolume.epoch !== mine?.epoch) {
      await this.stopServing();
      // That may have taken long, and the record may have changed. An acquisition now could discard the state of a
      // handover to this node.
      this.steps.want();
      return;
    }
    if (mine && (this.servedVolume?.owned?.map.failed || this.servedVolume?.isSealed)) {
      await this.giveUpFailed(this.servedVolume);
      return;
    }
    const elsewhere = this.removed || owner === null || mine ? null : owner;
    if (this.clients === 0) {
      this.lastSession?.close();
      this.lastSession = null;
    } else if (this.remote && this.remote.epoch !== elsewhere?.epoch) this.remote.end();
    this.remote?.setClients(this.clients);
    if (this.removed) this.admission.failHeld(goneError(this.record));
    else if (mine) await this.startServing(mine.epoch);
    else if (elsewhere && this.clients > 0) await this.startForwarding(elsewhere.node, elsewhere.epoch);
    else if (owner === null && (this.clients > 0 || this.wanted > 0)) await this.acquire();
  }

  /**
   * Releases a volume after a seal, or a store failure that only a takeover can recover from. The affected I/O has
   * received its error. Other I/O in flight is resent to the next owner, and new I/O is held for it.
   */
  private async giveUpFailed(served: ServedVolume): Promise<void> {
    this.admission.close(served);
    // The lease outlasts this ownership, so responses must stop before the next owner can start.
    void served.revoke((io) => this.admission.takeBackRevoked(io));
    await this.context.registry.propose<'releaseUnclean'>({
      type: 'releaseUnclean',
      id: this.record.id,
      epoch: served.epoch,
    });
    this.steps.want();
  }

  private async acquire(): Promise<void> {
    const { id, epoch } = this.record;
    const { drain } = this.context;
    if (drain?.isActive() && this.wanted === 0 && this.offeredEpoch !== epoch) {
      this.offeredEpoch = epoch;
      // If that fails, the next step acquires the volume here.
      await drain.placeElsewhere(id).catch(() => undefined);
      return this.steps.want();
    }
    const livenessEpoch = this.context.livenessEpoch();
    // No handover under this epoch took place, so its state is stale. The state for a later epoch is kept, because this
    // node may be behind.
    this.forgetHandOver((epoch + 1) as Epoch);
    const acquired = await this.context.registry.propose<'acquire' | 'acquireForGc'>({
      type: this.wantedDespiteLock > 0 ? 'acquireForGc' : 'acquire',
      id,
      node: this.context.node,
      livenessEpoch,
      epoch,
    });
    this.acquired = { ...acquired, epoch: acquired.record.epoch };
    this.steps.want();
  }

  private forgetHandOver(upTo: Epoch): void {
    this.preparations.forget(upTo);
    if (this.handedOver === null || this.handedOver.epoch > upTo) return;
    this.handedOver.prepared.drop();
    this.handedOver = null;
  }

  private async startServing(epoch: Epoch): Promise<void> {
    // Each attempt copies and syncs the log, so a damaged log is retried only when a client or command needs the
    // volume.
    if (this.refusedEpoch === epoch && this.servedVolume === null && this.clients === 0 && this.wanted === 0) return;
    // A log is never opened twice under one epoch.
    this.servedVolume ??= await this.open(epoch);
    const served = this.servedVolume;
    // The ownership was lost meanwhile, or maintenance has stopped the volume. The next step closes it or admits I/O.
    if (!this.owns(epoch) || this.suspended) return;
    if (this.admission.target !== served) {
      served.sizeBytes = this.record.sizeBytes;
      served.resumeAdmitting();
      this.admit(served);
    }
    this.shrink.start();
  }

  /** Opens the map under `epoch`. The result admits nothing yet. */
  private async open(epoch: Epoch): Promise<ServedVolume> {
    // The store reports whether a previous owner may still be writing, and counts its own earlier owners as ended only
    // once they are closed.
    await this.closing.end();
    // Handover state is valid only for its own handover. An aborted handover may carry the same epoch that this node
    // acquired after the owner died.
    const acquired = this.acquired?.epoch === epoch;
    const handedOver = !acquired && this.handedOver?.epoch === epoch ? this.handedOver : null;
    if (!handedOver && !acquired) {
      // The acquisition was applied, but its response was lost. The command is idempotent, so repeating it returns the
      // same result.
      const livenessEpoch = this.context.livenessEpoch();
      const again = {
        type: 'acquire',
        id: this.record.id,
        node: this.context.node,
        livenessEpoch,
        epoch: (epoch - 1) as Epoch,
      } as const;
      this.acquired = { ...(await this.context.registry.propose<'acquire'>(again)), epoch };
    }
    const { context, log } = this;
    const clean = handedOver !== null || (this.acquired?.clean ?? false);
    const beginning = handedOver ?? (this.acquired as CommandValues['acquire']);
    await this.context.takeovers.next(() => Math.min(this.admission.heldSinceMs, this.signal.sinceMs));
    // Opening the map replaces it.
    const { logEnd } = this.record;
    const map = await openMap(context, () => this.record, epoch, clean, beginning, log);
    const { sizeBytes, blockSizeBytes } = this.record;
    const seal = this.sealCheck(epoch, map.store);
    const owned = { map, epoch, lease: new OwnershipLease(context.lease(), context.clock, this.record.revoked, seal) };
    // A handover must account for every checkpoint, so they are serialized.
    const checkpoint = () => this.exclusively(async () => served.admits && map.checkpoint());
    const className = () => classOfGeneration(this.record, map.liveGenerations.at(-1)!);
    const served: ServedVolume = new ServedVolume({
      blockStore: context.blockStore,
      pages: map.pages,
      owned,
      sizeBytes,
      blockSizeBytes,
      isOnDamageRecord: context.isOnDamageRecord,
      damage: context.damage,
      mergePolicy: createMergePolicy(context, this.records, this.record.id, map.pages, checkpoint),
      recordsContentRoots: () => recordsContentRoots(context),
      fencing: { clock: context.clock, log, pacer: context.fencePacer },
      meter: context.meter ?? null,
      blockBudget: context.blockBudget,
      readAheadBudget: context.readAheadBudget,
      sealedOwnerships: this.sealedOwnerships,
      logging: { budget: context.logBudget, className, clock: context.clock, log },
    });
    served.onFailed = () => this.steps.want();
    await served.stopAdmitting();
    if (served.writeLog !== null) await this.replayWrites(served, logEnd);
    // The last other user of a base may have been removed while the volume was closed, or served by another node.
    if (map.pages.blocks > 0) served.merger?.examineWholeMap();
    const completed = new DedupWindows(handedOver?.completed);
    const sinceMs = context.clock.nowMs();
    // A volume that was closed starts with a full burst. After a handover or takeover, that may just have been spent.
    const budget = new IoBudget(clean && handedOver === null ? Number.NEGATIVE_INFINITY : sinceMs);
    const gate = new WriterGate(served, this, handedOver?.isGateOpen ?? false);
    this.ownership = { epoch, sinceMs, placed: handedOver?.placed ?? false, completed, budget, gate };
    this.forgetHandOver(epoch);
    return served;
  }

  private async replayWrites(served: ServedVolume, logEnd: VolumeRecord['logEnd']): Promise<void> {
    try {
      await served.writeLog?.takeOver(logEnd);
    } catch (error) {
      await served.revoke((io) => this.admission.takeBackRevoked(io));
      this.closing.begin(served, Promise.resolve());
      throw error;
    }
  }

  /** Must be called after the takeover of the log has returned. */
  private sealCheck(epoch: Epoch, store: VolumeStore): SealCheck {
    const { clock, ioTimeoutMs } = this.context;
    const lease = this.context.lease();
    const takenOverMs = clock.nowMs();
    // Commands seal only after the lease has expired. A takeover that outlasted the lease may have created its log
    // after their seal.
    const isAllowed = () => lease.deadline > takenOverMs && this.owns(epoch) && !this.record.revoked;
    return { isAllowed, isUnsealed: () => store.isUnsealed(), clock, timeoutMs: ioTimeoutMs };
  }

  private async stopServing(): Promise<void> {
    const served = this.servedVolume;
    assert(served !== null, 'only a served volume is stopped');
    this.admission.close(served);
    // From here on, store results are not passed to clients. The I/O is resent to the next owner.
    await served.revoke((io) => this.admission.takeBackRevoked(io));
    this.servedVolume = null;
    this.ownership = null;
    // Let guests resume at the next owner before the map is closed.
    const resumed = this.whenAdmitting(CLOSE_WITHIN_MS).then(async () => {
      if (this.admission.target instanceof RemoteVolume) await pause(this.context.clock, CLOSE_DELAY_MS);
    });
    this.closing.begin(served, resumed);
  }

  private async startForwarding(node: string, epoch: Epoch): Promise<void> {
    if (this.remote) return;
    let opened = false;
    let endedEarly = (): void => undefined;
    const ended = new Promise<never>((_, reject) => {
      endedEarly = () => reject(new ArchipelagoError('unavailable', `node ${node} is unreachable or not the owner`));
    });
    const livenessEpoch = this.context.livenessEpoch();
    const session = nextSession(livenessEpoch);
    this.admission.sequences ??= new SentSequences(session);
    const link = this.context.linkTo(node);
    if (!link) throw new ArchipelagoError('unavailable', `node ${node}, the owner, is not known here`);
    const remote: RemoteVolume = new RemoteVolume({
      link,
      node,
      volume: this.record.id,
      epoch,
      session,
      sequences: this.admission.sequences,
      livenessEpoch,
      clients: this.clients,
      ended: (unacknowledged) => {
        this.admission.close(remote);
        this.remote = null;
        this.admission.takeBack(unacknowledged);
        // A session that never opened is a failed step, which is retried with backoff.
        if (opened) this.steps.want();
        else endedEarly();
      },
    });
    this.remote = remote;
    this.lastSession = remote;
    await Promise.race([remote.open(), ended]);
    // The link may have gone down in the same event loop iteration in which the response arrived.
    if (this.remote !== remote) throw new ArchipelagoError('unavailable', `the link to node ${node} went down`);
    opened = true;
    this.admit(remote);
  }

  private admit(target: ServedVolume | RemoteVolume): void {
    this.admission.open(target);
    if (target instanceof RemoteVolume) this.requestOwnership(target);
    else this.writers.servedHere();
    this.signal.notify();
  }

  /** The error for a client that has timed out waiting for the volume. */
  get whyNotServed(): ArchipelagoError {
    if (this.permanentError) return this.permanentError;
    const { owner, name } = this.record;
    const reason = this.lastError?.message ?? (owner ? `its owner is node ${owner.node}` : 'it has no owner');
    const hint = 'see `archipelago cluster status`';
    return new ArchipelagoError('unavailable', `no node could serve volume '${name}' in time: ${reason}`, {
      hint,
      cause: this.lastError,
    });
  }

  // ---- for maintenance (`operations.ts`) ----

  /** Runs one maintenance operation at a time. */
  exclusively<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.operations.run(work);
  }

  /**
   * Runs `work` while the served volume is drained, and holds new I/O meanwhile. Afterwards serving resumes, unless the
   * registry has reassigned or removed the volume. The write log is drained first, unless its data cannot go home.
   */
  async whileStopped<Result>(served: ServedVolume, work: () => Promise<Result>): Promise<Result> {
    if (served.writeLog !== null) await served.writeLog.suspend();
    assert(!this.suspended, 'only one operation at a time stops a volume');
    this.expectOwned(served);
    this.suspended = true;
    // Only a step admits the first I/O.
    const wasServed = this.admission.target === served;
    this.admission.target = null;
    try {
      await served.stopAdmitting();
      this.expectOwned(served);
      return await work();
    } finally {
      this.suspended = false;
      if (this.owns(served.epoch)) {
        served.sizeBytes = this.record.sizeBytes;
        if (wasServed) {
          served.resumeAdmitting();
          this.admit(served);
        }
      }
      this.steps.want();
    }
  }

  /** Like `whileStopped`, for a volume that could not be opened. A retry of its takeover must not admit I/O. */
  async whileUnserved(work: () => Promise<void>): Promise<void> {
    assert(!this.suspended, 'only one operation at a time stops a volume');
    const { name, owner } = this.record;
    if (this.admission.target !== null || (owner !== null && owner.node !== this.context.node))
      throw new ArchipelagoError('stale-epoch', `volume '${name}' was just opened`, { hint: 'try again' });
    this.suspended = true;
    try {
      await work();
    } finally {
      this.suspended = false;
      this.steps.want();
    }
  }

  private expectOwned(served: ServedVolume): void {
    if (this.servedVolume === served && this.owns(served.epoch)) return;
    throw new ArchipelagoError('stale-epoch', `volume '${this.record.name}' has a new owner`, {
      hint: 'try again',
    });
  }

  /**
   * Resolves to true when I/O is admitted again, locally or by forwarding, or when no client needs that. Resolves to
   * false on timeout or a permanent error.
   */
  async whenAdmitting(timeoutMs: number): Promise<boolean> {
    const deadlineMs = this.context.clock.nowMs() + timeoutMs;
    while (this.admission.target === null && this.clients > 0 && !this.removed) {
      if (this.context.clock.nowMs() >= deadlineMs) return false;
      await this.signal.next(deadlineMs);
      if (this.permanentError) return false;
    }
    return true;
  }

  extents(offsetBytes: number, lengthBytes: number, maxExtents: number, base?: PageRef | null): Promise<Extent[]> {
    return this.askOwner(this.context.ioTimeoutMs, async (owner) => {
      if (offsetBytes < this.record.sizeBytes) return owner.extents(offsetBytes, lengthBytes, maxExtents, base);
      throw new ArchipelagoError('invalid-argument', 'past the end of the volume, which has shrunk');
    });
  }

  /** Sends a request to the volume's owner, and repeats it if the volume moves meanwhile. */
  private async askOwner<Result>(
    timeoutMs: number,
    ask: (owner: ServedVolume | RemoteVolume) => Promise<Result>,
    beforeRetry?: () => void,
  ): Promise<Result> {
    const deadlineMs = this.context.clock.nowMs() + timeoutMs;
    for (;;) {
      const { target } = this.admission;
      if (target !== null) {
        try {
          return await ask(target);
        } catch (error) {
          const { code } = ArchipelagoError.from(error, 'asking the owner');
          if (code !== 'stale-epoch' && code !== 'unavailable' && code !== 'timeout') throw error;
        }
      }
      if (this.removed) throw goneError(this.record);
      if (this.permanentError || this.context.clock.nowMs() >= deadlineMs) throw this.whyNotServed;
      // A move or the end of a pause raises the signal, but a link that lost the response may not, so also poll.
      if (this.admission.target === target || this.admission.target === null)
        await this.signal.next(Math.min(deadlineMs, this.context.clock.nowMs() + MAX_RETRY_MS));
      beforeRetry?.();
    }
  }
}
