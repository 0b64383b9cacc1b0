/** One NBD client: its socket, from the greeting to the last reply. */
import type { Socket } from 'node:net';
import {
  type Clock,
  concatBytes,
  EMPTY,
  type Log,
  type Timer,
  type Turns,
  type VolumeId,
  volumeIdIn,
} from '../../base/index.ts';
import type { Attachment, Device, DeviceDirectory } from '../../volume/index.ts';
import { adoptHandle, type LateReader, type SocketHandle, takeHandle } from './adopt.ts';
import type { BufferPool } from './buffers.ts';
import { Handshake, type HandshakeResult } from './handshake.ts';
import { isHostDevice, openingIn, volumeOf, WaitingForRoom } from './host-devices.ts';
import { Intake } from './intake.ts';
import { ReplyQueue } from './replies.ts';
import { type SharedMemory, Transmission, type TransmissionLimits } from './transmission.ts';

/**
 * Silence on TCP before the kernel asks whether the client's host is there; it gives up after ten questions, one a
 * second.
 */
const KEEP_ALIVE_MS = 5_000;

/** A client that has a volume or snapshot attached, or is about to. */
export interface NbdClient {
  /** See `isAddressOf`. */
  readonly address: string;
  /** It may stay as long as its node has the volume open since then; null: always. */
  readonly opening: number | null;
  readonly isHostDevice: boolean;
  /** Ends its connection. When this returns, what it has asked for and has not begun counts as abandoned. */
  disconnect(): void;
}

/**
 * An attached client on its way to another process, beside its socket. Data processes of two versions in a row read it
 * from one another.
 */
export interface MovingClient {
  readonly address: string;
  readonly exportName: string;
  readonly attachment: Attachment;
  readonly structuredReplies: boolean;
  readonly baseAllocation: boolean;
  /** What it has sent and was not answered, in base64: whole requests, and perhaps a part of one. */
  readonly unanswered: string;
  /** That many bytes more belong to a payload that was refused. */
  readonly skipBytes: number;
  /** The size that it was told; not there from older versions. */
  readonly sizeBytes?: number;
}

/** Takes a client with its socket, which is nobody else's from then on. */
export type TakeClient = (client: MovingClient, handle: SocketHandle) => void;

export interface ConnectionOptions {
  readonly address: string;
  readonly directory: DeviceDirectory;
  readonly log: Log;
  readonly pool: BufferPool;
  readonly limits: TransmissionLimits;
  readonly shared: SharedMemory;
  /** See `HandshakeOptions`. */
  readonly turns: Turns;
  /** Runs a callback when the completions that are due now are through, so that their replies leave together. */
  readonly defer: (callback: () => void) => void;
  readonly clock: Clock | null;
  readonly handshakeTimeoutMs: number;
  /** See `WaitingForRoom`. */
  readonly ioTimeoutMs: number;
  /** The client is gone and its device closed. */
  readonly closed: (connection: Connection) => void;
}

export class Connection implements LateReader, NbdClient {
  private readonly options: ConnectionOptions;
  private readonly intake: Intake;
  private log: Log;
  private handshake: Handshake | null = null;
  private transmission: Transmission | null = null;
  private replies: ReplyQueue | null = null;
  private socket: Socket | null = null;
  private handshakeTimer: Timer | null = null;
  /** The client has sent its last byte. */
  private finished = false;
  /** The server stops: what is under way ends, nothing new begins. */
  private stopping = false;
  /** The socket does not read until there is room again. */
  private paused = false;
  /** The last replies leave, then the socket closes. */
  private closing = false;
  /** Set when the client goes on in another process as soon as it has its answers. */
  private next: TakeClient | null = null;
  /** What the process before had received. */
  private earlier: Uint8Array = EMPTY;
  private gone = false;
  private released = false;
  private turnIsDue = false;
  private exportName = '';
  /** What the client was told. */
  private sizeBytes = 0;
  private readonly whenAnswered = (): void => {
    if (this.transmission?.submittedRequests === 0) this.giveAway();
  };
  private readonly endTurn = (): void => this.turnEnded();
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

  get opening(): number | null {
    return openingIn(this.handshake?.attaching ?? this.exportName);
  }

  get isHostDevice(): boolean {
    return isHostDevice(this.handshake?.attaching ?? this.exportName);
  }

  uses(volume: { readonly id: VolumeId; readonly name: string }): boolean {
    if (this.transmission !== null) return this.transmission.device.volumeId === volume.id;
    const exportName = this.handshake?.attaching ?? null;
    if (exportName === null) return false;
    const attaching = volumeOf(exportName);
    return attaching === volume.name || volumeIdIn(attaching) === volume.id;
  }

  open(socket: Socket): void {
    this.use(socket);
    const { directory, turns } = this.options;
    const send = (bytes: Uint8Array): void => {
      if (!socket.destroyed && !socket.write(bytes)) handshake.choked = true;
    };
    const handshake = new Handshake({
      directory,
      intake: this.intake,
      log: this.log,
      turns,
      send,
      goOn: () => this.goOn(),
    });
    this.handshake = handshake;
    socket.on('drain', () => {
      if (!handshake.choked) return;
      handshake.choked = false;
      if (this.handshake !== null && !this.gone) this.resume();
    });
    this.armHandshakeTimer();
    this.handshake.greet();
  }

  /** Goes on with a client of another process, which is dead or has begun nothing that is not answered. */
  goOnWith(client: MovingClient, handle: SocketHandle, device: Device): void {
    this.earlier = Buffer.from(client.unanswered, 'base64');
    this.intake.skipBytes = client.skipBytes;
    this.use(adoptHandle(handle, this));
    this.begin({ ...client, device });
    this.sizeBytes = client.sizeBytes ?? device.sizeBytes;
    this.lookAtSize();
    this.resume();
  }

  private use(socket: Socket): void {
    this.socket = socket;
    socket.setNoDelay(true);
    // A client whose host lost power says nothing more; without this it keeps its volume for ever.
    socket.setKeepAlive(true, KEEP_ALIVE_MS);
    socket.on('end', () => this.ended());
    socket.on('error', (error) => this.log.debug({ reason: error.message }, 'an NBD client went away'));
    socket.on('close', () => this.lost());
  }

  target(): Uint8Array {
    return this.intake.target();
  }

  received(length: number): boolean {
    this.intake.received(length);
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

  /** Lets what is under way end, then closes. */
  stop(): void {
    this.stopping = true;
    if (this.transmission !== null) this.transmission.stopping = true;
    this.closeWhenIdle();
  }

  /** A device of a host learns of a new size by coming back, which it does at once. */
  lookAtSize(): void {
    if (
      this.transmission === null ||
      !isHostDevice(this.exportName) ||
      this.transmission.device.sizeBytes === this.sizeBytes
    )
      return;
    this.log.info(
      { sizeBytes: this.transmission.device.sizeBytes },
      'letting a device come back, as its size has changed',
    );
    this.stop();
  }

  /**
   * Begins nothing new. When all is answered, the client goes on elsewhere; one that is shaking hands does that first.
   */
  leave(next: TakeClient): void {
    this.next = next;
    this.closeWhenIdle();
  }

  /**
   * Waits no longer: what has no answer yet goes along, and is begun anew. A client that does not read its answers is
   * sent away.
   */
  leaveNow(): void {
    if (!this.gone && !this.giveAway()) this.destroy();
  }

  /** Closes without waiting for replies to leave. I/O that a device has still ends first. */
  destroy(): void {
    this.socket?.destroy();
  }

  disconnect(): void {
    this.log.info({}, 'sending an NBD client away');
    this.socket?.destroy();
    // Not at the event that follows: until then it could begin something.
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
    this.closeWhenIdle();
  }

  /** After a goodbye nothing is read; nor without room for one more request, nor while an option is being answered. */
  private mustPause(): boolean {
    const { handshake, transmission } = this;
    if (this.stopping) return true;
    if (transmission !== null) return this.next !== null || transmission.mustPause;
    return handshake !== null && (handshake.busy || handshake.choked || handshake.ended);
  }

  private goOn(): void {
    if (this.gone) {
      // The client left while its device was being attached.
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
    const { clock, ioTimeoutMs } = this.options;
    const waits = clock !== null && isHostDevice(result.exportName);
    const transmission = new Transmission({
      device: result.device,
      structuredReplies: result.structuredReplies,
      baseAllocation: result.baseAllocation,
      limits: this.options.limits,
      shared: this.options.shared,
      intake: this.intake,
      replies: this.replies,
      log: this.log,
      room: waits ? new WaitingForRoom(clock, ioTimeoutMs, (request) => transmission.submitAgain(request)) : null,
      answered: () => this.answered(),
    });
    this.transmission = transmission;
    this.log.info({ volumeId: result.device.volumeId, readOnly: result.device.readOnly }, 'an NBD client attached');
  }

  /** A device answered outside of a turn of ours. */
  private answered(): void {
    if (this.turnIsDue) return;
    this.turnIsDue = true;
    this.options.defer(this.endTurn);
  }

  private turnEnded(): void {
    this.turnIsDue = false;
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
    if (this.paused) this.answered();
    else if (this.finished || this.stopping || this.next !== null) this.closeWhenIdle();
  }

  /** Goes on with what is there already, then with the socket. */
  private resume(): void {
    this.work();
    this.catchUp();
    if (!this.paused && !this.gone) this.socket?.resume();
  }

  private ended(): void {
    this.finished = true;
    if (this.transmission !== null) this.transmission.clientGone = true;
    const cut = this.intake.available > 0 || this.intake.midPayload;
    if (cut && !this.paused) this.log.info({}, 'an NBD client went away in the middle of a message');
    this.closeWhenIdle();
  }

  private armHandshakeTimer(): void {
    const { clock, handshakeTimeoutMs } = this.options;
    this.handshakeTimer = clock?.setTimer(handshakeTimeoutMs, () => this.handshakeTimedOut()) ?? null;
  }

  private handshakeTimedOut(): void {
    if (this.handshake === null || this.gone) return;
    if (this.handshake.attaching !== null) {
      this.armHandshakeTimer();
      return;
    }
    this.log.warn({}, 'closing the connection: no NBD handshake in time');
    this.socket?.destroy();
  }

  private closeWhenIdle(): void {
    const { socket, transmission, handshake } = this;
    if (socket === null || this.gone || this.closing) return;
    const over = transmission?.ended ?? handshake?.ended ?? false;
    if (!this.finished && !this.stopping && !over) {
      // Not within the event that has brought the last bytes.
      if (this.next !== null && transmission?.submittedRequests === 0) this.options.defer(this.whenAnswered);
      return;
    }
    if (handshake?.busy) return;
    if (transmission?.worksOnRequests) return;
    this.closing = true;
    this.replies?.flush();
    // Ends after the replies that are still in it have left; the other half is not waited for.
    socket.destroySoon();
  }

  /** False where it cannot: there is no client to speak of, or answers are still on their way out. */
  private giveAway(): boolean {
    const { socket, transmission, replies, next } = this;
    if (socket === null || transmission === null || replies === null || next === null) return false;
    if (this.gone || this.closing || this.finished || transmission.ended) return false;
    if (replies.unsentBytes > 0 || socket.writableLength > 0) return false;
    const handle = takeHandle(socket);
    if (handle === null) return false;
    handle.readStop();
    const { device, structuredReplies, baseAllocation } = transmission;
    const client: MovingClient = {
      address: this.address,
      exportName: this.exportName,
      attachment: device.attachment,
      structuredReplies,
      baseAllocation,
      unanswered: Buffer.from(concatBytes([transmission.unanswered(), this.earlier])).toString('base64'),
      skipBytes: this.intake.skipBytes,
      sizeBytes: this.sizeBytes,
    };
    // From here on nothing is begun for it here, and nothing answered.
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

  /** Gives everything back, once no device works for this client any more. */
  private release(): void {
    const { transmission } = this;
    if (this.released || (transmission !== null && transmission.requestsUnderWay > 0)) return;
    this.released = true;
    transmission?.share(true);
    this.intake.close();
    this.replies?.close();
    if (transmission === null) {
      this.options.closed(this);
      return;
    }
    transmission.device
      .close()
      .then(
        () => this.log.info({}, 'an NBD client detached'),
        (error: Error) => this.log.error({ reason: error.message }, 'detaching an NBD client failed'),
      )
      .finally(() => this.options.closed(this));
  }
}
