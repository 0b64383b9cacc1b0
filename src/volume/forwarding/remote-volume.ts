/**
 * A session with the node that owns a volume: forwards I/O and completes it when the owner responds. A session ends
 * permanently when its link goes down or the owner rejects it. The I/O in flight is then returned in submission order,
 * to be resent to the current owner. The owner completes the store operations of an older session before it accepts a
 * newer one, so a first attempt can never overwrite its retry. A change keeps its sequence number (`sequences.ts`), so
 * a completed change is acknowledged instead of executed again.
 */
import {
  ArchipelagoError,
  assert,
  type Epoch,
  type LivenessEpoch,
  type PageRef,
  type VolumeId,
} from '../../base/index.ts';
import type { Completion, Link, PayloadSink } from '../../net/index.ts';
import { abandonedError, changes, type Extent, IO_READ, IO_WRITE, type VolumeIo } from '../device.ts';
import { IoQueue } from '../io-queue.ts';
import type { IoGrant, Tokens } from '../limits/io-budget.ts';
import type { WriterRequest, WriterState } from '../writers/gate.ts';
import { NO_CLIENT } from '../writers/rule.ts';
import { isWithinShare } from './credit.ts';
import type { SentSequences } from './sequences.ts';
import {
  ATTACH,
  attachCodec,
  CHANGED_EXTENTS,
  CLIENTS,
  changedExtentsCodec,
  DETACH,
  DONE,
  decodeExtents,
  decodeFailure,
  decodeWriterState,
  EXTENT_BYTES,
  EXTENTS,
  encodeWriterRequest,
  extentsCodec,
  FIRST_WRITE,
  firstWriteCodec,
  grantCodec,
  IO,
  ioCodec,
  MOVED,
  malformed,
  TOKENS,
  tokensCodec,
  UNCLAIMED,
  WRITER,
} from './wire.ts';

/** How long an owner may take to accept a session before the volume's state is reevaluated. */
const ATTACH_TIMEOUT_MS = 1000;
/** Timeout of a request for extents or to the gate. The owner waits for its store, and perhaps for its lease. */
const QUERY_TIMEOUT_MS = 30_000;
/** Long, because each request that a stalled owner leaves without a response keeps its link credit. */
const TOKENS_TIMEOUT_MS = 30_000;

class RemoteIo implements Completion, PayloadSink {
  io: VolumeIo | null = null;
  order = 0;
  /** The payload bytes of the response so far. */
  receivedBytes = 0;
  readonly sink: PayloadSink = this;
  private readonly session: RemoteVolume;

  constructor(session: RemoteVolume) {
    this.session = session;
  }

  write(part: Uint8Array, offset: number): void {
    // An abandoned session has returned the I/O, whose buffer may already belong to another request.
    if (this.session.ended) return;
    const { io } = this;
    if (io?.kind === IO_READ && offset + part.byteLength <= io.length) io.data.set(part, offset);
    this.receivedBytes += part.byteLength;
  }

  replied(status: number, metadata: Uint8Array, payload: Uint8Array): void {
    if (payload.byteLength > 0) this.write(payload, 0);
    this.session.replied(this, status, metadata);
  }

  failed(error: ArchipelagoError): void {
    this.session.failed(this, error);
  }
}

export interface RemoteVolumeOptions {
  readonly link: Link;
  readonly node: string;
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  /** Increases with each session of this process. */
  readonly session: number;
  /** The liveness epoch of this process when the session started. */
  readonly livenessEpoch: LivenessEpoch;
  readonly clients: number;
  /** The sequence numbers of this process for the volume, shared by all sessions. */
  readonly sequences: SentSequences;
  /** Called once when the session has ended and nothing is in flight. `unacknowledged` is in submission order. */
  readonly ended: (unacknowledged: VolumeIo[]) => void;
}

export class RemoteVolume {
  readonly node: string;
  readonly epoch: Epoch;
  private readonly options: RemoteVolumeOptions;
  private readonly link: Link;
  private readonly sequences: SentSequences;
  private readonly request = {
    session: 0,
    kind: 0,
    offset: 0,
    length: 0,
    fua: false,
    sequence: 0,
    behind: 0,
    isDiscard: false,
    client: NO_CLIENT,
  };
  private readonly idle: RemoteIo[] = [];
  /** Every `RemoteIo` that this session has allocated. One with an I/O is in flight, or awaits its return. */
  private readonly every: RemoteIo[] = [];
  private readonly returned: RemoteIo[] = [];
  private readonly waiting = new IoQueue();
  /** True once a change without a sequence number has had to wait. */
  private hasNewChanges = false;
  private readonly unsubscribe: (() => void)[];
  /** The requests to the gate in flight, which must not wait for a stalled owner once the session has ended. */
  private readonly gateRequests = new Set<(error: ArchipelagoError) => void>();
  private clients: number;
  /** Until then the end of a connection is harmless: an idle one may have been closing when the session started. */
  private hasUsedLink = false;
  private outstanding = 0;
  private outstandingBytes = 0;
  private nextOrder = 0;
  private state: 'opening' | 'open' | 'ending' | 'ended' = 'opening';

  constructor(options: RemoteVolumeOptions) {
    this.options = options;
    this.node = options.node;
    this.epoch = options.epoch;
    this.link = options.link;
    this.sequences = options.sequences;
    this.clients = options.clients;
    this.request.session = options.session;
    this.unsubscribe = [
      this.link.hold(),
      this.link.onWritable(() => this.sendWaiting()),
      this.link.onDown(() => this.hasUsedLink && this.end()),
    ];
  }

  get ended(): boolean {
    return this.state === 'ended';
  }

  /** Opens the session. If the owner is unreachable or does not accept it now, rejects and ends the session. */
  async open(): Promise<void> {
    try {
      await this.link.waitUp(ATTACH_TIMEOUT_MS);
      this.hasUsedLink = true;
      const message = this.attachMessage();
      const reply = await this.link.call(ATTACH, message, null, { timeoutMs: ATTACH_TIMEOUT_MS });
      if (reply.status !== DONE)
        throw new ArchipelagoError(
          'stale-epoch',
          `node ${this.node} does not own the volume under epoch ${this.epoch}`,
        );
      if (this.state !== 'opening')
        throw new ArchipelagoError('unavailable', `the link to node ${this.node} went down`);
      this.state = 'open';
    } catch (error) {
      this.end();
      throw error;
    }
  }

  submit(io: VolumeIo): void {
    if (this.state === 'open' && this.waiting.empty && this.fits(io)) this.send(io);
    else if (io.sequence !== 0 && this.hasNewChanges) {
      // A new change may be waiting for the sequence window, which only the older changes can advance.
      this.waiting.unshiftAll([io]);
      this.sendWaiting();
    } else {
      this.hasNewChanges ||= changes(io.kind) && io.sequence === 0;
      this.waiting.push(io);
    }
  }

  /**
   * Requests the allocated extents from the owner. Rejects with `stale-epoch` or `unavailable` if the request must be
   * retried elsewhere.
   */
  async extents(offset: number, length: number, maxExtents: number, base?: PageRef | null): Promise<Extent[]> {
    const range = { session: this.options.session, offset, length, maxExtents };
    const message = base ? changedExtentsCodec.encode({ ...range, ...base }) : extentsCodec.encode(range);
    const options = { timeoutMs: QUERY_TIMEOUT_MS, replyBytes: maxExtents * EXTENT_BYTES };
    while (this.link.connected && !this.link.canRequest(0, options.replyBytes)) await this.linkChange();
    const reply = await this.link.call(base ? CHANGED_EXTENTS : EXTENTS, message, null, options);
    if (reply.status === DONE) return decodeExtents(reply.payload, length);
    throw reply.status === MOVED ? this.movedError() : decodeFailure(reply.metadata);
  }

  /** Rejects like `extents`. */
  async askGate(request: WriterRequest): Promise<WriterState> {
    const { promise, resolve, reject } = Promise.withResolvers<WriterState>();
    if (this.ended) throw this.movedError();
    this.gateRequests.add(reject);
    this.callGate(request).then(resolve, reject);
    return promise.finally(() => this.gateRequests.delete(reject));
  }

  private async callGate(request: WriterRequest): Promise<WriterState> {
    const message = encodeWriterRequest(this.options.session, request);
    while (this.link.connected && !this.link.canRequest(0, 0)) await this.linkChange();
    const reply = await this.link.call(WRITER, message, null, { timeoutMs: QUERY_TIMEOUT_MS, replyBytes: 0 });
    if (reply.status === DONE) return decodeWriterState(reply.metadata);
    if (reply.status !== MOVED) throw decodeFailure(reply.metadata);
    this.end();
    throw this.movedError();
  }

  private movedError(): ArchipelagoError {
    return new ArchipelagoError('stale-epoch', `node ${this.node} does not serve the volume now`);
  }

  /** Notifies the owner of a local client's first write. Resolves to false if the owner did not confirm it. */
  async requestOwnership(attachedEpoch: Epoch): Promise<boolean> {
    const { session, livenessEpoch } = this.options;
    const message = firstWriteCodec.encode({ session, livenessEpoch, attachedEpoch });
    try {
      while (this.link.connected && !this.link.canRequest(0)) await this.linkChange();
      return (await this.link.call(FIRST_WRITE, message, null, { timeoutMs: ATTACH_TIMEOUT_MS })).status === DONE;
    } catch {
      // The link was lost or the owner is slow. The next owner is notified instead.
      return false;
    }
  }

  /** Resolves to null if the owner does not serve the volume now, or cannot be reached. */
  async requestTokens(wanted: Tokens): Promise<IoGrant | null> {
    const message = tokensCodec.encode({ session: this.options.session, ...wanted });
    try {
      while (this.link.connected && !this.link.canRequest(0, 0)) await this.linkChange();
      const reply = await this.link.call(TOKENS, message, null, { timeoutMs: TOKENS_TIMEOUT_MS, replyBytes: 0 });
      if (reply.status === DONE) return grantCodec.decode(reply.metadata);
      this.end();
    } catch {
      // The throttle retries, in this session or the next.
    }
    return null;
  }

  private linkChange(): Promise<void> {
    return new Promise((resolve) => {
      const changed = (): void => {
        for (const end of ends) end();
        resolve();
      };
      const ends = [this.link.onWritable(changed), this.link.onDown(changed)];
    });
  }

  private fits(io: VolumeIo): boolean {
    if (changes(io.kind) && io.sequence === 0 && !this.sequences.hasCapacity) return false;
    if (!isWithinShare(this.link, this.outstanding, this.outstandingBytes, payloadBytes(io))) {
      // This session's own I/O may have stalled, so the responses of other sessions must resume it too.
      this.link.watchCredit();
      return false;
    }
    return this.link.canRequest(io.kind === IO_WRITE ? io.length : 0, io.kind === IO_READ ? io.length : 0);
  }

  private send(io: VolumeIo): void {
    const { request, sequences } = this;
    if (changes(io.kind)) sequences.number(io);
    request.sequence = io.sequence;
    request.behind = io.sequence === 0 ? 0 : io.sequence - sequences.oldest;
    request.kind = io.kind;
    request.offset = io.offset;
    request.length = io.length;
    request.fua = io.fua;
    request.isDiscard = io.isDiscard;
    request.client = io.sender?.idFor(io) ?? NO_CLIENT;
    const remote = this.idle.pop() ?? this.newIo();
    remote.io = io;
    remote.receivedBytes = 0;
    remote.order = this.nextOrder++;
    this.outstanding++;
    this.outstandingBytes += payloadBytes(io);
    this.link.request(
      IO,
      ioCodec.encode(request),
      io.kind === IO_WRITE ? io.data : null,
      remote,
      io.kind === IO_READ ? io.length : 0,
    );
  }

  private newIo(): RemoteIo {
    const remote = new RemoteIo(this);
    this.every.push(remote);
    return remote;
  }

  private sendWaiting(): void {
    while (this.state === 'open') {
      const io = this.waiting.first;
      if (io === null || !this.fits(io)) return;
      this.waiting.shift();
      if (io.isAbandoned()) {
        this.sequences.retire(io);
        io.done(abandonedError());
      } else this.send(io);
    }
  }

  /** Called by a `RemoteIo` when the owner has responded. */
  replied(remote: RemoteIo, status: number, metadata: Uint8Array): void {
    const { io } = remote;
    if (this.state === 'ended') return;
    assert(io !== null, 'a response belongs to an I/O in flight');
    if (status === MOVED) {
      this.giveBack(remote);
      return;
    }
    this.retire(remote, io);
    if (status === UNCLAIMED && io.sender !== null) io.sender.claimFor(io);
    else if (status !== DONE) io.done(decodeFailure(metadata));
    else io.done(remote.receivedBytes === (io.kind === IO_READ ? io.length : 0) ? null : malformed('I/O response'));
    if (this.state === 'ending') this.tryEnd();
    else if (!this.waiting.empty) this.sendWaiting();
  }

  /** Called by a `RemoteIo` when the link went down or the owner could not process the request. */
  failed(remote: RemoteIo, error: ArchipelagoError): void {
    if (this.state === 'ended') return;
    if (error.code === 'unavailable' || error.code === 'timeout') {
      this.giveBack(remote);
      return;
    }
    const { io } = remote;
    assert(io !== null, 'a response belongs to an I/O in flight');
    this.retire(remote, io);
    io.done(error);
    if (this.state === 'ending') this.tryEnd();
    else this.sendWaiting();
  }

  private retire(remote: RemoteIo, io: VolumeIo): void {
    this.outstanding--;
    this.outstandingBytes -= payloadBytes(io);
    remote.io = null;
    this.idle.push(remote);
    this.sequences.retire(io);
  }

  /** Keeps an I/O that the owner rejected, or whose outcome is unknown, for the successor of this session. */
  private giveBack(remote: RemoteIo): void {
    this.outstanding--;
    this.returned.push(remote);
    if (this.state === 'ending') this.tryEnd();
    else this.end();
  }

  /** Reports the current number of local clients to the owner. */
  setClients(clients: number): void {
    if (clients === this.clients) return;
    this.clients = clients;
    if (this.state === 'open') this.notify(CLIENTS);
  }

  /**
   * Notifies the owner that all local clients have detached, even if the session has already ended on this side: the
   * owner may still hold it. No I/O may be in flight.
   */
  close(): void {
    this.clients = 0;
    this.notify(DETACH);
    this.end();
  }

  private attachMessage(): Uint8Array {
    const { volume, epoch, session } = this.options;
    return attachCodec.encode({ volume, epoch, session, clients: this.clients, origin: this.sequences.origin });
  }

  private notify(type: number): void {
    const send = async () => {
      while (this.link.connected && !this.link.canRequest(0)) await this.linkChange();
      await this.link.call(type, this.attachMessage(), null, { timeoutMs: ATTACH_TIMEOUT_MS });
    };
    // After a timeout the message still arrives, and if the link goes down the owner ends the session itself.
    send().catch(() => undefined);
  }

  /** Stops sending. Responses that still arrive complete their I/O. */
  end(): void {
    if (this.state === 'ending' || this.state === 'ended') return;
    this.state = 'ending';
    for (const end of this.unsubscribe) end();
    this.tryEnd();
  }

  /**
   * Ends the session without waiting for responses. The owner has lost the volume, and may be paused for a long time or
   * partitioned. Its late writes are fenced: resent I/O fences its block object first. That also covers a write whose
   * buffer was reused before its bytes left this process.
   */
  abandon(): void {
    if (this.state === 'ended') return;
    for (const end of this.unsubscribe) end();
    this.finish(this.every.filter((remote) => remote.io !== null));
  }

  private tryEnd(): void {
    if (this.outstanding === 0) this.finish(this.returned);
  }

  private finish(remotes: RemoteIo[]): void {
    this.state = 'ended';
    for (const reject of this.gateRequests) reject(this.movedError());
    const unacknowledged = remotes.sort((a, b) => a.order - b.order).map((remote) => remote.io as VolumeIo);
    for (let io = this.waiting.shift(); io !== null; io = this.waiting.shift()) unacknowledged.push(io);
    this.options.ended(unacknowledged);
  }
}

function payloadBytes({ kind, length }: VolumeIo): number {
  return kind === IO_READ || kind === IO_WRITE ? length : 0;
}
