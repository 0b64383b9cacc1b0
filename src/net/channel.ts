/**
 * One libp2p stream as a pair of frame queues, from the handshake until the stream ends. A channel ends exactly once,
 * with the first of these errors: the connection closes, the peer violates the protocol, or we close it.
 */
import type { Connection, Stream, StreamCloseEvent, StreamMessageEvent } from '@libp2p/interface';
import { ArchipelagoError, EMPTY } from '../base/index.ts';
import { abortConnection } from './abort.ts';
import { emptyHeader, type FrameHeader, ProtocolError } from './frame.ts';
import { FrameReader, type OnFrame } from './frame-reader.ts';
import { Outbox } from './outbox.ts';
import { flushCoalesced, sparseWindowUpdates } from './write-coalescing.ts';

/** A hello is a few hundred bytes of JSON. A peer gets no more memory until its hello has been checked. */
const HELLO_METADATA_BYTES = 4096;

export class Channel {
  readonly outbox: Outbox;
  /** Whether anything was received or sent since the last `takeReceived` or `takeSent`. */
  private hasReceived = false;
  private hasSent = false;
  private ended = false;
  private readonly stream: Stream;
  private readonly connection: Connection;
  private readonly reader: FrameReader;
  private readonly countForWindow: (receivedBytes: number) => void;
  private readonly header: FrameHeader = emptyHeader();
  private onEnd: (error: ArchipelagoError) => void = () => {};
  private onProgress: () => void = () => {};

  constructor(stream: Stream, connection: Connection) {
    this.stream = stream;
    this.connection = connection;
    this.reader = new FrameReader(HELLO_METADATA_BYTES, 0, () => {});
    this.outbox = new Outbox(
      stream,
      () => this.onProgress(),
      (error) => this.end(ArchipelagoError.from(error, 'sending')),
    );
    this.countForWindow = sparseWindowUpdates(stream);
    stream.addEventListener('message', this.onMessage);
    stream.addEventListener('drain', this.outbox.flush);
    stream.addEventListener('idle', this.outbox.wake);
    stream.addEventListener('close', this.onClose);
    stream.addEventListener('remoteCloseWrite', this.onRemoteEnd);
    connection.addEventListener('close', this.onClose);
    if (stream.status !== 'open' || connection.status !== 'open') queueMicrotask(this.onRemoteEnd);
  }

  /** Sets the receiver of frames and of the end of the channel: first the handshake, then the session. */
  listen(onFrame: OnFrame, onEnd: (error: ArchipelagoError) => void, onProgress: () => void): void {
    this.reader.redirect(onFrame);
    this.onEnd = onEnd;
    this.onProgress = onProgress;
  }

  /** Sets the size limits, starting with the next frame. */
  admit(maxMetadataBytes: number, maxPayloadBytes: number): void {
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
  ): void {
    const header = this.header;
    header.kind = kind;
    header.requestId = requestId;
    header.type = type;
    header.metadataBytes = metadata.byteLength;
    header.payloadBytes = payload.byteLength;
    header.replyBytes = replyBytes;
    this.hasSent = true;
    this.outbox.push(header, metadata, payload);
  }

  /** Sends queued frames now instead of at the end of the event loop iteration. */
  flush(): void {
    if (this.outbox.queuedBytes === 0) return;
    this.outbox.flush();
    flushCoalesced(this.connection);
  }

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
    this.outbox.close();
    this.stream.removeEventListener('message', this.onMessage);
    this.stream.removeEventListener('drain', this.outbox.flush);
    this.stream.removeEventListener('idle', this.outbox.wake);
    this.stream.removeEventListener('close', this.onClose);
    this.stream.removeEventListener('remoteCloseWrite', this.onRemoteEnd);
    this.connection.removeEventListener('close', this.onClose);
    if (this.connection.status !== 'closed' && this.connection.status !== 'aborted')
      abortConnection(this.connection, error);
    this.onEnd(error);
  }

  private readonly onMessage = (event: StreamMessageEvent): void => {
    this.hasReceived = true;
    const { data } = event;
    this.countForWindow(data.byteLength);
    try {
      if (data instanceof Uint8Array) this.reader.push(data);
      else for (const piece of data) this.reader.push(piece);
    } catch (error) {
      // Only the peer's protocol errors end the connection. Our own errors stop the process.
      if (!(error instanceof ProtocolError)) throw error;
      this.end(error);
    }
  };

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
