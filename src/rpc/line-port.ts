/**
 * A `MessagePort` over a socket, with one line of JSON per message. If a message has `bytes`, its line has their
 * `byteLength` instead, and they follow it unchanged. Writes are batched per event loop iteration.
 */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { nextTurn } from '../base/index.ts';
import type { MessagePort } from './channel.ts';

const LINE_FEED = 10;

interface Envelope {
  bytes?: Uint8Array | undefined;
  byteLength?: number;
}

export class LinePort extends EventEmitter<{ message: [unknown]; disconnect: [] }> implements MessagePort {
  private readonly socket: Socket;
  /** The chunks of an incomplete line, or of incomplete bytes. */
  private parts: Buffer[] = [];
  /** The message whose bytes are being received. */
  private incomplete: Envelope | null = null;
  private missingBytes = 0;
  /** `unsentText` follows `unsent`. */
  private unsent: (string | Uint8Array)[] = [];
  private unsentText = '';

  constructor(socket: Socket) {
    super();
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => this.receive(chunk));
    // `close` follows, and is reported as `disconnect`.
    socket.on('error', () => undefined);
    socket.on('close', () => this.emit('disconnect'));
  }

  /** The caller must not modify the message's `bytes` afterwards. */
  send(message: object): boolean {
    if (this.unsentText === '' && this.unsent.length === 0) void nextTurn().then(() => this.flush());
    const { bytes } = message as Envelope;
    if (bytes instanceof Uint8Array) {
      const line = JSON.stringify({ ...message, bytes: undefined, byteLength: bytes.byteLength });
      this.unsent.push(`${this.unsentText}${line}\n`, bytes);
      this.unsentText = '';
    } else this.unsentText += `${JSON.stringify(message)}\n`;
    return true;
  }

  private flush(): void {
    const { socket, unsent, unsentText } = this;
    this.unsentText = '';
    if (unsent.length === 0) {
      if (unsentText !== '') socket.write(unsentText);
      return;
    }
    this.unsent = [];
    socket.cork();
    for (const part of unsent) socket.write(part);
    if (unsentText !== '') socket.write(unsentText);
    socket.uncork();
  }

  /** Flushes pending messages, as far as the kernel accepts them at once, and closes the socket. */
  close(): void {
    this.flush();
    this.socket.destroy();
  }

  private receive(chunk: Buffer): void {
    for (let start = 0; start < chunk.length; )
      start = this.incomplete === null ? this.receiveLine(chunk, start) : this.receiveBytes(chunk, start);
  }

  /**
   * Returns the offset after the consumed part of the chunk. A peer that sends anything but JSON is not a process of
   * this node, and is disconnected.
   */
  private receiveLine(chunk: Buffer, start: number): number {
    const end = chunk.indexOf(LINE_FEED, start);
    if (end === -1) {
      this.parts.push(chunk.subarray(start));
      return chunk.length;
    }
    const line =
      this.parts.length === 0 ? chunk.toString('utf8', start, end) : this.complete(chunk, start, end).toString();
    const message = parseLine(line);
    const byteLength = message?.byteLength;
    if (message === undefined || (byteLength !== undefined && !(Number.isSafeInteger(byteLength) && byteLength >= 0))) {
      this.close();
      return chunk.length;
    }
    if (byteLength === undefined) {
      this.emit('message', message);
      return end + 1;
    }
    this.incomplete = message;
    this.missingBytes = byteLength;
    return this.receiveBytes(chunk, end + 1);
  }

  private receiveBytes(chunk: Buffer, start: number): number {
    const end = start + this.missingBytes;
    if (end > chunk.length) {
      this.parts.push(chunk.subarray(start));
      this.missingBytes = end - chunk.length;
      return chunk.length;
    }
    const message = this.incomplete!;
    this.incomplete = null;
    message.bytes = this.complete(chunk, start, end);
    this.emit('message', message);
    return end;
  }

  /** Returns the stored parts, followed by a range of the chunk. */
  private complete(chunk: Buffer, start: number, end: number): Buffer {
    const { parts } = this;
    if (parts.length === 0) return chunk.subarray(start, end);
    this.parts = [];
    return Buffer.concat([...parts, chunk.subarray(start, end)]);
  }
}

function parseLine(line: string): Envelope | undefined {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}
