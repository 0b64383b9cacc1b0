/** The connection of one NBD client, from the greeting to the last reply. */
import type { Socket } from 'node:net';
import {
  type Clock,
  concatBytes,
  EMPTY,
  isSystemError,
  type Log,
  type Timer,
  type Turns,
  type VolumeId,
} from '../../base/index.ts';
import type { Attachment, Device } from '../../volume/index.ts';
import { adoptHandle, type LateReader, type SocketHandle, takeHandle } from './adopt.ts';
import type { NbdBufferPool } from './buffers.ts';
import type { ClientExports } from './client-exports.ts';
import { ClientProbe } from './client-probe.ts';
import { DeviceRetries } from './device-retries.ts';
import { deviceTokenIn, isGuestExport, isHostDevice, openingIn, volumeOf } from './export-names.ts';
import { Handshake, type HandshakeResult } from './handshake.ts';
import { Intake } from './intake.ts';
import { BlockStatus } from './meta-contexts.ts';
import { ReplyQueue } from './replies.ts';
import { type SharedMemory, Transmission, type TransmissionLimits } from './transmission.ts';

/** The idle time before TCP keep-alive probes start. The kernel gives up after ten probes, one per second. */
const KEEP_ALIVE_MS = 5_000;

/** A client that is attached to a volume or snapshot, or is attaching. */
export interface AttachedClient {
  /** See `isAddressOf`. */
  readonly address: string;
  /**
   * The opening to which the client is bound: it may stay only while its node has had the volume open since then. Null
   * if it is not bound.
   */
  readonly opening: number | null;
  readonly isHostDevice: boolean;
  /** Null if the client's process is unknown. */
  readonly pid: number | null;
  /** The name that the client has requested, or `id:42`. */
  readonly attachedAs: string;
  /** Null during the handshake. */
  readonly device: Device | null;
  /** Closes the connection. When this returns, the client's requests that have not started count as abandoned. */
  disconnect(): void;
}

/**
 * The state of an attached client that is passed to another process, together with its socket. Data processes of two
 * consecutive versions exchange it.
 */
export interface MovingClient {
  readonly address: string;
  readonly exportName: string;
  readonly attachment: Attachment;
  readonly structuredReplies: boolean;
  readonly baseAllocation: boolean;
  /** See `ContextSelection`. An old front may hold a client without it. */
  readonly bitmapBases?: readonly VolumeId[];
  /** The received bytes that have no reply yet, in base64: whole requests, possibly followed by a partial one. */
  readonly unanswered: string;
  /** The number of bytes still to arrive that belong to a refused payload. */
  readonly skipBytes: number;
  /** The export size that was announced to the client. An old front may hold a client without it. */
  readonly sizeBytes?: number;
}

export interface DeviceWait {
  readonly id: VolumeId;
  /** Stays the same for as long as the device waits for one request, or for its volume to be served. */
  readonly key: string;
}

/** A connected host device that may write. */
export interface WritingDevice {
  /** Null for a device that version 0.7.0 has mapped. */
  readonly token: string | null;
  /** The age of the connection. */
  readonly connectedMs: number;
  /** The number of requests that have completed on this connection. */
  readonly requests: number;
  readonly hasLostWrites: boolean;
}

/** Takes over a client and exclusive ownership of its socket. */
export type TakeClient = (client: MovingClient, handle: SocketHandle) => void;

export interface ConnectionOptions {
  readonly address: string;
  readonly exports: ClientExports;
  readonly log: Log;
  readonly pool: NbdBufferPool;
  readonly limits: TransmissionLimits;
  readonly shared: SharedMemory;
  /** See `HandshakeOptions`. */
  readonly turns: Turns;
  /** Runs a callback after the completions that are due now, so that their replies are sent together. */
  readonly defer: (callback: () => void) => void;
  readonly clock: Clock | null;
  readonly handshakeTimeoutMs: number;
  /** Called when the client is gone and its device is closed. */
  readonly closed: (connection: Connection) => void;
}

export class Connection implements LateReader, AttachedClient {
  private readonly options: ConnectionOptions;
  private readonly intake: Intake;
  private log: Log;
  private handshake: Handshake | null = null;
  private transmission: Transmission | null = null;
  private replies: ReplyQueue | null = null;
  private socket: Socket | null = null;
  private handshakeTimer: Timer | null = null;
  private probe: ClientProbe | null = null;
  /** True once the client has sent its last byte. */
  private finished = false;
  /** True if the client has closed the connection before the server did. */
  private hasLeft = false;
  /** True while the server is stopping: requests in flight complete, and no new ones start. */
  private stopping = false;
  /** True while backpressure has paused the socket. */
  private paused = false;
  /** True while the last replies are being sent, before the socket closes. */
  private closing = false;
  /** Set if the client moves to another process as soon as it has all its replies. */
  private next: TakeClient | null = null;
  /** The bytes that the previous process had received. */
  private earlier: Uint8Array = EMPTY;
  private gone = false;
  private released = false;
  private isFlushScheduled = false;
  private exportName = '';
  private attachedAtMs = 0;
  /** The export size that was announced to the client. */
  private sizeBytes = 0;
  /** True if the connection must close at the client's next request. See `checkSize`. */
  private hasOutgrownSize = false;
  private readonly handOverIfIdle = (): void => {
    if (this.transmission?.submittedRequests === 0) this.handOver();
  };
  private readonly onDeferredFlush = (): void => this.flushCompleted();
  private readonly onSent = (): void => this.repliesSent();

  constructor(options: ConnectionOptions) {
    this.options = options;
    this.log = options.log;
    this.intake = new Intake(options.pool);
  }

  /** True in the transmission phase. */
  get attached(): boolean {
    return this.transmission !== null;
  }

  get address(): string {
    return this.options.address;
  }

  get pid(): number | null {
    return this.options.exports.peer.pid;
  }

  get opening(): number | null {
    return openingIn(this.handshake?.attaching ?? this.exportName);
  }

  get isHostDevice(): boolean {
    return isHostDevice(this.handshake?.attaching ?? this.exportName);
  }

  get attachedAs(): string {
    return volumeOf(this.handshake?.attaching ?? this.exportName);
  }

  get device(): Device | null {
    return this.transmission?.device ?? null;
  }

  /** What a host device is waiting for. Null for any other client, and if it is idle or merely throttled. */
  get deviceWait(): DeviceWait | null {
    const { transmission, options } = this;
    if (!this.isHostDevice || this.gone || transmission?.device.isThrottled) return null;
    const id = transmission?.device.volumeId ?? options.exports.idOf(this.attachedAs);
    const order = transmission?.oldestOrder;
    if (id === null || order === null) return null;
    return { id, key: order === undefined ? 'attach' : `${this.address} ${order}` };
  }

  /** Returns null unless the client is a host device that may write to this volume. */
  writingDevice(id: VolumeId): WritingDevice | null {
    const { transmission, exportName } = this;
    if (transmission?.device.volumeId !== id || this.gone) return null;
    if (!isHostDevice(exportName) || transmission.device.readOnly) return null;
    return {
      token: deviceTokenIn(exportName),
      connectedMs: (this.options.clock?.nowMs() ?? 0) - this.attachedAtMs,
      requests: transmission.completedRequests,
      hasLostWrites: transmission.hasFailedWrite,
    };
  }

  uses(volume: { readonly id: VolumeId; readonly name: string }): boolean {
    if (this.transmission !== null) return this.transmission.device.volumeId === volume.id;
    const exportName = this.handshake?.attaching ?? null;
    if (exportName === null) return false;
    const attaching = volumeOf(exportName);
    return attaching === volume.name || this.options.exports.idOf(attaching) === volume.id;
  }

  /** A TLS client has already sent its `clientFlags`. */
  open(socket: Socket, clientFlags: number | null = null): void {
    this.use(socket);
    const { exports, turns } = this.options;
    const send = (bytes: Uint8Array): void => {
      if (!socket.destroyed && !socket.write(bytes)) handshake.backpressured = true;
    };
    const handshake = new Handshake({
      exports,
      intake: this.intake,
      log: this.log,
      turns,
      send,
      proceed: () => this.proceed(),
    });
    this.handshake = handshake;
    socket.on('drain', () => {
      if (!handshake.backpressured) return;
      handshake.backpressured = false;
      if (this.handshake !== null && !this.gone) this.resume();
    });
    this.armHandshakeTimer();
    this.handshake.start(clientFlags);
  }

  /** Resumes a client of another process. That process must be dead, or have no request of the client in flight. */
  resumeClient(client: MovingClient, handle: SocketHandle, device: Device): void {
    this.earlier = Buffer.from(client.unanswered, 'base64');
    this.intake.skipBytes = client.skipBytes;
    this.use(adoptHandle(handle, this));
    this.options.exports.resume(client.exportName, device);
    this.begin({ bitmapBases: [], ...client, device });
    this.sizeBytes = client.sizeBytes ?? device.sizeBytes;
    this.checkSize();
    this.resume();
  }

  private use(socket: Socket): void {
    this.socket = socket;
    socket.setNoDelay(true);
    // A client whose host lost power sends nothing more. Without keep-alive it would hold its volume forever.
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    socket.on('end', () => this.ended());
    socket.on('error', (error) => {
      this.hasLeft ||= !this.closing && isSystemError(error, 'ECONNRESET', 'EPIPE');
      this.log.debug({ reason: error.message }, 'an NBD client disconnected');
    });
    socket.on('close', () => this.lost());
  }

  target(): Uint8Array {
    return this.intake.target();
  }

  received(length: number): boolean {
    this.intake.received(length);
    if (this.hasOutgrownSize && !this.stopping) this.stopForNewSize();
    this.work();
    return !this.paused;
  }

  get behind(): boolean {
    return this.earlier.length > 0;
  }

  receivedMeanwhile(bytes: Uint8Array): boolean {
    this.earlier = concatBytes([this.earlier, bytes]);
    this.catchUp();
    return !this.paused;
  }

  private catchUp(): void {
    while (this.behind && !this.paused && !this.gone) {
      const target = this.target();
      const length = Math.min(target.length, this.earlier.length);
      target.set(this.earlier.subarray(0, length));
      this.earlier = this.earlier.subarray(length);
      this.received(length);
    }
  }

  /** Closes the connection after the requests in flight have completed. */
  stop(): void {
    this.stopping = true;
    if (this.transmission !== null) this.transmission.stopping = true;
    this.closeWhenIdle();
  }

  /** Disconnects a TLS client whose grant was revoked, or reduced to reading. */
  checkAccess(): void {
    if (this.transmission === null || this.gone || this.options.exports.mayKeep(this.transmission.device)) return;
    this.log.info({}, 'an NBD client has lost its access');
    this.disconnect();
  }

  /**
   * Makes a client reconnect, and so get the volume's new size. A host device is disconnected at once.
   *
   * QEMU reconnects only when it has a request. A guest therefore stays connected until then, or its volume would have
   * no client, and could be removed or reverted under it. A shrink never disconnects a guest: QEMU aborts at a read
   * beyond the announced size.
   */
  checkSize(): void {
    const sizeBytes = this.transmission?.device.sizeBytes ?? this.sizeBytes;
    if (sizeBytes === this.sizeBytes && !this.hasOutgrownSize) return;
    if (isHostDevice(this.exportName)) this.stopForNewSize();
    else this.hasOutgrownSize = sizeBytes > this.sizeBytes && isGuestExport(this.exportName);
  }

  private stopForNewSize(): void {
    const sizeBytes = this.transmission?.device.sizeBytes;
    this.log.info({ sizeBytes }, 'disconnecting an NBD client so that it reconnects with its new size');
    this.stop();
  }

  /**
   * Starts no more requests, and hands the client over once all replies are sent. A client in the handshake completes
   * that first. The keys of a TLS session cannot leave this process, so a TLS client must reconnect instead.
   */
  leave(next: TakeClient): void {
    if (this.options.exports.client === null) this.next = next;
    else this.stop();
    this.closeWhenIdle();
  }

  /**
   * Hands the client over without waiting. Requests without a reply move with it and are resubmitted. A client that is
   * not reading its replies is disconnected.
   */
  leaveNow(): void {
    if (!this.gone && !this.handOver()) this.destroy();
  }

  /** Closes the socket without sending pending replies. The device's I/O in flight still completes first. */
  destroy(): void {
    this.socket?.destroy();
  }

  disconnect(): void {
    this.log.info({}, 'disconnecting an NBD client');
    this.socket?.destroy();
    // Do not wait for the `close` event: until then the connection could start another request.
    this.lost();
  }

  private work(): void {
    if (this.handshake !== null) {
      if (!this.stopping) this.handshake.advance();
      if (this.handshake.result !== null) this.beginTransmission(this.handshake);
    }
    const { transmission } = this;
    if (transmission !== null && !this.stopping && this.next === null) transmission.advance();
    this.replies?.flush();
    transmission?.share();
    this.paused = this.mustPause();
    if (this.paused) this.probe?.start();
    this.closeWhenIdle();
  }

  /** Reading stops after NBD_CMD_DISC, at the limit of requests in flight, and while an option is being handled. */
  private mustPause(): boolean {
    const { handshake, transmission } = this;
    if (this.stopping) return true;
    if (transmission !== null) return this.next !== null || transmission.mustPause;
    return handshake !== null && (handshake.busy || handshake.backpressured || handshake.ended);
  }

  private proceed(): void {
    if (this.gone) {
      // The client disconnected while its device was being attached.
      this.beginAndRelease();
      return;
    }
    this.resume();
  }

  private beginTransmission(handshake: Handshake): void {
    if (handshake.result === null) return;
    this.handshake = null;
    this.handshakeTimer?.cancel();
    this.begin(handshake.result);
  }

  private begin(result: HandshakeResult): void {
    if (this.socket === null) return;
    this.exportName = result.exportName;
    this.log = this.log.child({ exportName: result.exportName });
    this.sizeBytes = result.device.sizeBytes;
    this.replies = new ReplyQueue(this.options.pool, this.socket, this.onSent);
    const { clock } = this.options;
    this.attachedAtMs = clock?.nowMs() ?? 0;
    const waits = clock !== null && isHostDevice(result.exportName);
    this.probe =
      clock &&
      new ClientProbe({
        socket: this.socket,
        clock,
        isNeeded: () => this.paused && !this.gone && transmission.hasDroppableRequests,
        sendByteAhead: () => transmission.sendByteAhead(),
      });
    const transmission: Transmission = new Transmission({
      device: result.device,
      structuredReplies: result.structuredReplies,
      blockStatus: new BlockStatus(result.device, this.options.exports, result),
      limits: this.options.limits,
      shared: this.options.shared,
      intake: this.intake,
      replies: this.replies,
      log: this.log,
      clock,
      probe: this.probe,
      retries: waits ? new DeviceRetries(clock, (request) => transmission.submitAgain(request)) : null,
      requestCompleted: () => this.requestCompleted(),
    });
    this.transmission = transmission;
    this.log.info({ volumeId: result.device.volumeId, readOnly: result.device.readOnly }, 'an NBD client attached');
  }

  /** Called when the device completes a request asynchronously. */
  private requestCompleted(): void {
    if (this.isFlushScheduled) return;
    this.isFlushScheduled = true;
    // `leaveNow` would disconnect a client whose replies are still waiting for a batch.
    if (this.next === null) this.options.defer(this.onDeferredFlush);
    else process.nextTick(this.onDeferredFlush);
  }

  private flushCompleted(): void {
    this.isFlushScheduled = false;
    if (this.gone) {
      this.replies?.flush();
      this.release();
      return;
    }
    if (this.paused) {
      this.resume();
      return;
    }
    this.replies?.flush();
    this.transmission?.share();
    this.closeWhenIdle();
  }

  private repliesSent(): void {
    if (this.gone) return;
    this.transmission?.share();
    if (this.paused) this.requestCompleted();
    else if (this.finished || this.stopping || this.next !== null) this.closeWhenIdle();
  }

  /** Processes the buffered input, then resumes the socket. */
  private resume(): void {
    this.work();
    this.catchUp();
    if (!this.paused && !this.gone) this.socket?.resume();
  }

  private ended(): void {
    this.finished = true;
    this.hasLeft ||= !this.closing;
    if (this.transmission !== null) this.transmission.clientGone = true;
    const isMidMessage = this.intake.available > 0 || this.intake.midPayload;
    if (isMidMessage && !this.paused) this.log.info({}, 'an NBD client disconnected in the middle of a message');
    this.closeWhenIdle();
  }

  private armHandshakeTimer(): void {
    const { clock, handshakeTimeoutMs } = this.options;
    this.handshakeTimer = clock?.setTimer(handshakeTimeoutMs, () => this.handshakeTimedOut()) ?? null;
  }

  private handshakeTimedOut(): void {
    if (this.handshake === null || this.gone || this.handshake.syncAgent !== null) return;
    if (this.handshake.attaching !== null) {
      this.armHandshakeTimer();
      return;
    }
    this.log.warn({}, 'closing the connection: the NBD handshake timed out');
    this.socket?.destroy();
  }

  private closeWhenIdle(): void {
    const { socket, transmission, handshake } = this;
    if (socket === null || this.gone || this.closing) return;
    // A sync agent is not handed over: it connects to the next process.
    const isLeavingAgent = this.next !== null && Boolean(handshake?.syncAgent);
    const over = isLeavingAgent || (transmission?.ended ?? handshake?.ended ?? false);
    if (!this.finished && !this.stopping && !over) {
      // Do not hand over from within the event that delivered the last bytes.
      if (this.next !== null && transmission?.submittedRequests === 0) process.nextTick(this.handOverIfIdle);
      return;
    }
    if (handshake?.busy) return;
    if (transmission?.worksOnRequests) return;
    this.closing = true;
    this.replies?.flush();
    // Closes once the buffered replies are sent, without waiting for the client's half of the connection.
    socket.destroySoon();
  }

  /** Passes the client to the next process. Returns false if no client is attached or replies are still being sent. */
  private handOver(): boolean {
    const { socket, transmission, replies, next } = this;
    if (socket === null || transmission === null || replies === null || next === null) return false;
    if (this.gone || this.closing || this.finished || transmission.ended) return false;
    if (replies.bytesAhead > 0 || replies.unsentBytes > 0 || socket.writableLength > 0) return false;
    const handle = takeHandle(socket);
    if (handle === null) return false;
    handle.readStop();
    const { device, structuredReplies, blockStatus } = transmission;
    const client: MovingClient = {
      address: this.address,
      exportName: this.exportName,
      attachment: device.attachment,
      structuredReplies,
      ...blockStatus.selection,
      unanswered: Buffer.from(concatBytes([transmission.unanswered(), this.earlier])).toString('base64'),
      skipBytes: this.intake.skipBytes,
      sizeBytes: this.sizeBytes,
    };
    // From here on this process starts no request for the client and sends no reply.
    this.lost();
    next(client, handle);
    return true;
  }

  private lost(): void {
    this.gone = true;
    this.handshakeTimer?.cancel();
    this.transmission?.abandon();
    if (this.handshake?.busy) return;
    this.release();
  }

  private beginAndRelease(): void {
    if (this.handshake !== null) this.beginTransmission(this.handshake);
    this.transmission?.abandon();
    this.release();
  }

  /** Releases all resources once the device has no request of this client in flight. */
  private release(): void {
    const { transmission } = this;
    if (this.released || (transmission !== null && transmission.requestsInFlight > 0)) return;
    this.released = true;
    this.handshake?.syncAgent?.closed();
    transmission?.share(true);
    this.intake.close();
    this.replies?.close();
    if (transmission === null) {
      this.options.closed(this);
      return;
    }
    const { hasSentDisconnect, hasWritten } = transmission;
    this.options.exports.depart({ isVoluntary: this.hasLeft || hasSentDisconnect, hasSentDisconnect, hasWritten });
    transmission.device
      .close()
      .then(
        () => this.log.info({}, 'an NBD client detached'),
        (error: Error) => this.log.error({ reason: error.message }, 'detaching an NBD client failed'),
      )
      .finally(() => this.options.closed(this));
  }
}
