/**
 * The client's side of `rule.ts`, for one connection. It holds the client's first counted requests until it has a
 * ticket, and the changes that the owner returns until it has claimed the volume. All other requests pass directly.
 */
import { ArchipelagoError, pause, SECTOR_BYTES, supports, withTimeout } from '../../base/index.ts';
import type { Term } from '../../mapper/index.ts';
import type { VolumeContext } from '../context.ts';
import { abandonedError, changes, IO_FLUSH, IO_READ, type Sender, VolumeIo } from '../device.ts';
import { FREE_SPACE_WAIT_MS } from '../free-space.ts';
import { IoQueue } from '../io-queue.ts';
import type { Volume } from '../volume.ts';
import type { ClientConnection, SavedClient, Standing } from './client.ts';
import type { WriterRequest, WriterState } from './gate.ts';
import {
  isBeyondFirstSector,
  isSameTerm,
  judgeNewcomer,
  markOf,
  mayClaim,
  meaningOfReads,
  NO_CLIENT,
  skipsGuard,
  termOf,
  UNKNOWN_POSITION,
  VOID_TICKET,
} from './rule.ts';

const GUARD_POLL_MS = 50;
const CHANGES_POLL_MS = 5;
/** How long a read waits for the changes of other clients. A crashed guest's may still be waiting for free space. */
const CHANGES_TIMEOUT_MS = FREE_SPACE_WAIT_MS + 5000;
/** How long a handshake or a report waits for the owner. */
const OBSERVE_TIMEOUT_MS = 1000;

class FirstSectorRead extends VolumeIo {
  override length = SECTOR_BYTES;
  override data: Uint8Array = new Uint8Array(SECTOR_BYTES);
  readonly result = Promise.withResolvers<Uint8Array | undefined>();

  /** A damaged first block must not fail the reads of the others. */
  override done(error: ArchipelagoError | null): void {
    if (error?.code === 'unavailable') this.result.reject(error);
    else this.result.resolve(error === null ? this.data : undefined);
  }
}

export class ClientRequests implements Sender {
  private readonly context: VolumeContext;
  private readonly volume: Volume;
  private readonly connection: ClientConnection;
  private readonly pass: (io: VolumeIo) => void;
  private readonly wrote: () => void;
  private readonly unprepared = new IoQueue();
  private readonly unclaimed: VolumeIo[] = [];
  private isPreparing = false;
  private isClaiming = false;
  private hasBegun = false;

  /** `pass` submits an I/O to the volume. `wrote` is called for the changes of a client that may write. */
  constructor(
    context: VolumeContext,
    volume: Volume,
    connection: ClientConnection,
    { pass, wrote }: { pass: (io: VolumeIo) => void; wrote: () => void },
  ) {
    this.context = context;
    this.volume = volume;
    this.connection = connection;
    this.pass = pass;
    this.wrote = wrote;
  }

  private get saved(): SavedClient {
    return this.connection.client.saved;
  }

  /** The flush of a refused client must not mark another. */
  idFor(io: VolumeIo): number {
    return io.kind === IO_FLUSH && this.saved.isRefused ? NO_CLIENT : this.saved.id;
  }

  private get isRuleEnabled(): boolean {
    return supports(this.context.level?.() ?? 0, 'oneWriter');
  }

  /** Notes which flushes have preceded a new client. If that fails, any flush marks it. */
  async start(): Promise<void> {
    const { client } = this.connection;
    if (client.connectedAt !== null) return;
    client.connectedAt = UNKNOWN_POSITION;
    client.lacksStartRead = true;
    if (this.isRuleEnabled) client.connectedAt = (await this.observeBriefly())?.position ?? UNKNOWN_POSITION;
  }

  async standing(): Promise<Standing | null> {
    const { saved } = this;
    if (saved.isRefused || this.resetError !== null) return 'refused';
    const state = saved.ticket === null || this.volume.allowsManyWriters ? null : await this.observeBriefly();
    if (state === null) return null;
    if (state.writer?.client === saved.id) return 'writer';
    return mayClaim(saved, state.writer) ? null : 'outdated';
  }

  /** The error for every request of a client that has seen the data from before a revert, or null. */
  get resetError(): ArchipelagoError | null {
    const { name, resets = 0 } = this.volume.record;
    if (this.saved.resets === resets) return null;
    return new ArchipelagoError('io-error', `volume '${name}' was rolled back after this client had attached it`, {
      hint: 'restart the client',
    });
  }

  submit(io: VolumeIo): void {
    if (!this.hasBegun && io.kind !== IO_FLUSH) {
      this.hasBegun = true;
      this.connection.begin(io.kind === IO_READ && io.offset === 0);
    }
    io.sender = this;
    if (this.errorFor(io) !== null || !this.needsPreparation(io)) {
      this.proceed(io);
      return;
    }
    this.unprepared.push(io);
    if (!this.isPreparing) void this.prepareAll();
  }

  private errorFor(io: VolumeIo): ArchipelagoError | null {
    if (!this.saved.isRefused || !changes(io.kind)) return this.resetError;
    const { name } = this.volume.record;
    return new ArchipelagoError('read-only', `volume '${name}' has another writer, or this client was disconnected`, {
      hint: 'see `archipelago volume info`; a shared disk needs `archipelago volume writers NAME many`',
    });
  }

  private proceed(io: VolumeIo): void {
    const error = this.errorFor(io);
    if (error !== null) {
      io.done(error);
      return;
    }
    const { client } = this.connection;
    if (changes(io.kind) && client.saved.hasWritten) this.wrote();
    if (io.kind === IO_READ && io.offset === 0) {
      client.lacksStartRead = false;
      if (client.saved.mark === 'marked' && (client.reads ?? 'nothing') !== 'nothing') client.saved.mark = 'booted';
    }
    this.pass(io);
  }

  // ---- tickets ----

  private needsPreparation({ kind, offset }: VolumeIo): boolean {
    const { client } = this.connection;
    if (kind === IO_FLUSH) return false;
    if (this.volume.allowsManyWriters) return kind !== IO_READ && client.sharing !== this.volume.sharings;
    if (client.saved.ticket !== null) return client.isPreparing;
    return kind !== IO_READ || (client.reads === 'boots' ? offset === 0 : client.reads !== 'nothing');
  }

  private async prepareAll(): Promise<void> {
    const { unprepared } = this;
    const { client } = this.connection;
    this.isPreparing = true;
    const ready: VolumeIo[] = [];
    let failure: ArchipelagoError | null = null;
    for (let io = unprepared.shift(); io !== null; io = unprepared.shift()) {
      const next = io;
      ready.push(next);
      if (failure !== null || next.isAbandoned() || !this.needsPreparation(next)) continue;
      await client.turns
        .run(() => this.prepare(next))
        .catch((error: unknown) => {
          failure = ArchipelagoError.from(error, 'fetching a ticket');
        });
    }
    this.isPreparing = false;
    for (const io of ready) {
      if (failure === null && !io.isAbandoned()) this.proceed(io);
      else io.done(failure ?? abandonedError());
    }
  }

  private async prepare(io: VolumeIo): Promise<void> {
    const { client } = this.connection;
    if (!this.needsPreparation(io)) return;
    client.isPreparing = true;
    try {
      if (this.volume.allowsManyWriters) await this.joinWriters();
      else if (io.kind === IO_READ) await this.prepareRead(io);
      else await this.takeTicket(this.context.ioTimeoutMs, null);
    } finally {
      client.isPreparing = false;
    }
  }

  /** The term does not advance while a volume has many writers, so afterwards the first of them to write may stay. */
  private async joinWriters(): Promise<void> {
    const { sharings } = this.volume;
    const state = this.isRuleEnabled ? await this.ask('ticket') : null;
    // This node's record may be outdated, and a new ticket would let an outdated client displace the only writer.
    if (state?.isExempt === false) return;
    const ticket = state && termOf(state.writer);
    Object.assign(this.saved, { ticket, mark: 'shared', hasWritten: true } satisfies Partial<SavedClient>);
    this.connection.client.sharing = sharings;
    void this.connection.save();
  }

  private async prepareRead({ offset, length }: VolumeIo): Promise<void> {
    const { client, isHostDevice } = this.connection;
    const { sizeBytes } = this.volume.record;
    // After a restart of the node, a starting guest that was not saved would continue its predecessor's connection.
    if (offset === 0 && client.reads === null) await this.connection.save();
    client.reads ??=
      meaningOfReads(isHostDevice, sizeBytes) === 'nothing'
        ? 'nothing'
        : meaningOfReads(isHostDevice, sizeBytes, await this.readFirstSector());
    if (client.reads === 'nothing') return;
    if (offset === 0) client.startReadAt = (await this.ask('observe')).position;
    if (client.reads === 'counted' && isBeyondFirstSector(offset, length))
      await this.takeTicket(CHANGES_TIMEOUT_MS, VOID_TICKET);
  }

  private readFirstSector(): Promise<Uint8Array | undefined> {
    const read = new FirstSectorRead();
    this.volume.admission.submitDelayed(read);
    return read.result.promise;
  }

  /** If other changes are still in flight after `timeoutMs`, the client gets `lateTicket`, or else an error. */
  private async takeTicket(timeoutMs: number, lateTicket: Term | null): Promise<void> {
    const { client } = this.connection;
    const { clock } = this.context;
    const deadlineMs = clock.nowMs() + timeoutMs;
    const issued = await this.ask('ticket');
    let ticket = termOf(issued.writer);
    let state = issued;
    while (state.isChanging && !state.isExempt && isSameTerm(termOf(state.writer), ticket)) {
      if (clock.nowMs() >= deadlineMs) {
        if (lateTicket === null) throw new ArchipelagoError('timeout', "another client's changes are still in flight");
        ticket = lateTicket;
        break;
      }
      await pause(clock, CHANGES_POLL_MS);
      state = await this.ask('observe');
    }
    const flush = { epoch: issued.position.epoch, flushes: issued.markingFlush };
    const { saved, connectedAt, startReadAt } = client;
    if (saved.mark !== 'shared') saved.mark = markOf(flush, connectedAt ?? UNKNOWN_POSITION, startReadAt);
    saved.ticket = ticket;
    await this.connection.save();
  }

  // ---- claims ----

  claimFor(io: VolumeIo): void {
    this.unclaimed.push(io);
    if (!this.isClaiming) void this.claimForAll();
  }

  private async claimForAll(): Promise<void> {
    this.isClaiming = true;
    const failure = await this.claim().then(
      () => null,
      (error: unknown) => ArchipelagoError.from(error, 'claiming the volume'),
    );
    this.isClaiming = false;
    for (const io of this.unclaimed.splice(0)) {
      const error = failure ?? this.errorFor(io);
      if (error === null) this.volume.admission.submitDelayed(io);
      else io.done(error);
    }
  }

  /** Resolves when the client is the writer, or is refused. */
  private async claim(): Promise<void> {
    const { client } = this.connection;
    const { saved } = client;
    // The owner has seen the end of an exemption before this node.
    if (saved.ticket === null)
      await client.turns.run(async () => saved.ticket ?? this.takeTicket(this.context.ioTimeoutMs, null));
    if (!(await this.passGuard())) return this.refuse();
    const { writer, isExempt } = await this.ask('claim');
    if (isExempt) return;
    if (writer?.client !== saved.id) return this.refuse();
    const isFirst = !saved.hasWritten || saved.mark !== 'none';
    Object.assign(saved, { ticket: writer.term, mark: 'none', hasWritten: true } satisfies Partial<SavedClient>);
    if (isFirst) void this.connection.save();
    this.wrote();
  }

  private async passGuard(): Promise<boolean> {
    const { context, volume, saved } = this;
    const beganMs = context.clock.nowMs();
    for (; ; await pause(context.clock, GUARD_POLL_MS)) {
      this.expectWaitingChanges();
      if (saved.isRefused) return false;
      if (skipsGuard(saved.mark, this.connection.client.lacksStartRead, context.clock.nowMs() - beganMs)) return true;
      const { writer, isExempt } = await this.ask('observe');
      if (isExempt || writer?.client === saved.id) break;
      if (!mayClaim(saved, writer)) return false;
      if (writer === null || !(await volume.isProtected(writer))) break;
      const verdict = judgeNewcomer(saved.mark, context.clock.nowMs() - beganMs);
      if (verdict === 'refuse') return false;
      if (verdict === 'claim') break;
    }
    this.expectWaitingChanges();
    return true;
  }

  /** A client that is dead, fenced or rolled back must not displace the writer. */
  private expectWaitingChanges(): void {
    const error = this.resetError ?? this.volume.changeRefusal(this.context.node);
    if (error !== null) throw error;
    if (this.unclaimed.every((io) => io.isAbandoned())) throw abandonedError();
  }

  private async refuse(): Promise<void> {
    if (this.saved.isRefused) return;
    this.saved.isRefused = true;
    this.connection.refused();
    await this.connection.save();
  }

  private ask(action: WriterRequest['action'], timeoutMs?: number): Promise<WriterState> {
    const { id, ticket } = this.saved;
    const beforeRetry = action === 'claim' ? () => this.expectWaitingChanges() : undefined;
    return this.volume.askGate({ action, id, ticket }, timeoutMs, beforeRetry);
  }

  private async observeBriefly(): Promise<WriterState | null> {
    const observing = this.ask('observe', OBSERVE_TIMEOUT_MS);
    try {
      await withTimeout(observing, OBSERVE_TIMEOUT_MS, this.context.clock);
      return await observing;
    } catch {
      return null;
    }
  }
}
