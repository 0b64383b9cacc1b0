/**
 * The owner's side of forwarded I/O: sessions from the data processes of other nodes. A session belongs to one
 * connection and one epoch of the volume. A node's newer session is accepted only after the store has completed all I/O
 * of its older sessions.
 */
import {
  ArchipelagoError,
  assert,
  BufferPool,
  EMPTY,
  type Epoch,
  type LivenessEpoch,
  type Log,
  type PageRef,
  type VolumeId,
} from '../../base/index.ts';
import { DEFAULT_LIMITS, type Handler, type Link, type Responder } from '../../net/index.ts';
import type { Ownership } from '../context.ts';
import { changes, IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO, type IoKind, MAX_EXTENTS, VolumeIo } from '../device.ts';
import type { AttemptMessage } from '../preparation.ts';
import type { ServedVolume } from '../serving/served-volume.ts';
import type { Volume } from '../volume.ts';
import type { KnownClients } from '../writers/client.ts';
import type { WriterGate, WriterRequest } from '../writers/gate.ts';
import { type DedupWindow, MAX_SEQUENCE } from './sequences.ts';
import {
  ATTACH,
  type AttachMessage,
  attachCodec,
  CHANGED_EXTENTS,
  CLIENTS,
  changedExtentsCodec,
  DETACH,
  DONE,
  decodeCompleted,
  decodeObjectNames,
  decodeWriterRequest,
  EXTENTS,
  type ExtentsMessage,
  encodeExtents,
  encodeWriterState,
  errorCodec,
  extentsCodec,
  FAILED,
  FIRST_WRITE,
  type FirstWriteMessage,
  firstWriteCodec,
  grantCodec,
  HAND_OVER,
  handOverCodec,
  IO,
  type IoMessage,
  ioCodec,
  MOVED,
  malformed,
  PREPARE,
  PRESENCE,
  prepareCodec,
  presenceCodec,
  presenceReplyCodec,
  SYNC_FIRST,
  TOKENS,
  tokensCodec,
  UNCLAIMED,
  WRITER,
} from './wire.ts';

/** How long an attach waits for the volume to be served here before the sender gets `MOVED`. */
const SERVE_WAIT_MS = 800;

class ForwardedIo extends VolumeIo {
  session: ForwardingSession | null = null;
  /** The window that tracks this change's sequence number; null for I/O without one. */
  window: DedupWindow | null = null;
  responder: Responder | null = null;
  private readonly server: SessionServer;

  constructor(server: SessionServer) {
    super();
    this.server = server;
  }

  override done(error: ArchipelagoError | null): void {
    this.server.completed(this, error);
  }

  /** When the session has ended, the sender resends the I/O through its next session. */
  override isAbandoned(): boolean {
    return this.session?.hasEnded ?? true;
  }

  /** Only the sending node may resend the I/O of its clients. */
  override moved(): boolean {
    this.server.movedAway(this);
    return true;
  }
}

class ForwardingSession {
  readonly volume: Volume;
  readonly epoch: number;
  readonly peerId: string;
  readonly incarnation: number;
  readonly number: number;
  /** Like `gate`, belongs to the ownership under `epoch`. */
  readonly window: DedupWindow;
  readonly gate: WriterGate;
  clients: number;
  inFlight = 0;
  /** The session accepts no more I/O. */
  hasEnded = false;
  private idleWaiters: (() => void)[] = [];

  constructor(volume: Volume, { completed, gate }: Ownership, link: Link, message: AttachMessage) {
    this.volume = volume;
    this.window = completed.of(link.name, message.origin);
    this.gate = gate;
    this.epoch = message.epoch;
    this.peerId = link.peerId;
    this.incarnation = link.incarnation;
    this.number = message.session;
    this.clients = message.clients;
  }

  whenIdle(): Promise<void> {
    if (this.inFlight === 0) return Promise.resolve();
    return new Promise((resolve) => this.idleWaiters.push(resolve));
  }

  ended(): void {
    this.inFlight--;
    if (this.inFlight > 0) return;
    const waiters = this.idleWaiters;
    this.idleWaiters = [];
    for (const waiter of waiters) waiter();
  }
}

/** The part of the volume directory that the server uses. */
export interface VolumeLookup {
  volumeById(id: VolumeId): Volume | null;
  readonly clients?: KnownClients | undefined;
}

export class SessionServer implements Handler {
  private readonly lookup: VolumeLookup;
  private readonly log: Log;
  /** By peer and session number. */
  private readonly sessions = new Map<string, Map<number, ForwardingSession>>();
  /** Ended sessions with store operations still in flight. A restarted peer may reuse their numbers. */
  private readonly ending = new Set<ForwardingSession>();
  /** Attach requests that are waiting in `attach`. */
  private readonly attaching = new Map<AttachMessage, Link>();
  private readonly idle: ForwardedIo[] = [];
  private readonly buffers = new BufferPool();

  constructor(lookup: VolumeLookup, log: Log) {
    this.lookup = lookup;
    this.log = log;
  }

  /**
   * Returns, by volume, the number of clients that other nodes have attached through sessions with this node. Sessions
   * of an earlier ownership are never updated, and do not count.
   */
  clientCounts(): Map<Volume, number> {
    const counts = new Map<Volume, number>();
    for (const sessions of this.sessions.values()) {
      for (const { volume, epoch, clients } of sessions.values())
        if (epoch === volume.record.epoch) counts.set(volume, (counts.get(volume) ?? 0) + clients);
    }
    return counts;
  }

  clientsOf(volume: Volume): number {
    return this.clientCounts().get(volume) ?? 0;
  }

  /** Ends the sessions of a peer whose link went down. */
  linkDown(peerId: string): void {
    for (const session of this.sessions.get(peerId)?.values() ?? []) this.end(session);
  }

  message(_link: Link, type: number): void {
    this.log.warn({ type }, 'ignoring a message of an unknown type');
  }

  payloadBuffer(type: number, length: number): Uint8Array | null {
    return type === IO ? this.buffers.take(length) : null;
  }

  request(link: Link, type: number, metadata: Uint8Array, payload: Uint8Array, responder: Responder): void {
    switch (type) {
      case IO:
        this.forwarded(link, ioCodec.decode(metadata), payload, responder);
        return;
      case ATTACH:
        this.attach(link, attachCodec.decode(metadata)).then(
          (status) => responder.reply(status, EMPTY),
          (error: unknown) => responder.fail(ArchipelagoError.from(error, 'attach')),
        );
        return;
      case CLIENTS: {
        const { session: number, clients } = attachCodec.decode(metadata);
        const session = this.sessions.get(link.peerId)?.get(number);
        if (session) session.clients = clients;
        responder.reply(session ? DONE : MOVED, EMPTY);
        return;
      }
      case DETACH:
        this.detach(link, attachCodec.decode(metadata));
        responder.reply(DONE, EMPTY);
        return;
      case FIRST_WRITE:
        responder.reply(this.firstWrite(link, firstWriteCodec.decode(metadata)) ? DONE : MOVED, EMPTY);
        return;
      case EXTENTS:
        this.extents(link, extentsCodec.decode(metadata), responder);
        return;
      case WRITER:
        this.askGate(link, decodeWriterRequest(metadata), responder);
        return;
      case PRESENCE: {
        const { volume, client } = presenceCodec.decode(metadata);
        const isProtected = this.lookup.clients?.isProtected(volume as VolumeId, client) ?? false;
        responder.reply(DONE, presenceReplyCodec.encode({ isProtected }));
        return;
      }
      case TOKENS: {
        const wanted = tokensCodec.decode(metadata);
        const grant = this.servedSession(link, wanted.session)?.session.volume.grantTokens(wanted);
        responder.reply(grant ? DONE : MOVED, grant ? grantCodec.encode(grant) : EMPTY);
        return;
      }
      case CHANGED_EXTENTS: {
        const message = changedExtentsCodec.decode(metadata);
        const { generation, sequence, checksum, blocks } = message;
        this.extents(link, message, responder, { generation, sequence, checksum, blocks });
        return;
      }
      case PREPARE:
        this.prepare(prepareCodec.decode(metadata) as AttemptMessage, payload).then(
          (status) => responder.reply(status, EMPTY),
          (error: unknown) => responder.fail(ArchipelagoError.from(error, 'prepare a handover')),
        );
        return;
      case HAND_OVER: {
        const { nextPageSequence, answered, placed, isGateOpen, ...message } = handOverCodec.decode(metadata);
        const attempt = message as AttemptMessage;
        const state = { nextPageSequence, completed: decodeCompleted(answered), placed, isGateOpen };
        const volume = this.lookup.volumeById(attempt.volume);
        const prepared = volume?.receiveHandOver(attempt, decodeObjectNames(payload), state);
        // A new owner without the handover state could never serve the volume.
        if (!prepared) responder.reply(MOVED, EMPTY);
        else responder.reply(prepared.holdsAll ? DONE : SYNC_FIRST, EMPTY);
        return;
      }
      default:
        throw new ArchipelagoError('unsupported-version', `this node does not support request type ${type}`, {
          hint: 'run the same version on all nodes',
        });
    }
  }

  private async prepare(message: AttemptMessage, payload: Uint8Array): Promise<number> {
    const volume = this.lookup.volumeById(message.volume);
    return (await volume?.preparations.prepare(message, decodeObjectNames(payload), volume.record)) ? DONE : MOVED;
  }

  /** Resolves to DONE when the session is open, or to MOVED if the volume is not served here under that epoch. */
  private async attach(link: Link, message: AttachMessage): Promise<number> {
    const volume = this.lookup.volumeById(message.volume as VolumeId);
    if (!volume) return MOVED;
    let sessions = this.sessions.get(link.peerId);
    if (!sessions) {
      sessions = new Map();
      this.sessions.set(link.peerId, sessions);
    }
    const { incarnation } = link;
    for (const session of [...sessions.values()]) if (session.volume === volume) this.end(session);
    const older = [...this.ending].filter((session) => session.volume === volume && session.peerId === link.peerId);
    this.attaching.set(message, link);
    await Promise.all(older.map((session) => session.whenIdle()));
    // After any failure the sender must look up the current owner. It may have seen this ownership in the registry
    // before this node has.
    const served = await volume.own(SERVE_WAIT_MS, message.epoch as Epoch).catch(() => null);
    // The state may have changed during the wait, so check everything again.
    if (!this.attaching.delete(message)) return MOVED;
    const { ownership } = volume;
    if (!served || ownership?.epoch !== message.epoch || link.incarnation !== incarnation || !link.connected)
      return MOVED;
    for (const session of [...sessions.values()]) {
      if (session.volume !== volume) continue;
      // This session was opened during the wait: either the sender has abandoned this attach, or it never used that
      // session.
      if (session.inFlight > 0 || (session.incarnation === incarnation && session.number > message.session))
        return MOVED;
      this.end(session);
    }
    sessions.set(message.session, new ForwardingSession(volume, ownership, link, message));
    return DONE;
  }

  /**
   * Handles the detach of the peer's last client of the volume. This also ends earlier sessions, which the peer
   * abandoned when their attach timed out.
   */
  private detach(link: Link, { volume, session: newest }: AttachMessage): void {
    for (const [waiting, { peerId }] of this.attaching) {
      if (peerId === link.peerId && waiting.volume === volume && waiting.session <= newest)
        this.attaching.delete(waiting);
    }
    for (const session of this.sessions.get(link.peerId)?.values() ?? []) {
      if (session.volume.record.id !== volume || session.number > newest) continue;
      session.volume.ownership?.completed.forget(link.name);
      this.end(session);
    }
  }

  /** Returns the session of a request, or null if the volume is not currently served here under that session. */
  private servedSession(link: Link, number: number): { session: ForwardingSession; served: ServedVolume } | null {
    const session = this.sessions.get(link.peerId)?.get(number);
    const served = session?.volume.served;
    const here =
      session &&
      !session.hasEnded &&
      session.incarnation === link.incarnation &&
      served?.admits &&
      served.epoch === session.epoch;
    return here ? { session, served } : null;
  }

  /** Returns false if the sender must notify the current owner instead. */
  private firstWrite(link: Link, { session: number, livenessEpoch, attachedEpoch }: FirstWriteMessage): boolean {
    const session = this.servedSession(link, number)?.session;
    if (session === undefined) return false;
    session.volume.followWriter.wrote({
      node: link.name,
      livenessEpoch: livenessEpoch as LivenessEpoch,
      attachedEpoch: attachedEpoch as Epoch,
      present: () => !session.hasEnded && session.clients > 0,
    });
    return true;
  }

  /**
   * The result is valid for the session's clients because the volume checks the ownership for it as it does for reads.
   */
  private extents(
    link: Link,
    { session: number, offset, length, maxExtents }: ExtentsMessage,
    responder: Responder,
    base?: PageRef,
  ): void {
    const found = this.servedSession(link, number);
    if (!found || offset >= found.served.sizeBytes) {
      responder.reply(MOVED, EMPTY);
      return;
    }
    found.served.extents(offset, length, Math.min(maxExtents, MAX_EXTENTS), base).then(
      (extents) => responder.reply(DONE, EMPTY, encodeExtents(extents)),
      (cause: unknown) => replyWithError(responder, ArchipelagoError.from(cause, 'finding extents')),
    );
  }

  private askGate(link: Link, request: WriterRequest & { readonly session: number }, responder: Responder): void {
    const volume = this.servedSession(link, request.session)?.session.volume;
    if (volume === undefined) {
      responder.reply(MOVED, EMPTY);
      return;
    }
    volume.serveGate(request, link.name).then(
      (state) => responder.reply(DONE, encodeWriterState(state)),
      (cause: unknown) => replyWithError(responder, ArchipelagoError.from(cause, 'serving a writer')),
    );
  }

  private forwarded(link: Link, message: IoMessage, payload: Uint8Array, responder: Responder): void {
    const found = this.servedSession(link, message.session);
    if (found === null) {
      responder.reply(MOVED, EMPTY);
      return;
    }
    if (!isWellFormed(message, payload, responder)) throw malformed('I/O request');
    const { session, served } = found;
    const { window } = session;
    if (message.sequence !== 0) {
      window.confirm(message.sequence - message.behind);
      if (!window.covers(message.sequence))
        throw new ArchipelagoError('invalid-argument', `change ${message.sequence} was already acknowledged`);
      if (window.isInFlight(message.sequence)) {
        // No session sends a change twice, and a new session waits for the I/O in flight of earlier ones.
        responder.reply(MOVED, EMPTY);
        return;
      }
      if (window.isDone(message.sequence)) {
        // An earlier attempt completed. Since then a client may have read the data and overwritten it.
        responder.reply(DONE, EMPTY);
        return;
      }
    }
    const io = this.idle.pop() ?? new ForwardedIo(this);
    io.session = session;
    io.responder = responder;
    io.kind = checkKind(message.kind);
    io.offset = message.offset;
    io.length = message.length;
    io.fua = message.fua;
    io.isDiscard = message.isDiscard && io.kind === IO_ZERO;
    const refusal =
      io.offset + io.length > served.sizeBytes
        ? new ArchipelagoError('invalid-argument', 'past the end of the volume')
        : session.volume.restricted && changes(io.kind)
          ? session.volume.changeRefusal(link.name)
          : null;
    if (refusal !== null || !session.gate.admits(io.kind, message.client)) {
      io.session = null;
      this.idle.push(io);
      if (refusal === null) responder.reply(UNCLAIMED, EMPTY);
      else replyWithError(responder, refusal);
      return;
    }
    if (message.sequence !== 0) {
      io.window = window;
      io.sequence = message.sequence;
      window.begin(message.sequence);
    }
    io.data = io.kind === IO_READ ? this.buffers.take(io.length) : payload;
    session.inFlight++;
    served.submit(io);
  }

  /** Called by a `ForwardedIo` when it completes. */
  completed(io: ForwardedIo, error: ArchipelagoError | null): void {
    const { session, responder } = io;
    assert(session !== null && responder !== null, 'a completed I/O was forwarded');
    if (error === null) io.window?.done(io.sequence);
    else io.window?.forget(io.sequence);
    if (error !== null) {
      // The buffer of an I/O that has failed or moved is not reused, in case a store operation still has it.
      responder.reply(FAILED, errorCodec.encode({ code: error.code, message: error.message, hint: error.hint ?? '' }));
    } else if (io.kind === IO_READ) {
      responder.reply(DONE, EMPTY, io.data, this.buffers.release);
    } else {
      responder.reply(DONE, EMPTY);
      this.buffers.release(io.data);
    }
    this.release(io, session);
  }

  /** Called by a `ForwardedIo` that was submitted here under an epoch that has ended. */
  movedAway(io: ForwardedIo): void {
    const { session, responder } = io;
    assert(session !== null && responder !== null, 'an I/O that moves was forwarded');
    io.window?.forget(io.sequence);
    responder.reply(MOVED, EMPTY);
    this.release(io, session);
  }

  private release(io: ForwardedIo, session: ForwardingSession): void {
    io.session = null;
    io.window = null;
    io.sequence = 0;
    io.responder = null;
    io.data = EMPTY;
    this.idle.push(io);
    session.ended();
    if (session.hasEnded && session.inFlight === 0) this.ending.delete(session);
  }

  private end(session: ForwardingSession): void {
    session.hasEnded = true;
    const sessions = this.sessions.get(session.peerId);
    if (sessions?.get(session.number) === session) sessions.delete(session.number);
    if (session.inFlight > 0) this.ending.add(session);
  }
}

function replyWithError(responder: Responder, { code, message, hint }: ArchipelagoError): void {
  if (code === 'stale-epoch') responder.reply(MOVED, EMPTY);
  else responder.reply(FAILED, errorCodec.encode({ code, message, hint: hint ?? '' }));
}

/** The length of a read sizes a buffer, so the credit of its request must cover it. */
function isWellFormed({ kind, length, sequence }: IoMessage, payload: Uint8Array, { replyBytes }: Responder): boolean {
  if (sequence > MAX_SEQUENCE) return false;
  if (kind === IO_READ) return length > 0 && length <= replyBytes && length <= DEFAULT_LIMITS.maxPayloadBytes;
  if (kind === IO_WRITE) return length > 0 && length === payload.byteLength;
  return kind !== IO_ZERO || length > 0;
}

function checkKind(kind: number): IoKind {
  if (kind !== IO_READ && kind !== IO_WRITE && kind !== IO_FLUSH && kind !== IO_ZERO) {
    throw new ArchipelagoError('unsupported-version', `this node does not support I/O kind ${kind}`, {
      hint: 'run the same version on all nodes',
    });
  }
  return kind;
}
