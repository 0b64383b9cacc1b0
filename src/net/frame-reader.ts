/**
 * Splits the byte stream of one connection into frames. It does no I/O: bytes go in, calls of `onFrame` come out. It
 * neither keeps its input nor delivers views of it.
 */
import { EMPTY } from '../base/index.ts';
import { emptyHeader, type FrameHeader, HEADER_BYTES, readHeader } from './frame.ts';
import type { PayloadSink } from './types.ts';

/** `header` is reused for the next frame. The callee owns the two arrays. */
export type OnFrame = (header: FrameHeader, metadata: Uint8Array, payload: Uint8Array) => void;

/**
 * Chooses the destination of a frame's payload: a buffer of exactly its size, a sink, or null for a new buffer. If it
 * is a sink, the frame is delivered with an empty payload.
 */
export type PlacePayload = (header: FrameHeader) => Uint8Array | PayloadSink | null;

export class FrameReader {
  /** Raised after the handshake. Until then a peer gets only the memory that a hello needs. */
  maxMetadataBytes: number;
  maxPayloadBytes: number;
  placePayload: PlacePayload = () => null;
  private onFrame: OnFrame;
  private readonly header: FrameHeader = emptyHeader();
  private readonly headerBytes = new Uint8Array(HEADER_BYTES);
  /** The received bytes of the current header, or of the current body once `bodyBytes` is known. */
  private filled = 0;
  /** The metadata and payload size of the frame being assembled; -1 while its header is incomplete. */
  private bodyBytes = -1;
  private metadata: Uint8Array = EMPTY;
  private payload: Uint8Array = EMPTY;
  private sink: PayloadSink | null = null;
  private stopped = false;

  constructor(maxMetadataBytes: number, maxPayloadBytes: number, onFrame: OnFrame) {
    this.maxMetadataBytes = maxMetadataBytes;
    this.maxPayloadBytes = maxPayloadBytes;
    this.onFrame = onFrame;
  }

  /** Sends frames to `onFrame`, starting with the next one. Safe to call from a frame callback. */
  redirect(onFrame: OnFrame): void {
    this.onFrame = onFrame;
  }

  /** Stops delivering frames and payload bytes, including those in the rest of the current chunk. */
  stop(): void {
    this.stopped = true;
    this.forgetBody();
  }

  /**
   * Consumes the next chunk of the stream. Throws for a malformed or oversized header, after which the stream is
   * unusable.
   */
  push(piece: Uint8Array): void {
    let at = 0;
    while (!this.stopped && at < piece.byteLength) {
      at = this.bodyBytes < 0 ? this.takeHeader(piece, at) : this.takeBody(piece, at);
      if (this.filled === this.bodyBytes) this.finishBody();
    }
  }

  private takeHeader(piece: Uint8Array, at: number): number {
    const take = Math.min(piece.byteLength - at, HEADER_BYTES - this.filled);
    if (take === HEADER_BYTES) {
      this.startBody(piece, at);
      return at + take;
    }
    this.headerBytes.set(piece.subarray(at, at + take), this.filled);
    this.filled += take;
    if (this.filled === HEADER_BYTES) this.startBody(this.headerBytes, 0);
    return at + take;
  }

  private startBody(source: Uint8Array, headerAt: number): void {
    readHeader(source, headerAt, this.header, this.maxMetadataBytes, this.maxPayloadBytes);
    const { metadataBytes, payloadBytes } = this.header;
    this.filled = 0;
    this.bodyBytes = metadataBytes + payloadBytes;
    if (metadataBytes > 0) this.metadata = allocate(metadataBytes);
    if (payloadBytes === 0) return;
    const place = this.placePayload(this.header) ?? allocate(payloadBytes);
    if (place instanceof Uint8Array) this.payload = place;
    else this.sink = place;
  }

  /** Consumes bytes of the metadata or, once that is complete, of the payload. */
  private takeBody(piece: Uint8Array, at: number): number {
    const { filled } = this;
    const { metadataBytes } = this.header;
    const inMetadata = filled < metadataBytes;
    const take = Math.min(piece.byteLength - at, (inMetadata ? metadataBytes : this.bodyBytes) - filled);
    const part = piece.subarray(at, at + take);
    if (inMetadata) this.metadata.set(part, filled);
    else if (this.sink === null) this.payload.set(part, filled - metadataBytes);
    else this.sink.write(part, filled - metadataBytes);
    this.filled += take;
    return at + take;
  }

  private finishBody(): void {
    const { metadata, payload } = this;
    this.forgetBody();
    this.onFrame(this.header, metadata, payload);
  }

  private forgetBody(): void {
    this.filled = 0;
    this.bodyBytes = -1;
    this.metadata = EMPTY;
    this.payload = EMPTY;
    this.sink = null;
  }
}

/**
 * The bytes are not zeroed, because a frame is delivered only once each has been overwritten. The result is a plain
 * Uint8Array, because a Buffer's `slice` would share bytes where callers expect a copy.
 */
function allocate(length: number): Uint8Array {
  const { buffer, byteOffset } = Buffer.allocUnsafe(length);
  return new Uint8Array(buffer, byteOffset, length);
}
