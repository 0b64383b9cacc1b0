/**
 * Calls and notices between two processes of a node. The messages of one direction, responses included, arrive in
 * order: a caller that has its response has also received every earlier notice. Over a `LinePort` or a `MemoryPort`,
 * the parameters and the result of a call may be a `Uint8Array`, which is passed unchanged.
 */
import { ArchipelagoError, type Clock, type ErrorResponse } from '../base/index.ts';
import { type Caller, dispatch, type Handlers, handlerOf, type MethodTable, type ParametersOf } from './methods.ts';
import { IpcOutbox, type Part, withParts } from './outbox.ts';
import { PendingCalls } from './pending-calls.ts';

/** The interface that `process`, a forked child and `LinePort` share. */
export interface MessagePort {
  send?(message: object, callback?: (error: Error | null) => void): boolean;
  on(event: 'message', listener: (message: unknown) => void): unknown;
  on(event: 'disconnect', listener: () => void): unknown;
}

/** The process at the other end. */
export interface ChannelPeer<Table> {
  /** For errors, such as `the data process`. */
  readonly name: string;
  readonly methods: Table;
}

type Message =
  | { kind: 'request'; id: number; method: string; parameters?: unknown; bytes?: Uint8Array }
  | { kind: 'notice'; method: string; parameters: unknown }
  | { kind: 'answer'; id: number; value?: unknown; bytes?: Uint8Array; error?: ErrorResponse }
  | Part
  | { kind: 'partReceived' };

/** One end of a channel. It serves the methods of `Local` and calls those of `Remote`. */
export class Channel<Local, Remote extends MethodTable> {
  private readonly port: MessagePort;
  private readonly peer: string;
  private readonly pending: PendingCalls;
  private readonly methods: MethodTable;
  private readonly outbox = new IpcOutbox((message) => this.send(message));
  /** The parts of the next request or notice. */
  private readonly parts: Part[] = [];
  private open = true;

  constructor(port: MessagePort, handlers: Handlers<Local>, { name, methods }: ChannelPeer<Remote>, clock: Clock) {
    this.port = port;
    this.peer = name;
    this.methods = methods;
    this.pending = new PendingCalls(methods, clock);
    port.on('message', (message) => this.receive(message as Message, handlers));
    port.on('disconnect', () => {
      this.open = false;
      this.outbox.clear();
      this.pending.abandonAll(`${name} exited before it responded`);
    });
  }

  readonly request: Caller<Remote> = (method, parameters, timeoutMs, signal) =>
    this.pending.start(this.peer, method, timeoutMs, signal, (id) => {
      const message: Message =
        parameters instanceof Uint8Array
          ? { kind: 'request', id, method, bytes: parameters }
          : { kind: 'request', id, method, parameters };
      if (this.post(message, this.methods[method]?.longList)) return;
      throw new ArchipelagoError('unavailable', `${this.peer} has exited`, { hint: 'it restarts within seconds' });
    });

  /** Sends a notice, which has no response and no limit. It is dropped if the peer has exited. */
  notify<Name extends keyof Remote & string>(method: Name, parameters: ParametersOf<Remote, Name>): void {
    this.post({ kind: 'notice', method, parameters }, this.methods[method]?.longList);
  }

  private post(message: Message, longList: string | null = null): boolean {
    if (!this.open || !this.port.send) return false;
    this.outbox.post(message, longList);
    return true;
  }

  private send(message: object): void {
    // An error means that the peer has just exited, and `disconnect` follows.
    this.port.send?.(message, () => undefined);
  }

  private complete(parameters: unknown): unknown {
    return this.parts.length === 0 ? parameters : withParts(parameters, this.parts.splice(0));
  }

  private receive(message: Message, handlers: object): void {
    if (message.kind === 'part') {
      this.parts.push(message);
      // It bypasses the outbox, or two long lists in opposite directions would wait for each other.
      this.send({ kind: 'partReceived' } satisfies Message);
    } else if (message.kind === 'partReceived') {
      this.outbox.proceed();
    } else if (message.kind === 'notice') {
      handlerOf(handlers, message.method)(this.complete(message.parameters));
    } else if (message.kind === 'answer') {
      const call = this.pending.take(message.id);
      if (message.error) call?.reject(ArchipelagoError.fromBody(message.error));
      else call?.resolve(message.bytes ?? message.value);
    } else {
      const { id, method, parameters, bytes } = message;
      const fail = (error: ArchipelagoError) => this.post({ kind: 'answer', id, error: error.toResponse() });
      const respond = (value: unknown) =>
        this.post(value instanceof Uint8Array ? { kind: 'answer', id, bytes: value } : { kind: 'answer', id, value });
      dispatch(handlers, method, bytes ?? this.complete(parameters), respond, fail);
    }
  }
}
