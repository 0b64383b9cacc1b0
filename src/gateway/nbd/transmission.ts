/**
 * The transmission phase of an NBD connection. Requests are parsed from the intake and submitted to the device, and
 * replies are queued in completion order. A small request costs no promise, closure or allocation.
 */

import { ArchipelagoError, assert, type Clock, concatBytes, EMPTY, type Log } from '../../base/index.ts';
import * as nbd from '../../nbd/protocol.ts';
import { type Device, IO_FLUSH, IO_READ, IO_WRITE, IO_ZERO, MAX_EXTENTS } from '../../volume/index.ts';
import { clientMessage } from './client-message.ts';
import type { ClientProbe } from './client-probe.ts';
import { type DeviceRetries, isOutage } from './device-retries.ts';
import { type Intake, LARGE_PAYLOAD_BYTES } from './intake.ts';
import { LogLimit } from './log-limit.ts';
import type { BlockStatus } from './meta-contexts.ts';
import { commitReadChunks, writeChunkHeader } from './read-chunks.ts';
import type { ReplyQueue } from './replies.ts';
import { NbdRequest } from './request.ts';

/** Replaces `maxBytes` while the device is throttled. Further requests wait in the client. */
const MAX_THROTTLED_BYTES = 4 << 20;
/** Below this, a connection ignores the shared limit, which the requests of stalled volumes may have used up. */
const GUARANTEED_BYTES = 1 << 20;
const WRITE_COMMANDS = (1 << nbd.CMD_WRITE) | (1 << nbd.CMD_WRITE_ZEROES) | (1 << nbd.CMD_TRIM);

/** The allowed flags, indexed by command. Every supported command accepts FUA, so 0 marks an unsupported one. */
const ALLOWED_FLAGS: readonly number[] = [
  nbd.CMD_FLAG_FUA | nbd.CMD_FLAG_DF,
  nbd.CMD_FLAG_FUA,
  nbd.CMD_FLAG_FUA,
  nbd.CMD_FLAG_FUA,
  nbd.CMD_FLAG_FUA,
  nbd.CMD_FLAG_FUA,
  // Zeroing is always fast: a write of zeros becomes the same operation, after its payload was received and scanned.
  nbd.CMD_FLAG_FUA | nbd.CMD_FLAG_NO_HOLE | nbd.CMD_FLAG_FAST_ZERO,
  nbd.CMD_FLAG_FUA | nbd.CMD_FLAG_REQ_ONE,
];

/** Why a request is refused before it reaches the device. */
interface Refusal {
  readonly errno: number;
  readonly reason: string;
}

const UNKNOWN_COMMAND: Refusal = { errno: nbd.EINVAL, reason: 'the command is not supported' };
const UNSUPPORTED_FLAGS: Refusal = { errno: nbd.EINVAL, reason: 'the command does not support these flags' };
const READ_ONLY: Refusal = { errno: nbd.EPERM, reason: 'the export is read-only' };
const NO_CONTEXT: Refusal = { errno: nbd.EINVAL, reason: 'no metadata context was negotiated' };
const ZERO_LENGTH: Refusal = { errno: nbd.EINVAL, reason: 'the length is zero' };
const TOO_LONG: Refusal = { errno: nbd.EINVAL, reason: `the length exceeds ${nbd.MAX_PAYLOAD_BYTES} bytes` };
const PAST_END: Refusal = { errno: nbd.EINVAL, reason: 'the range extends past the end of the export' };
const WRITE_PAST_END: Refusal = { ...PAST_END, errno: nbd.ENOSPC };

/** The limits on what one connection may have in flight. At a limit the server stops reading from the client. */
export interface TransmissionLimits {
  readonly maxRequests: number;
  readonly maxBytes: number;
  /** While all connections together hold more than this, each is limited to `GUARANTEED_BYTES` plus one request. */
  readonly maxSharedBytes: number;
}

/** The bytes that all connections have in flight. */
export interface SharedMemory {
  heldBytes: number;
}

export interface TransmissionOptions {
  readonly device: Device;
  readonly structuredReplies: boolean;
  readonly blockStatus: BlockStatus;
  readonly limits: TransmissionLimits;
  readonly shared: SharedMemory;
  readonly intake: Intake;
  readonly replies: ReplyQueue;
  readonly log: Log;
  /** Without a clock, the limit on logged failures is never reset. */
  readonly clock: Clock | null;
  readonly probe: ClientProbe | null;
  /** Set for a host device. */
  readonly retries: DeviceRetries | null;
  /** Called when a request has completed outside of `advance`. */
  readonly requestCompleted: () => void;
}

export class Transmission {
  hasFailedWrite = false;
  /** The number of requests that are submitted to the device or are still receiving their payload. */
  requestsInFlight = 0;
  /** True once the client has sent NBD_CMD_DISC or violated the protocol. Nothing more is read. */
  ended = false;
  hasSentDisconnect = false;
  /** Has the bit `1 << command` for each type of request that the client has sent. */
  private sentCommands = 0;
  /**
   * True if no client is left to reply to: the connection is gone, or the client has closed its side, as happens when
   * it is killed.
   */
  clientGone = false;
  /** Set by the connection when the server is stopping, so that failures are reported as ESHUTDOWN. */
  stopping = false;
  readonly device: Device;
  readonly structuredReplies: boolean;
  readonly blockStatus: BlockStatus;
  readonly probe: ClientProbe | null;
  private readonly limits: TransmissionLimits;
  private readonly shared: SharedMemory;
  /** This connection's last reported contribution to `shared`. */
  private sharedBytes = 0;
  private readonly intake: Intake;
  private readonly replies: ReplyQueue;
  private readonly log: Log;
  private readonly logLimit: LogLimit;
  private readonly retries: DeviceRetries | null;
  private readonly requestCompleted: () => void;
  private bytesInFlight = 0;
  private advancing = false;
  private readonly free: NbdRequest[] = [];
  private readonly all: NbdRequest[] = [];
  private taken = 0;
  /** The write whose payload is being collected. */
  private collecting: NbdRequest | null = null;

  constructor(options: TransmissionOptions) {
    this.device = options.device;
    this.structuredReplies = options.structuredReplies;
    this.blockStatus = options.blockStatus;
    this.probe = options.probe;
    this.limits = options.limits;
    this.shared = options.shared;
    this.intake = options.intake;
    this.replies = options.replies;
    this.log = options.log;
    this.logLimit = new LogLimit(options.clock);
    this.retries = options.retries;
    this.requestCompleted = options.requestCompleted;
  }

  /**
   * True if reading must stop, because the phase has ended or a limit allows no further request. A payload that has
   * started is always read to its end.
   */
  get mustPause(): boolean {
    return this.ended || (this.isFull && !this.intake.midPayload);
  }

  private get isFull(): boolean {
    const { requestsInFlight: requestsUnderWay, heldBytes, limits, shared } = this;
    if (requestsUnderWay >= limits.maxRequests || heldBytes >= limits.maxBytes) return true;
    if (heldBytes >= MAX_THROTTLED_BYTES && this.device.isThrottled) return true;
    return heldBytes >= GUARANTEED_BYTES && shared.heldBytes - this.sharedBytes + heldBytes >= limits.maxSharedBytes;
  }

  /** The bytes of requests in flight and of replies that the kernel has not accepted. */
  private get heldBytes(): number {
    return this.bytesInFlight + this.replies.unsentBytes;
  }

  /** Updates this connection's contribution to the shared total, which is zero once the connection is over. */
  share(isOver = false): void {
    // Throttled requests may wait for long, and must not slow down the clients of other volumes.
    const heldBytes = isOver ? 0 : this.heldBytes - (this.device.isThrottled ? this.bytesInFlight : 0);
    this.shared.heldBytes += heldBytes - this.sharedBytes;
    this.sharedBytes = heldBytes;
  }

  /**
   * A connection with nothing but flushes completes the writes of an earlier one: QEMU reconnects for that when it
   * exits. A flush after reads does not count, because `qemu-io` sends one too.
   */
  get hasWritten(): boolean {
    return (this.sentCommands & WRITE_COMMANDS) !== 0 || this.sentCommands === 1 << nbd.CMD_FLUSH;
  }

  get completedRequests(): number {
    return this.taken - this.requestsInFlight;
  }

  /** The number of requests that have been submitted to the device. */
  get submittedRequests(): number {
    return this.requestsInFlight - (this.collecting === null ? 0 : 1);
  }

  /** True if the device is working on any submitted request. The others are waiting for their retry. */
  get worksOnRequests(): boolean {
    return this.submittedRequests > (this.retries?.waiting ?? 0);
  }

  /** True if the client's death would drop requests. After NBD_CMD_DISC, only a throttled client must wait for them. */
  get hasDroppableRequests(): boolean {
    return this.ended ? this.device.isThrottled === true : this.submittedRequests > 0;
  }

  /** Sends a byte of the next reply. With structured replies, that reply must then be a structured one. */
  sendByteAhead(): boolean {
    return this.replies.sendByteAhead(this.structuredReplies ? nbd.STRUCTURED_REPLY_MAGIC : nbd.SIMPLE_REPLY_MAGIC);
  }

  /** Serves the received requests, as far as the limits allow. */
  advance(): void {
    this.advancing = true;
    while (!this.ended && this.takeNext());
    this.advancing = false;
  }

  /** Called when the connection is gone. Drops a write whose payload will never arrive. */
  abandon(): void {
    this.ended = true;
    this.clientGone = true;
    const request = this.collecting;
    if (request === null) return;
    this.collecting = null;
    this.recycle(request);
  }

  /**
   * Returns all requests without a reply, as the client sent them and in the same order. The payload of the last one
   * may be incomplete.
   */
  unanswered(): Uint8Array {
    const requests = this.all
      .filter(({ inFlight: underWay }) => underWay)
      .sort((one, other) => one.order - other.order);
    return concatBytes([...requests.map((request) => request.encode()), this.intake.unserved()]);
  }

  /** The arrival order of the oldest request without a reply, or null. */
  get oldestOrder(): number | null {
    let oldest: number | null = null;
    for (const { inFlight, order } of this.all) if (inFlight) oldest = Math.min(oldest ?? order, order);
    return oldest;
  }

  retriesAfter(error: ArchipelagoError): boolean {
    return this.retries !== null && !this.clientGone && isOutage(error);
  }

  completed(request: NbdRequest, error: ArchipelagoError | null): void {
    assert(request.submitted, 'a device completes each request once');
    request.submitted = false;
    if (error !== null && this.retriesAfter(error)) {
      this.logWait(error);
      this.retries?.schedule(request);
      // A closing connection must not wait for this request.
      this.requestCompleted();
      return;
    }
    if (error !== null) this.fail(request, error);
    else if (request.command === nbd.CMD_READ) this.replyWithData(request);
    else if (this.replies.bytesAhead > 0 && this.structuredReplies)
      this.replyWithChunk(request, nbd.REPLY_NONE, EMPTY, true);
    else this.replySimply(request.cookieHigh, request.cookieLow, 0);
    this.recycle(request);
    if (!this.advancing) this.requestCompleted();
  }

  /** Resubmits a request that failed in an outage. */
  submitAgain(request: NbdRequest): void {
    // The client is disconnected without a reply, and will resend the request.
    if (this.clientGone || this.stopping) {
      this.recycle(request);
      this.requestCompleted();
      return;
    }
    request.submitted = true;
    this.device.submit(request);
  }

  /** Takes one step. Returns false if the next step needs more bytes or fewer requests in flight. */
  private takeNext(): boolean {
    const intake = this.intake;
    if (intake.midPayload) {
      if (this.collecting === null) return intake.skipAvailable();
      if (!intake.fillPayload()) return false;
      this.submitCollected(this.collecting);
      return true;
    }
    if (intake.available < nbd.REQUEST_BYTES || this.isFull) return false;
    const view = intake.buffer.view;
    const at = intake.start;
    if (view.getUint32(at) !== nbd.REQUEST_MAGIC) {
      this.abort('invalid NBD request magic', { magic: view.getUint32(at) });
      return false;
    }
    const flags = view.getUint16(at + 4);
    const command = view.getUint16(at + 6);
    const length = view.getUint32(at + 24);
    // Parsing the header again once the payload has arrived is cheaper than saving it.
    if (command === nbd.CMD_WRITE && length < LARGE_PAYLOAD_BYTES && intake.available < nbd.REQUEST_BYTES + length)
      return false;
    const cookieHigh = view.getInt32(at + 8);
    const cookieLow = view.getInt32(at + 12);
    const offset = nbd.getUint64(view, at + 16);
    intake.start = at + nbd.REQUEST_BYTES;
    const refusal = this.refusal(command, flags, offset, length);
    if (refusal !== null) return this.refuse(command, offset, length, cookieHigh, cookieLow, refusal);
    if (command === nbd.CMD_DISC) {
      this.ended = true;
      this.hasSentDisconnect = true;
      return false;
    }
    this.sentCommands |= 1 << command;
    const request = this.acquire();
    request.command = command;
    request.flags = flags;
    request.order = this.taken++;
    request.cookieHigh = cookieHigh;
    request.cookieLow = cookieLow;
    request.offset = offset;
    request.length = length;
    request.fua = (flags & nbd.CMD_FLAG_FUA) !== 0;
    // A host device sends TRIM for writes of zeroes too, because the loop driver punches a hole for both.
    request.isDiscard = command === nbd.CMD_TRIM && this.retries === null;
    this.start(request, flags);
    return true;
  }

  /** Returns why a request must not reach the device, or null if it is valid. */
  private refusal(command: number, flags: number, offset: number, length: number): Refusal | null {
    const allowedFlags = ALLOWED_FLAGS[command] ?? 0;
    if (allowedFlags === 0) return UNKNOWN_COMMAND;
    if ((flags & ~allowedFlags) !== 0) return UNSUPPORTED_FLAGS;
    if (command === nbd.CMD_FLUSH || command === nbd.CMD_DISC) return null;
    const allocates = command === nbd.CMD_WRITE || command === nbd.CMD_WRITE_ZEROES;
    if ((allocates || command === nbd.CMD_TRIM) && this.device.readOnly) return READ_ONLY;
    if (command === nbd.CMD_BLOCK_STATUS && !this.blockStatus.hasContexts) return NO_CONTEXT;
    if (length === 0) return ZERO_LENGTH;
    if (length > nbd.MAX_PAYLOAD_BYTES && (command === nbd.CMD_READ || command === nbd.CMD_WRITE)) return TOO_LONG;
    if (offset + length > this.device.sizeBytes) return allocates ? WRITE_PAST_END : PAST_END;
    return null;
  }

  /** Replies with an error and discards the payload. The client gets only the errno, so the log has the reason. */
  private refuse(
    command: number,
    offset: number,
    length: number,
    cookieHigh: number,
    cookieLow: number,
    { errno, reason }: Refusal,
  ): boolean {
    if (this.logLimit.admit()) this.log.warn({ command, offset, length, errno, reason }, 'refused an NBD request');
    if (command === nbd.CMD_WRITE && length > 2 * nbd.MAX_PAYLOAD_BYTES) {
      // No client sends this deliberately, and reading gigabytes only to discard them is pointless.
      this.abort('an NBD write longer than twice the limit', { length });
      return false;
    }
    this.replyWithError(command, cookieHigh, cookieLow, errno, '');
    if (command === nbd.CMD_WRITE) this.intake.skip(length);
    return true;
  }

  private start(request: NbdRequest, flags: number): void {
    const { command, length } = request;
    this.intake.expectLarge = command === nbd.CMD_WRITE && length >= LARGE_PAYLOAD_BYTES;
    switch (command) {
      case nbd.CMD_READ: {
        const headerBytes = this.structuredReplies ? nbd.DATA_CHUNK_BYTES : nbd.SIMPLE_REPLY_BYTES;
        const replies = this.replies;
        replies.reserve(headerBytes + length);
        request.reply = replies.reservedBuffer;
        request.replyStart = replies.reservedStart;
        request.data = request.reply.slice(request.replyStart + headerBytes, length);
        request.kind = IO_READ;
        request.hole = false;
        // A hole chunk must fit into the region that was reserved for the data.
        request.takesHoles = this.structuredReplies && length >= nbd.HOLE_CHUNK_BYTES - nbd.DATA_CHUNK_BYTES;
        this.bytesInFlight += length;
        break;
      }
      case nbd.CMD_WRITE:
        request.kind = IO_WRITE;
        this.bytesInFlight += length;
        if (this.intake.available < length) {
          this.intake.beginPayload(length);
          this.collecting = request;
          return;
        }
        this.useInPlace(request);
        break;
      case nbd.CMD_FLUSH:
        request.kind = IO_FLUSH;
        request.offset = 0;
        request.length = 0;
        break;
      case nbd.CMD_CACHE:
        this.preparePrefetch(request);
        break;
      case nbd.CMD_BLOCK_STATUS:
        this.describe(request, (flags & nbd.CMD_FLAG_REQ_ONE) !== 0);
        return;
      default:
        request.kind = IO_ZERO;
    }
    request.submitted = true;
    this.device.submit(request);
  }

  /** Serves CACHE as a read whose data is discarded, which fills every cache on the way. */
  private preparePrefetch(request: NbdRequest): void {
    request.kind = IO_READ;
    request.takesHoles = true;
    request.length = Math.min(request.length, nbd.MAX_PAYLOAD_BYTES);
    this.replies.reserve(request.length);
    request.input = this.replies.reservedBuffer;
    request.data = request.input.slice(this.replies.reservedStart, request.length);
    this.bytesInFlight += request.length;
  }

  /** Submits the payload from the receive buffer, without a copy. */
  private useInPlace(request: NbdRequest): void {
    const intake = this.intake;
    request.input = intake.buffer;
    intake.buffer.references++;
    request.data = intake.buffer.slice(intake.start, request.length);
    intake.start += request.length;
  }

  private submitCollected(request: NbdRequest): void {
    this.collecting = null;
    request.input = this.intake.takePayload();
    request.data = request.input.slice(0, request.length);
    request.submitted = true;
    this.device.submit(request);
  }

  /** Serves BLOCK_STATUS, which is rare enough to afford a promise. */
  private describe(request: NbdRequest, one: boolean): void {
    this.blockStatus.query(request.offset, request.length, one ? 1 : MAX_EXTENTS).then(
      (payloads) => {
        for (const payload of payloads)
          this.replyWithChunk(request, nbd.REPLY_BLOCK_STATUS, payload, payload === payloads.at(-1));
        this.recycle(request);
        this.requestCompleted();
      },
      (error: unknown) => {
        this.fail(request, ArchipelagoError.from(error, 'describing extents'));
        this.recycle(request);
        this.requestCompleted();
      },
    );
  }

  private replyWithChunk(
    { cookieHigh, cookieLow }: NbdRequest,
    type: number,
    payload: Uint8Array,
    isLast: boolean,
  ): void {
    this.replies.reserve(nbd.CHUNK_HEADER_BYTES + payload.length);
    const { reservedBuffer: buffer, reservedStart: at } = this.replies;
    const flags = isLast ? nbd.REPLY_FLAG_DONE : 0;
    writeChunkHeader(buffer.view, at, type, cookieHigh, cookieLow, payload.length, flags);
    buffer.bytes.set(payload, at + nbd.CHUNK_HEADER_BYTES);
    this.replies.commit(buffer, at, nbd.CHUNK_HEADER_BYTES + payload.length);
  }

  private logWait({ code, message }: ArchipelagoError): void {
    if (this.retries?.isLogDue()) this.log.warn({ code, reason: message }, 'the requests of a host device wait');
  }

  private fail(request: NbdRequest, error: ArchipelagoError): void {
    if ((WRITE_COMMANDS & (1 << request.command)) !== 0) this.hasFailedWrite = true;
    if (this.logLimit.admit()) {
      const { command, offset, length } = request;
      this.log.warn({ command, offset, length, code: error.code, reason: error.message }, 'an NBD request failed');
    }
    if (request.reply !== null) this.replies.release(request.reply);
    request.reply = null;
    this.replyWithError(
      request.command,
      request.cookieHigh,
      request.cookieLow,
      this.errnoOf(error),
      clientMessage(error),
    );
  }

  private errnoOf(error: ArchipelagoError): number {
    switch (error.code) {
      case 'no-space':
        return nbd.ENOSPC;
      case 'read-only':
      case 'forbidden':
        return nbd.EPERM;
      case 'invalid-argument':
        return nbd.EINVAL;
      case 'unavailable':
        return this.stopping ? nbd.ESHUTDOWN : nbd.EIO;
      default:
        return nbd.EIO;
    }
  }

  private replyWithData(request: NbdRequest): void {
    const { cookieHigh, cookieLow, length, reply, replyStart } = request;
    assert(reply !== null, 'a read has a reply buffer');
    request.reply = null;
    if (this.structuredReplies) commitReadChunks(this.replies, request, reply);
    else {
      writeSimpleHeader(reply.view, replyStart, cookieHigh, cookieLow, 0);
      this.replies.commit(reply, replyStart, nbd.SIMPLE_REPLY_BYTES + length);
    }
  }

  private replySimply(cookieHigh: number, cookieLow: number, errno: number): void {
    const replies = this.replies;
    replies.reserve(nbd.SIMPLE_REPLY_BYTES);
    writeSimpleHeader(replies.reservedBuffer.view, replies.reservedStart, cookieHigh, cookieLow, errno);
    replies.commit(replies.reservedBuffer, replies.reservedStart, nbd.SIMPLE_REPLY_BYTES);
  }

  private replyWithError(command: number, cookieHigh: number, cookieLow: number, errno: number, message: string): void {
    // All other commands allow a simple reply, and some clients do not support a structured error for a write.
    const needsChunk = command === nbd.CMD_READ || command === nbd.CMD_BLOCK_STATUS || this.replies.bytesAhead > 0;
    if (!this.structuredReplies || !needsChunk) {
      this.replySimply(cookieHigh, cookieLow, errno);
      return;
    }
    const text = nbd.encodeMessage(message, nbd.MAX_ERROR_MESSAGE_BYTES);
    this.replies.reserve(nbd.CHUNK_HEADER_BYTES + 6 + text.length);
    const { reservedBuffer: buffer, reservedStart: at } = this.replies;
    writeChunkHeader(buffer.view, at, nbd.REPLY_ERROR, cookieHigh, cookieLow, 6 + text.length);
    buffer.view.setUint32(at + nbd.CHUNK_HEADER_BYTES, errno);
    buffer.view.setUint16(at + nbd.CHUNK_HEADER_BYTES + 4, text.length);
    buffer.bytes.set(text, at + nbd.CHUNK_HEADER_BYTES + 6);
    this.replies.commit(buffer, at, nbd.CHUNK_HEADER_BYTES + 6 + text.length);
  }

  private abort(reason: string, context: object): void {
    this.ended = true;
    this.log.warn(context, `closing the connection: ${reason}`);
  }

  private acquire(): NbdRequest {
    this.requestsInFlight++;
    const request = this.free.pop() ?? this.allocate();
    request.inFlight = true;
    return request;
  }

  private allocate(): NbdRequest {
    const request = new NbdRequest(this);
    this.all.push(request);
    return request;
  }

  private recycle(request: NbdRequest): void {
    const { command } = request;
    if (command === nbd.CMD_READ || command === nbd.CMD_WRITE || command === nbd.CMD_CACHE)
      this.bytesInFlight -= request.length;
    if (request.input !== null) {
      this.replies.release(request.input);
      request.input = null;
    }
    request.data = EMPTY;
    this.requestsInFlight--;
    request.inFlight = false;
    this.free.push(request);
  }
}

function writeSimpleHeader(view: DataView, at: number, cookieHigh: number, cookieLow: number, errno: number): void {
  view.setUint32(at, nbd.SIMPLE_REPLY_MAGIC);
  view.setUint32(at + 4, errno);
  view.setInt32(at + 8, cookieHigh);
  view.setInt32(at + 12, cookieLow);
}
