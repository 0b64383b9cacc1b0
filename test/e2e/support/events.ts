/** Clients of the event stream that keep everything they receive. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { type IncomingHttpHeaders, request } from 'node:http';
import { dirname } from 'node:path';
import { createInterface } from 'node:readline';
import { createParser } from 'eventsource-parser';
import type { EventView } from '../../../src/api/events.ts';
import type { Cluster } from './cluster.ts';
import { atTestEnd } from './processes.ts';

interface StreamOptions {
  readonly query?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export class EventClient {
  /** The changes, across all connections. */
  readonly events: EventView[] = [];
  readonly named: { name: string; data: unknown }[] = [];
  lastId: string | undefined;
  comments = 0;
  status = 0;
  headers: IncomingHttpHeaders = {};
  isOpen = false;
  close: () => void = () => undefined;

  constructor(lastId?: string) {
    this.lastId = lastId;
  }

  get messages(): string[] {
    return this.events.map(({ message }) => message);
  }

  get names(): string[] {
    return this.named.map(({ name }) => name);
  }

  /** Connects to a socket path or a URL, resuming from the last id. Resolves with the first bytes. */
  connect(where: string, { query = '', headers = {} }: StreamOptions = {}): Promise<this> {
    const parser = createParser({
      onId: (id) => {
        this.lastId = id;
      },
      onComment: () => this.comments++,
      onEvent: ({ event: name, data }) =>
        name === undefined ? this.events.push(JSON.parse(data)) : this.named.push({ name, data: JSON.parse(data) }),
    });
    const target = where.startsWith('http') ? { host: '127.0.0.1', port: new URL(where).port } : { socketPath: where };
    const resuming = this.lastId === undefined ? {} : { 'last-event-id': this.lastId };
    const sent = request({ ...target, path: `/v1/events${query}`, headers: { ...resuming, ...headers }, agent: false });
    this.close = () => sent.destroy();
    return new Promise((resolve, reject) => {
      sent.on('error', reject).end();
      sent.once('response', (response) => {
        Object.assign(this, { status: response.statusCode, headers: response.headers, isOpen: true });
        response.setEncoding('utf8').on('data', (text: string) => {
          parser.feed(text);
          resolve(this);
        });
        response.on('error', reject).once('close', () => {
          this.isOpen = false;
        });
      });
    });
  }
}

/** Runs `archipelago events --follow --json`. */
export function followByCli(cluster: Cluster, args: readonly string[], environment: Record<string, string> = {}) {
  const child = spawn(process.execPath, [cluster.launcher, 'events', '--follow', '--json', ...args], {
    cwd: dirname(cluster.directory),
    env: { ...process.env, ARCHIPELAGO_RUN_DIR: cluster.directory, ARCHIPELAGO_SOCKET: '', ...environment },
  });
  const exited = once(child, 'close').then(([status]) => status as number | null);
  atTestEnd(() => void child.kill('SIGKILL'));
  const events: EventView[] = [];
  createInterface(child.stdout).on('line', (line) => events.push(JSON.parse(line)));
  const interrupt = async () => child.kill('SIGINT') && exited;
  return { events, exited, interrupt };
}
