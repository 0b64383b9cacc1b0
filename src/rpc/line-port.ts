/**
 * A `MessagePort` over any socket: each message is a line of JSON. Those of one round of the event loop leave together.
 */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { nextTurn } from '../base/index.ts';
import type { MessagePort } from './channel.ts';

const LINE_FEED = 10;

export class LinePort extends EventEmitter<{ message: [unknown]; disconnect: [] }> implements MessagePort {
  private readonly socket: Socket;
  /** Of a line whose end has not come. */
  private parts: Buffer[] = [];
  private unsent = '';

  constructor(socket: Socket) {
    super();
    this.socket = socket;
    socket.on('data', (chunk: Buffer) => this.received(chunk));
    // `close` follows, and says all that anybody needs.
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

  /** What was sent before leaves first, as far as the system takes it at once. */
  close(): void {
    this.flush();
    this.socket.destroy();
  }

  /** Who sends anything else is none of this node's processes, and gets no further. */
  private received(chunk: Buffer): void {
    let start = 0;
    for (let end = chunk.indexOf(LINE_FEED); end !== -1; end = chunk.indexOf(LINE_FEED, start)) {
      const message = parsed(this.lineIn(chunk, start, end));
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

function parsed(line: string): unknown {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}
