/**
 * Noise messages on a TCP socket: a big-endian length (2), the ciphertext, and its tag (16). All sockets of a process
 * share one receive buffer and one send buffer, so the cipher's output is the only allocation per message.
 *
 * The receive buffer is free again when the read callback returns, because the callback decrypts or copies all of it.
 * The send buffer is reused only if the kernel accepted all of it in the `write` call; otherwise the socket keeps it.
 */
import type { Socket } from 'node:net';
import { assert, EMPTY } from '../base/index.ts';
import type { NoiseCipher } from './detach.ts';
import { ProtocolError } from './frame.ts';

const LENGTH_BYTES = 2;
export const TAG_BYTES = 16;
const MAX_MESSAGE_BYTES = LENGTH_BYTES + 0xffff;
const MAX_PLAINTEXT_BYTES = 0xffff - TAG_BYTES;
/** The most that one system call writes. Encrypting it blocks the event loop. */
const SEND_BYTES = 4 * MAX_MESSAGE_BYTES;
const RECEIVE_BYTES = 512 * 1024;
/** Smaller cipher outputs are left to the garbage collector, which is cheaper for them. */
const FREE_BYTES = 16 * 1024;

let sendBuffer: Buffer | null = null;
let receiveBuffer: Buffer | null = null;

/** A plaintext that the cipher overwrites with its ciphertext. The tag goes into the bytes that follow it. */
export class InPlacePlaintext extends Uint8Array {}

/**
 * Frees an output of the cipher, which must have no other user. If V8 frees such buffers, they are cold in the CPU
 * cache when they are next used, and their volume triggers full garbage collections.
 */
export function freeCipherOutput(output: Uint8Array): void {
  const buffer = output.buffer as ArrayBuffer;
  if (output.byteLength >= FREE_BYTES && output.byteLength === buffer.byteLength) buffer.transfer(0);
}

/** The layer above a `NoiseSocket`. */
export interface NoiseUser {
  /** Consumes an authenticated plaintext, which is valid only during the call. */
  receive(plaintext: Uint8Array): void;
  /** Writes the next plaintext at `at`, and returns its length: at most `maxBytes`, or zero if there is none. */
  fill(target: Uint8Array, at: number, maxBytes: number): number;
  /** Called when the socket accepts data again. */
  drained(): void;
}

export class NoiseSocket {
  /** True while the kernel has not accepted all of the last write. */
  blocked = false;
  private readonly socket: Socket;
  private readonly cipher: NoiseCipher;
  private readonly user: NoiseUser;
  /** The start of a message whose end has not arrived. */
  private partial: Uint8Array = EMPTY;
  private partialBytes = 0;

  constructor(socket: Socket, cipher: NoiseCipher, user: NoiseUser) {
    this.socket = socket;
    this.cipher = cipher;
    this.user = user;
  }

  /** Encrypts the user's next plaintexts and writes them in one system call. Returns the bytes written. */
  send(): number {
    assert(!this.blocked, 'a socket has at most one unfinished write');
    const buffer = sendBuffer ?? Buffer.allocUnsafeSlow(SEND_BYTES);
    sendBuffer = null;
    let end = 0;
    while (end + MAX_MESSAGE_BYTES <= SEND_BYTES) {
      const length = this.user.fill(buffer, end + LENGTH_BYTES, MAX_PLAINTEXT_BYTES);
      if (length === 0) break;
      buffer.writeUInt16BE(length + TAG_BYTES, end);
      this.cipher.encrypt(new InPlacePlaintext(buffer.buffer as ArrayBuffer, end + LENGTH_BYTES, length));
      end += LENGTH_BYTES + length + TAG_BYTES;
    }
    if (end > 0) {
      this.socket.write(buffer.subarray(0, end), this.onWritten);
      this.blocked = this.socket.writableLength > 0;
    }
    if (!this.blocked) sendBuffer = buffer;
    return end;
  }

  /** Consumes the next chunk of the socket, and keeps no reference to it. Throws a ProtocolError for a forged one. */
  receive(chunk: Uint8Array): void {
    let at = this.partialBytes > 0 && chunk.byteLength > 0 ? this.extendPartial(chunk) : 0;
    while (at + LENGTH_BYTES <= chunk.byteLength) {
      const end = at + messageBytes(chunk, at);
      if (end > chunk.byteLength) break;
      this.open(chunk.subarray(at + LENGTH_BYTES, end));
      at = end;
    }
    if (at < chunk.byteLength) this.keep(chunk, at, chunk.byteLength - at);
  }

  /** Appends to the partial message, and delivers it once it is complete. Returns the bytes used. */
  private extendPartial(chunk: Uint8Array): number {
    let used = this.keep(chunk, 0, Math.max(0, LENGTH_BYTES - this.partialBytes));
    const end = messageBytes(this.partial, 0);
    used += this.keep(chunk, used, end - this.partialBytes);
    if (this.partialBytes === end) {
      this.partialBytes = 0;
      this.open(this.partial.subarray(LENGTH_BYTES, end));
    }
    return used;
  }

  private keep(chunk: Uint8Array, at: number, maxBytes: number): number {
    if (this.partial === EMPTY) this.partial = Buffer.allocUnsafeSlow(MAX_MESSAGE_BYTES);
    const part = chunk.subarray(at, at + maxBytes);
    this.partial.set(part, this.partialBytes);
    this.partialBytes += part.byteLength;
    return part.byteLength;
  }

  private open(message: Uint8Array): void {
    let plaintext: Uint8Array;
    try {
      plaintext = this.cipher.decrypt(message);
    } catch (error) {
      throw new ProtocolError(`cannot decrypt a message: ${(error as Error).message}`);
    }
    this.user.receive(plaintext);
    freeCipherOutput(plaintext);
  }

  /** Node also calls this for earlier writes that did not block, possibly after a later one has. */
  private readonly onWritten = (): void => {
    if (!this.blocked || this.socket.writableLength > 0) return;
    this.blocked = false;
    this.user.drained();
  };
}

function messageBytes(bytes: Uint8Array, at: number): number {
  return LENGTH_BYTES + ((bytes[at]! << 8) | bytes[at + 1]!);
}

/**
 * Passes the socket's chunks to `onChunk`, which must not keep them. node:net reads into a given buffer (`onread`) only
 * for sockets that were created with one, so this sets the private fields of that option. If they are missing, `data`
 * events deliver a new buffer for each 64 KiB.
 */
export function readChunks(socket: Socket, onChunk: (chunk: Uint8Array) => void): void {
  socket.on('data', onChunk);
  const symbols = Object.getOwnPropertySymbols(socket);
  const [bufferKey, callbackKey] = ['kBuffer', 'kBufferCb'].map((name) => symbols.find((s) => s.description === name));
  const { _handle: handle } = socket as { _handle?: { useUserBuffer?(buffer: Uint8Array): void } | null };
  if (!bufferKey || !callbackKey || !handle?.useUserBuffer || socket.readableLength > 0) return;
  receiveBuffer ??= Buffer.allocUnsafeSlow(RECEIVE_BYTES);
  Object.assign(socket, {
    [bufferKey]: receiveBuffer,
    [callbackKey]: (length: number, buffer: Uint8Array) => onChunk(buffer.subarray(0, length)),
  });
  handle.useUserBuffer(receiveBuffer);
}
