/** Splits the byte stream of one connection into frames. It does no I/O: bytes go in, calls of `onFrame` come out. */
import { assert, EMPTY } from '../base/index.ts';
import { emptyHeader, type FrameHeader, HEADER_BYTES, readHeader } from './frame.ts';

/** `header` is reused for the next frame. The callee owns the two arrays. */
export type OnFrame = (header: FrameHeader, metadata: Uint8Array, payload: Uint8Array) => void;

export class FrameReader {
  /** Raised after the handshake. Until then a peer gets only the memory that a hello needs. */
  maxMetadataBytes: number;
  maxPayloadBytes: number;
  private onFrame: OnFrame;
  private readonly header: FrameHeader = emptyHeader();
  private readonly headerBytes = new Uint8Array(HEADER_BYTES);
  /** The received bytes of the current header, or of the current body once `bodyBytes` is known. */
  private filled = 0;
  /** The metadata and payload size of the frame being assembled; -1 while its header is incomplete. */
  private bodyBytes = -1;
  private metadata: Uint8Array = EMPTY;
  private payload: Uint8Array = EMPTY;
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

  /** Stops delivering frames, including those in the rest of the current chunk. */
  stop(): void {
    this.stopped = true;
    this.metadata = EMPTY;
    this.payload = EMPTY;
  }

  /**
   * Consumes the next chunk of the stream and takes ownership of `piece`. Throws for a malformed or oversized header,
   * after which the stream is unusable.
   */
  push(piece: Uint8Array): void {
    let at = 0;
    while (!this.stopped && at < piece.byteLength) {
      at = this.bodyBytes < 0 ? this.takeHeader(piece, at) : this.takeBody(piece, at);
    }
  }

  private takeHeader(piece: Uint8Array, at: number): number {
    const have = piece.byteLength - at;
    if (this.filled === 0 && have >= HEADER_BYTES) {
      readHeader(piece, at, this.header, this.maxMetadataBytes, this.maxPayloadBytes);
      return this.startBody(piece, at + HEADER_BYTES);
    }
    const take = Math.min(have, HEADER_BYTES - this.filled);
    this.headerBytes.set(piece.subarray(at, at + take), this.filled);
    this.filled += take;
    if (this.filled < HEADER_BYTES) return at + take;
    this.filled = 0;
    readHeader(this.headerBytes, 0, this.header, this.maxMetadataBytes, this.maxPayloadBytes);
    return this.startBody(piece, at + take);
  }

  /**
   * Delivers the frame as views if the chunk contains all of it. Otherwise allocates the declared size and starts to
   * assemble the frame.
   */
  private startBody(piece: Uint8Array, at: number): number {
    assert(this.filled === 0, 'a body starts empty');
    const { metadataBytes, payloadBytes } = this.header;
    const split = at + metadataBytes;
    const end = split + payloadBytes;
    if (end <= piece.byteLength) {
      this.onFrame(this.header, viewOf(piece, at, metadataBytes), viewOf(piece, split, payloadBytes));
      return end;
    }
    this.bodyBytes = metadataBytes + payloadBytes;
    this.metadata = metadataBytes === 0 ? EMPTY : new Uint8Array(metadataBytes);
    // Not zeroed, because the frame is delivered only once every byte has been overwritten. Not pooled, because the
    // receiver may keep it for a long time.
    this.payload = payloadBytes === 0 ? EMPTY : new Uint8Array(Buffer.allocUnsafeSlow(payloadBytes).buffer);
    return at;
  }

  private takeBody(piece: Uint8Array, at: number): number {
    const take = Math.min(piece.byteLength - at, this.bodyBytes - this.filled);
    const { metadataBytes } = this.header;
    const toMetadata = Math.max(0, Math.min(take, metadataBytes - this.filled));
    if (toMetadata > 0) this.metadata.set(piece.subarray(at, at + toMetadata), this.filled);
    if (take > toMetadata)
      this.payload.set(piece.subarray(at + toMetadata, at + take), this.filled + toMetadata - metadataBytes);
    this.filled += take;
    if (this.filled === this.bodyBytes) this.finishBody();
    return at + take;
  }

  private finishBody(): void {
    const { metadata, payload } = this;
    this.filled = 0;
    this.bodyBytes = -1;
    this.metadata = EMPTY;
    this.payload = EMPTY;
    this.onFrame(this.header, metadata, payload);
  }
}

/** Returns a plain Uint8Array, because a Buffer's `slice` would share bytes where callers expect a copy. */
function viewOf(piece: Uint8Array, at: number, length: number): Uint8Array {
  return length === 0 ? EMPTY : new Uint8Array(piece.buffer, piece.byteOffset + at, length);
}
