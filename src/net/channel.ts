/**
 * One libp2p stream as a pair of frame queues, from the handshake until the stream ends. A channel ends exactly once,
 * with the first of these errors: the connection closes, the peer violates the protocol, or we close it.
 *
 * All frames of one event loop iteration go out together, which costs a small frame a tenth of a separate write.
 */
import type { Connection, Stream, StreamCloseEvent } from '@libp2p/interface';
import { ArchipelagoError, EMPTY } from '../base/index.ts';
import { abortConnection } from './abort.ts';
import { type DetachedStream, detachStream } from './detach.ts';
import { emptyHeader, type FrameHeader, ProtocolError } from './frame.ts';
import { FrameReader, type OnFrame, type PlacePayload } from './frame-reader.ts';
import { NoiseSocket, readChunks } from './noise-socket.ts';
import { Outbox } from './outbox.ts';
import type { Release } from './types.ts';
import { YamuxStream } from './yamux-stream.ts';

/** The most that is sent per event loop iteration, even if the network accepts more, so that other work can run. */
const ITERATION_BYTES = 1024 * 1024;
/** A hello is a few hundred bytes of JSON. A peer gets no more memory until its hello has been checked. */
const HELLO_METADATA_BYTES = 4096;

export class FrameChannel {
  readonly outbox = new Outbox();
  /** Whether anything was received or sent since the last `takeReceived` or `takeSent`. */
  private hasReceived = false;
  private hasSent = false;
  private ended = false;
  private readonly stream: Stream;
  private readonly connection: Connection;
  private readonly reader = new FrameReader(HELLO_METADATA_BYTES, 0, () => {});
  private readonly yamux: YamuxStream;
  private readonly noise: NoiseSocket;
  private scheduled: NodeJS.Immediate | null = null;
  private readonly header: FrameHeader = emptyHeader();
  private onEnd: (error: ArchipelagoError) => void = () => {};
  private onProgress: () => void = () => {};

  constructor(stream: Stream, connection: Connection) {
    this.stream = stream;
    this.connection = connection;
    const detached = detachStream(stream, connection);
    const { unread } = detached;
    this.yamux = new YamuxStream(detached, this.outbox, {
      data: (bytes) => this.reader.push(bytes),
      closed: this.onRemoteEnd,
    });
    this.noise = new NoiseSocket(detached.socket, detached.cipher, {
      receive: (plaintext) => this.yamux.receive(plaintext),
      fill: (target, at, maxBytes) => this.yamux.fill(target, at, maxBytes),
      drained: () => this.schedule(),
    });
    readChunks(detached.socket, (chunk) => this.receive(chunk));
    stream.addEventListener('close', this.onClose);
    connection.addEventListener('close', this.onClose);
    // This runs after the caller has set its listener, and before the socket delivers its next chunk.
    queueMicrotask(() => {
      if (detached.congested) this.end(new ArchipelagoError('unavailable', 'the peer does not read its connection'));
      this.receive(unread.ciphertext, unread);
      if (stream.status !== 'open' || stream.remoteWriteStatus === 'closed' || connection.status !== 'open')
        this.onRemoteEnd();
    });
  }

  /** Sets the receiver of frames and of the end of the channel: first the handshake, then the session. */
  listen(onFrame: OnFrame, onEnd: (error: ArchipelagoError) => void, onProgress: () => void): void {
    this.reader.redirect(onFrame);
    this.onEnd = onEnd;
    this.onProgress = onProgress;
  }

  /** Sets the size limits and the destination of payloads, starting with the next frame. */
  admit(maxMetadataBytes: number, maxPayloadBytes: number, placePayload: PlacePayload = () => null): void {
    this.reader.placePayload = placePayload;
    this.reader.maxMetadataBytes = maxMetadataBytes;
    this.reader.maxPayloadBytes = maxPayloadBytes;
  }

  send(
    kind: number,
    requestId: number,
    type: number,
    metadata: Uint8Array,
    payload: Uint8Array = EMPTY,
    replyBytes = 0,
    release: Release | null = null,
  ): void {
    if (this.ended) return;
    const header = this.header;
    header.kind = kind;
    header.requestId = requestId;
    header.type = type;
    header.metadataBytes = metadata.byteLength;
    header.payloadBytes = payload.byteLength;
    header.replyBytes = replyBytes;
    this.hasSent = true;
    this.outbox.push(header, metadata, payload, release);
    this.schedule();
  }

  /** Sends as much as the socket and the peer's window accept, without waiting for the end of the iteration. */
  readonly flush = (): void => {
    this.unschedule();
    let sentBytes = 0;
    while (this.canSend && sentBytes < ITERATION_BYTES) sentBytes += this.noise.send();
    this.schedule();
    if (sentBytes > 0 && !this.ended) this.onProgress();
  };

  /** Returns true if bytes were received since the last call. */
  takeReceived(): boolean {
    const received = this.hasReceived;
    this.hasReceived = false;
    return received;
  }

  /** Returns true if a frame was queued since the last call. */
  takeSent(): boolean {
    const sent = this.hasSent;
    this.hasSent = false;
    return sent;
  }

  /** Ends the channel and its connection: each connection carries one channel. */
  end(error: ArchipelagoError): void {
    if (this.ended) return;
    this.ended = true;
    this.reader.stop();
    this.outbox.clear();
    this.unschedule();
    this.stream.removeEventListener('close', this.onClose);
    this.connection.removeEventListener('close', this.onClose);
    if (this.connection.status !== 'closed' && this.connection.status !== 'aborted')
      abortConnection(this.connection, error);
    this.onEnd(error);
  }

  private get canSend(): boolean {
    return !this.ended && !this.noise.blocked && this.yamux.canFill;
  }

  private schedule(): void {
    if (this.scheduled === null && this.canSend) this.scheduled = setImmediate(this.flush);
  }

  private unschedule(): void {
    if (this.scheduled !== null) clearImmediate(this.scheduled);
    this.scheduled = null;
  }

  /** Consumes a chunk of the socket, after the `earlier` bytes that libp2p had already decrypted. */
  private receive(chunk: Uint8Array, earlier: DetachedStream['unread'] | null = null): void {
    if (this.ended) return;
    this.hasReceived = true;
    try {
      if (earlier !== null) {
        this.reader.push(earlier.data);
        this.yamux.receive(earlier.plaintext);
      }
      this.noise.receive(chunk);
    } catch (error) {
      // Only the peer's protocol errors end the connection. Our own errors stop the process.
      if (!(error instanceof ProtocolError)) throw error;
      this.end(error);
    }
    // The peer must not wait for its window until this iteration has read everything.
    if (this.yamux.owesUpdate) this.flush();
    else this.schedule();
  }

  private readonly onClose = (event: StreamCloseEvent): void => {
    const cause = event.error;
    this.end(
      new ArchipelagoError('unavailable', `connection closed${cause === undefined ? '' : `: ${cause.message}`}`, {
        cause,
      }),
    );
  };

  private readonly onRemoteEnd = (): void => {
    this.end(new ArchipelagoError('unavailable', 'connection closed by the peer'));
  };
}
