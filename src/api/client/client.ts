/** The typed client of the admin API. Every CLI run loads it, so it imports nothing heavy. */

import type { ClientRequest, IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { ArchipelagoError, assert, type Clock, type ErrorBody } from '../../base/index.ts';
import { type Contract, OPERATIONS, type OperationId, type Output, type StreamId } from '../admin.ts';
import { onAbort } from '../jobs/job.ts';
import { JOB_HEADER } from '../jobs/jobs.ts';
import type { ClientInput, Operation } from '../operation.ts';
import { type Endpoint, socketEndpoint } from './endpoint.ts';
import { type NodeWatch, watchNode } from './node-watch.ts';

export type HttpMethod = 'GET' | 'POST' | 'DELETE';

interface HttpRequest {
  readonly method: HttpMethod;
  readonly path: string;
  readonly body?: unknown;
  /** The body of a successful response is plain text, not JSON. */
  readonly isText?: true;
  /** The request is a change, and no job. */
  readonly isShort?: boolean;
}

export interface RequestOptions {
  /** By default a request waits indefinitely, because checks and migrations may take long. */
  readonly timeoutMs?: number;
  /** Closes the connection of a request in flight. */
  readonly signal?: AbortSignal | undefined;
}

/** The input may be omitted if the operation requires none. */
type Arguments<Id extends OperationId, Input = ClientInput<Contract[Id]>> = object extends Input
  ? [input?: Input, options?: RequestOptions]
  : [input: Input, options?: RequestOptions];

/** Calls an operation of the admin API. */
export type AdminRequest = <Id extends Exclude<OperationId, StreamId>>(
  id: Id,
  ...rest: Arguments<Id>
) => Promise<Output<Id>>;

/** The open response of a stream operation. */
export interface AdminStream<Value> {
  value: Value;
  jobId: string;
  /** Aborts when the node closes the connection or the job is cancelled; never after `close`. */
  lost: AbortSignal;
  /** Closes the connection. The node then removes the snapshot of an export, or the volume of an unfinished import. */
  close(): void;
}

export class AdminClient {
  /** The socket path or the URL of the node. */
  readonly address: string;
  readonly isRemote: boolean;
  readonly #endpoint: Endpoint;
  readonly #clock: Clock;
  readonly #defaults: RequestOptions;
  readonly #watch: NodeWatch | null;

  /**
   * A string is a socket path. `defaults` applies to each request that has no options of its own. With `watch`, a
   * request without a timeout fails when the node stops responding to probes.
   */
  constructor(
    endpoint: string | Endpoint,
    clock: Clock,
    defaults: RequestOptions = {},
    watch: NodeWatch | null = null,
  ) {
    this.#endpoint = typeof endpoint === 'string' ? socketEndpoint(endpoint) : endpoint;
    this.address = this.#endpoint.address;
    this.isRemote = this.#endpoint.isRemote;
    this.#clock = clock;
    this.#defaults = defaults;
    this.#watch = watch;
  }

  /** Must be used only on a client of a node on this host. */
  get socketPath(): string {
    assert(!this.isRemote, 'only a local node has a socket path');
    return this.address;
  }

  /** Starts a raw request, with the token if the node is remote. The caller ends it. */
  start(method: string, path: string, headers: OutgoingHttpHeaders): ClientRequest {
    return this.#endpoint.start(method, path, headers);
  }

  /** Converts a socket error of a raw request. The code is `timeout` if the node may have received a change. */
  explain(error: Error, method: string): ArchipelagoError {
    return connectionError(error, this.#endpoint, method);
  }

  /** Responses are not validated: a node of the previous version omits the fields that were added since. */
  readonly request: AdminRequest = async (id, ...[input, options = this.#defaults]) =>
    (await this.send(encodeRequest(OPERATIONS[id], input ?? {}), options)) as never;

  /** Rejects with `unavailable` while the node has no lease. */
  async checkReady(options = this.#defaults): Promise<void> {
    await this.send({ method: 'GET', path: '/readyz' }, options);
  }

  /** Returns true if a node responds within the timeout. */
  isAlive(timeoutMs: number): Promise<boolean> {
    return this.send({ method: 'GET', path: '/healthz' }, { timeoutMs }).then(
      () => true,
      () => false,
    );
  }

  /** Returns the node's metrics in the Prometheus text format. */
  async metrics(options = this.#defaults): Promise<string> {
    return (await this.send({ method: 'GET', path: '/metrics', isText: true }, options)) as string;
  }

  /** Calls a stream operation. */
  async open<Id extends StreamId>(id: Id, input: ClientInput<Contract[Id]>): Promise<AdminStream<Output<Id>>> {
    const request = this.#start(encodeRequest(OPERATIONS[id], input as object));
    const lost = new AbortController();
    this.#watchDuring(request, false, (error) => lost.abort(error));
    const response = await this.#guard(request, responseTo(request));
    if (response.statusCode !== 201) decode(response, await this.#guard(request, readAll(response)), this.address);
    let text = '';
    response.setEncoding('utf8').on('data', (chunk: string) => {
      text += chunk;
    });
    // A second line has the error of a cancelled job.
    const onEnd = () => lost.abort(streamError(text.split('\n').slice(1, -1)[0]));
    response.on('error', onEnd).on('close', onEnd);
    const line = await this.#guard(request, firstLine(response, this.address));
    const close = () => {
      response.removeListener('close', onEnd);
      request.destroy();
    };
    const jobId = String(response.headers[JOB_HEADER]);
    return { value: JSON.parse(line), jobId, lost: lost.signal, close };
  }

  /** Yields the text of the event stream until the node ends it. `follow-events.ts` parses it, and resumes. */
  async *readEvents(after: string, signal: AbortSignal): AsyncGenerator<string> {
    const request = this.#start(encodeRequest(OPERATIONS.followEvents, { query: { after } }));
    onAbort(signal, () => request.destroy());
    const response = await this.#guard(request, responseTo(request));
    if (response.statusCode !== 200) decode(response, await this.#guard(request, readAll(response)), this.address);
    try {
      yield* response.setEncoding('utf8');
    } catch (error) {
      throw connectionError(error as Error, this.#endpoint, request.method);
    }
  }

  /** Returns the parsed body of the response, or rejects with the node's error. */
  protected async send(http: HttpRequest, { timeoutMs, signal }: RequestOptions): Promise<unknown> {
    signal?.throwIfAborted();
    const request = this.#start(http);
    if (timeoutMs === undefined) this.#watchDuring(request, http.isShort === true);
    const message = `no response from ${this.address} to ${http.method} ${http.path} within ${timeoutMs} ms`;
    const expire = () => request.destroy(new ArchipelagoError('timeout', message));
    const timer = timeoutMs === undefined ? null : this.#clock.setTimer(timeoutMs, expire);
    const abort = () => request.destroy();
    signal?.addEventListener('abort', abort);
    try {
      const response = await this.#guard(request, responseTo(request));
      const text = await this.#guard(request, readAll(response));
      return http.isText && response.statusCode === 200 ? text : decode(response, text, this.address);
    } finally {
      timer?.cancel();
      signal?.removeEventListener('abort', abort);
    }
  }

  #watchDuring(request: ClientRequest, isShort: boolean, onFailure?: (error: ArchipelagoError) => void): void {
    if (this.#watch === null) return;
    const ended = new AbortController();
    request.once('close', () => ended.abort());
    const prober = new AdminClient(this.#endpoint, this.#clock);
    void watchNode({
      ...this.#watch,
      address: this.address,
      isChange: request.method !== 'GET',
      shortRequest: isShort ? `${request.method} ${request.path}` : undefined,
      clock: this.#clock,
      probe: (signal) => prober.send({ method: 'GET', path: '/healthz' }, { signal }),
      ended: ended.signal,
    }).then((error) => {
      if (error === null) return;
      onFailure?.(error);
      request.destroy(error);
    });
  }

  #start({ method, path, body }: HttpRequest): ClientRequest {
    const text = body === undefined ? undefined : JSON.stringify(body);
    const headers =
      text === undefined ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) };
    return this.start(method, path, headers).end(text);
  }

  /** Converts the socket errors of a step of `request` to `ArchipelagoError`. */
  #guard<Result>(request: ClientRequest, step: Promise<Result>): Promise<Result> {
    return step.catch((error: Error) => Promise.reject(this.explain(error, request.method)));
  }
}

function encodeRequest({ route, kind }: Operation, input: { query?: object; body?: unknown }): HttpRequest {
  const [method, template] = route.split(' ') as [HttpMethod, string];
  const path = template.replace(/:(\w+)/g, (_, name) => encodeURIComponent(Reflect.get(input, name)));
  // False is the default of every flag. It is omitted, because the previous version rejects the flags that it lacks.
  const query = Object.entries(input.query ?? {})
    .flatMap(([name, values]) => [values].flat().map((value) => [name, value]))
    .filter(([, value]) => value !== undefined && value !== false)
    .map(([name, value]) => `${name}=${encodeURIComponent(value)}`);
  const isShort = method !== 'GET' && kind !== 'job';
  return { method, path: query.length === 0 ? path : `${path}?${query.join('&')}`, body: input.body, isShort };
}

function responseTo(request: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => request.once('response', resolve).on('error', reject));
}

function readAll(response: IncomingMessage): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    response.setEncoding('utf8').on('data', (chunk: string) => {
      text += chunk;
    });
    response.once('end', () => resolve(text)).once('error', reject);
  });
}

/** Reads up to the first line break, and leaves the response open. */
function firstLine(response: IncomingMessage, address: string): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    const onData = (chunk: string) => {
      text += chunk;
      const end = text.indexOf('\n');
      if (end === -1) return;
      response.removeListener('data', onData);
      resolve(text.slice(0, end));
    };
    const onEnd = () => reject(new ArchipelagoError('unavailable', `the node at ${address} closed the connection`));
    response.setEncoding('utf8').on('data', onData).once('error', reject).once('end', onEnd);
  });
}

function streamError(line: string | undefined): ArchipelagoError {
  if (line !== undefined) return ArchipelagoError.fromBody(JSON.parse(line).error);
  const hint = "see the node's log, and try again";
  return new ArchipelagoError('unavailable', 'the node aborted the transfer', { hint });
}

function decode(response: IncomingMessage, text: string, address: string): unknown {
  const failed = (response.statusCode ?? 500) >= 400;
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (error) {
    throw new ArchipelagoError(
      'internal',
      `${address} sent a response that is not JSON (HTTP ${response.statusCode})`,
      {
        cause: error,
      },
    );
  }
  if (!failed) return value;
  const body = (value as { error?: ErrorBody }).error;
  if (response.headers['www-authenticate'] !== undefined)
    throw new ArchipelagoError(
      'forbidden',
      `${address} has rejected the token: ${body?.message ?? `HTTP ${response.statusCode}`}`,
      {
        hint: 'check ARCHIPELAGO_TOKEN or ARCHIPELAGO_TOKEN_FILE; an admin can run `archipelago token create`',
      },
    );
  if (typeof body?.code === 'string' && typeof body.message === 'string') throw ArchipelagoError.fromBody(body);
  throw new ArchipelagoError('internal', `${address} sent HTTP ${response.statusCode} with an unknown error format`);
}

function connectionError(error: Error, endpoint: Endpoint, method: string): ArchipelagoError {
  if (error instanceof ArchipelagoError) return error;
  const explained = endpoint.explain(error);
  if (explained !== null) return explained;
  const message = `the node at ${endpoint.address} ended the connection`;
  const cause = endpoint.address.startsWith('http:') ? 'it may expect https://, or have' : 'it may have';
  if (method === 'GET')
    return new ArchipelagoError('unavailable', message, { cause: error, hint: `${cause} been stopped; try again` });
  const hint = `${cause} been stopped; check whether the change took effect`;
  return new ArchipelagoError('timeout', `${message} before it responded`, { cause: error, hint });
}
