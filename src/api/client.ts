/**
 * The other end of the admin socket, for the CLI and for `up`. Imports nothing heavy: each run of the CLI pays for it.
 */
import type { ClientRequest, IncomingMessage } from 'node:http';
import { ArchipelagoError, type Clock, type ErrorBody, startHint } from '../base/index.ts';
import { type Contract, OPERATIONS, type OperationId, type Output, type StreamId, type VolumeView } from './admin.ts';
import { request as httpRequest } from './node-http.ts';
import type { ClientInput, Operation } from './operation.ts';

type Method = 'GET' | 'POST' | 'DELETE';

/** What a failure is told of. */
interface Asked {
  readonly socketPath: string;
  readonly method: Method;
}

/** What an open connection keeps. */
export interface KeptSession<Volume> {
  volume: Volume;
  /** Aborts when the node ends the connection from its side; never after `close`. */
  lost: AbortSignal;
  /** Ends the connection, and with it the snapshot of an export, or an import that is not finished. */
  close(): void;
}

/** The input may be omitted if the operation requires none. Without `timeoutMs`, a call waits indefinitely. */
type Arguments<Id extends OperationId, Input = ClientInput<Contract[Id]>> = object extends Input
  ? [input?: Input, options?: { timeoutMs?: number }]
  : [input: Input, options?: { timeoutMs?: number }];

/** Calls an operation of the admin API. */
export type AdminRequest = <Id extends Exclude<OperationId, StreamId>>(
  id: Id,
  ...rest: Arguments<Id>
) => Promise<Output<Id>>;

/** The open response of a stream operation. */
export interface AdminStream<Value> {
  value: Value;
  /** Aborts when the node closes the connection; never after `close`. */
  lost: AbortSignal;
  /** Closes the connection. The node then removes the snapshot of an export, or the volume of an unfinished import. */
  close(): void;
}

export class AdminClient {
  readonly socketPath: string;
  readonly #clock: Clock;
  readonly #defaults: { timeoutMs?: number };

  /** `defaults` applies to each request that has no options of its own. */
  constructor(socketPath: string, clock: Clock, defaults: { timeoutMs?: number } = {}) {
    this.socketPath = socketPath;
    this.#clock = clock;
    this.#defaults = defaults;
  }

  /** Responses are not validated: a node of an older version may omit fields that were added later. */
  readonly request: AdminRequest = async (id, ...[input, options = this.#defaults]) => {
    const operation: Operation = OPERATIONS[id];
    const { method, path, body } = encodeRequest(operation, input ?? {});
    try {
      return await this.call(method, path, body, options);
    } catch (error) {
      const isNotFound = error instanceof ArchipelagoError && error.code === 'not-found';
      throw isNotFound && operation.olderNodeHint !== undefined ? olderNode(operation.olderNodeHint) : error;
    }
  };

  /** Rejects with `unavailable` while the node has no lease. */
  async checkReady(): Promise<void> {
    await this.call('GET', '/readyz', undefined, this.#defaults);
  }

  async open<Id extends StreamId>(id: Id, input: ClientInput<Contract[Id]>): Promise<AdminStream<Output<Id>>> {
    const { path, body } = encodeRequest(OPERATIONS[id], input as object);
    const { volume: value, ...rest } = await this.#keep<Output<Id>>(path, body as object, 'the transfer');
    return { value, ...rest };
  }

  /** The JSON of the answer. Waits as long as it takes, unless a time is given: checks and migrations may be long. */
  async call<T>(method: Method, path: string, body?: unknown, options: { timeoutMs?: number } = {}): Promise<T> {
    const request = this.#request(method, path, body);
    const asked = { socketPath: this.socketPath, method };
    const timer =
      options.timeoutMs === undefined ? null : this.#cutAfter(request, options.timeoutMs, `${method} ${path}`);
    try {
      const response = await responseTo(request, asked);
      const text = await readAll(response, asked);
      return decode(response, text, this.socketPath) as T;
    } finally {
      timer?.cancel();
    }
  }

  /** Whether a node answers there, within the time. */
  async answers(timeoutMs: number): Promise<boolean> {
    try {
      await this.call('GET', '/healthz', undefined, { timeoutMs });
      return true;
    } catch {
      // Absent, refused, silent or no node at all: in each case not one to talk to.
      return false;
    }
  }

  openImport(body: {
    name: string;
    size: number;
    blockSize?: number;
  }): Promise<KeptSession<VolumeView & { uri: string }>> {
    return this.#keep('/v1/imports', body, 'the import');
  }

  openExport(body: { volume: string; name: string }): Promise<KeptSession<VolumeView>> {
    return this.#keep('/v1/exports', body, 'the export');
  }

  async #keep<Volume>(path: string, body: object, what: string): Promise<KeptSession<Volume>> {
    const request = this.#request('POST', path, body);
    const asked = { socketPath: this.socketPath, method: 'POST' } as const;
    const response = await responseTo(request, asked);
    if (response.statusCode !== 201) decode(response, await readAll(response, asked), this.socketPath);
    const line = await firstLine(response, asked);
    const lost = new AbortController();
    const onEnd = () =>
      lost.abort(new ArchipelagoError('unavailable', `the node ended ${what}`, { hint: 'see its log, and try again' }));
    response.on('error', onEnd).on('close', onEnd).resume();
    const close = () => {
      response.removeListener('close', onEnd);
      request.destroy();
    };
    return { volume: JSON.parse(line) as Volume, lost: lost.signal, close };
  }

  #request(method: Method, path: string, body: unknown): ClientRequest {
    const text = body === undefined ? null : JSON.stringify(body);
    const headers =
      text === null ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) };
    const request = httpRequest({ socketPath: this.socketPath, method, path, headers, agent: false });
    request.end(text ?? undefined);
    return request;
  }

  #cutAfter(request: ClientRequest, timeoutMs: number, what: string) {
    return this.#clock.setTimer(timeoutMs, () => {
      request.destroy(
        new ArchipelagoError('timeout', `no answer from ${this.socketPath} to ${what} within ${timeoutMs} ms`),
      );
    });
  }
}

/** Returns the error for a node that is too old for a request. */
export function olderNode(hint: string = OPERATIONS.finishUpgrade.olderNodeHint): ArchipelagoError {
  return new ArchipelagoError('conflict', 'the node has an older version, which lacks this operation', { hint });
}

function encodeRequest({ route }: Operation, input: { query?: object; body?: unknown }) {
  const [method, template] = route.split(' ') as [Method, string];
  const path = template.replace(/:(\w+)/g, (_, name) => encodeURIComponent(Reflect.get(input, name)));
  // False is the default of every flag. It is omitted, because an older node rejects parameters that it lacks.
  const query = Object.entries(input.query ?? {})
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  return { method, path: query.length === 0 ? path : `${path}?${query.join('&')}`, body: input.body };
}

/** `name` may hold anything but `/`; in a path it is percent-encoded. */
export function volumePath(name: string, operation?: string): string {
  return `/v1/volumes/${encodeURIComponent(name)}${operation === undefined ? '' : `/${operation}`}`;
}

/** The query that makes a request do nothing where it is done already. A node of an older version refuses it. */
export function condition(name: 'ifMissing' | 'ifExists' | 'ifOpen' | 'now', isAsked: true | undefined): string {
  return isAsked ? `?${name}=true` : '';
}

function responseTo(request: ClientRequest, asked: Asked): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request.once('response', resolve);
    request.on('error', (error) => reject(connectionError(error, asked)));
  });
}

function readAll(response: IncomingMessage, asked: Asked): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    response.setEncoding('utf8');
    response.on('data', (chunk: string) => {
      text += chunk;
    });
    response.once('end', () => resolve(text));
    response.once('error', (error) => reject(connectionError(error, asked)));
  });
}

/** Keeps the response open and leaves what follows the line to whoever reads on. */
function firstLine(response: IncomingMessage, asked: Asked): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    response.setEncoding('utf8');
    const onData = (chunk: string) => {
      text += chunk;
      const end = text.indexOf('\n');
      if (end === -1) return;
      response.removeListener('data', onData);
      resolve(text.slice(0, end));
    };
    response.on('data', onData);
    response.once('error', (error) => reject(connectionError(error, asked)));
    response.once('end', () =>
      reject(new ArchipelagoError('unavailable', `the node at ${asked.socketPath} closed the connection`)),
    );
  });
}

function decode(response: IncomingMessage, text: string, socketPath: string): unknown {
  const failed = (response.statusCode ?? 500) >= 400;
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new ArchipelagoError('internal', `${socketPath} answered with no JSON (HTTP ${response.statusCode})`, {
      cause: error,
    });
  }
  if (!failed) return value;
  const body = (value as { error?: ErrorBody }).error;
  if (typeof body?.code === 'string' && typeof body.message === 'string') throw ArchipelagoError.fromBody(body);
  throw new ArchipelagoError('internal', `${socketPath} answered HTTP ${response.statusCode} in an unknown form`);
}

function connectionError(error: Error, asked: Asked): ArchipelagoError {
  if (error instanceof ArchipelagoError) return error;
  const { socketPath, method } = asked;
  const { code, syscall } = error as NodeJS.ErrnoException;
  if (code === 'EACCES' || code === 'EPERM') {
    return new ArchipelagoError('forbidden', `no permission for ${socketPath}`, {
      cause: error,
      hint: 'use sudo, or the user or the group that runs the node',
    });
  }
  if (syscall === 'connect') {
    return new ArchipelagoError('unavailable', `no node answers at ${socketPath}`, { cause: error, hint: startHint() });
  }
  const message = `the node at ${socketPath} ended the connection`;
  if (method === 'GET')
    return new ArchipelagoError('unavailable', message, { cause: error, hint: 'it may have been stopped; try again' });
  const hint = 'it may have been stopped; look whether it was done';
  return new ArchipelagoError('timeout', `${message} before it answered`, { cause: error, hint });
}
