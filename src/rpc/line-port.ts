/** A `MessagePort` over a socket, with one line of JSON per message. Writes are batched per event loop iteration. */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { nextTurn } from '../base/index.ts';
import type { MessagePort } from './channel.ts';

const LINE_FEED = 10;

export class LinePort extends EventEmitter<{ message: [unknown]; disconnect: [] }> implements MessagePort {
  private readonly socket: Socket;
  /** The chunks of an incomplete line. */
  private parts: Buffer[] = [];
  private unsent = '';

  constructor(socket: Socket) {
    super();
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => this.receive(chunk));
    // `close` follows, and is reported as `disconnect`.
    socket.on('error', () => undefined);
    socket.on('close', () => this.emit('disconnect'));
  }

  send(message: object): boolean {
    if (this.unsent === '') void nextTurn().then(() => this.flush());
    this.unsent += `${JSON.stringify(message)}\n`;
    return true;
  }

  private flush(): void {
    const { unsent } = this;
    this.unsent = '';
    if (unsent !== '') this.socket.write(unsent);
  }

  /** Flushes pending messages, as far as the kernel accepts them at once, and closes the socket. */
  close(): void {
    this.flush();
    this.socket.destroy();
  }

  /** Parses lines. A peer that sends anything but JSON is not a process of this node, and is disconnected. */
  private receive(chunk: Buffer): void {
    let start = 0;
    for (let end = chunk.indexOf(LINE_FEED); end !== -1; end = chunk.indexOf(LINE_FEED, start)) {
      const message = parseLine(this.lineIn(chunk, start, end));
      start = end + 1;
      if (message === undefined) {
        this.close();
        return;
      }
      this.emit('message', message);
    }
    if (start < chunk.length) this.parts.push(chunk.subarray(start));
  }

  private lineIn(chunk: Buffer, start: number, end: number): string {
    if (this.parts.length === 0) return chunk.toString('utf8', start, end);
    const line = Buffer.concat([...this.parts, chunk.subarray(start, end)]).toString();
    this.parts = [];
    return line;
  }
}

function parseLine(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}
