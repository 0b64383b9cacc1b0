/**
 * Calls and notices between two processes of a node. The messages of one direction, responses included, arrive in
 * order: a caller that has its response has also received every earlier notice. Over a `LinePort` or a `MemoryPort`,
 * the parameters and the result of a call may be a `Uint8Array`, which is passed unchanged.
 */
import { ArchipelagoError, type Clock, type ErrorBody } from '../base/index.ts';
import { type Caller, dispatch, type Handlers, handlerOf, type MethodTable, type ParametersOf } from './methods.ts';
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
  | { kind: 'answer'; id: number; value?: unknown; bytes?: Uint8Array; error?: ErrorBody };

/** One end of a channel. It serves the methods of `Local` and calls those of `Remote`. */
export class Channel<Local, Remote extends MethodTable> {
  private readonly port: MessagePort;
  private readonly peer: string;
  private readonly pending: PendingCalls;
  private open = true;

  constructor(port: MessagePort, handlers: Handlers<Local>, { name, methods }: ChannelPeer<Remote>, clock: Clock) {
    this.port = port;
    this.peer = name;
    this.pending = new PendingCalls(methods, clock);
    port.on('message', (message) => this.receive(message as Message, handlers));
    port.on('disconnect', () => {
      this.open = false;
      this.pending.abandonAll(`${name} exited before it responded`);
    });
  }

  readonly request: Caller<Remote> = (method, parameters, timeoutMs, signal) =>
    this.pending.start(this.peer, method, timeoutMs, signal, (id) => {
      const message: Message =
        parameters instanceof Uint8Array
          ? { kind: 'request', id, method, bytes: parameters }
          : { kind: 'request', id, method, parameters };
      if (this.post(message)) return;
      throw new ArchipelagoError('unavailable', `${this.peer} has exited`, { hint: 'it restarts within seconds' });
    });

  /** Sends a notice, which has no response and no limit. It is dropped if the peer has exited. */
  notify<Name extends keyof Remote & string>(method: Name, parameters: ParametersOf<Remote, Name>): void {
    this.post({ kind: 'notice', method, parameters });
  }

  private post(message: Message): boolean {
    if (!this.open || !this.port.send) return false;
    // An error means that the peer has just exited, and `disconnect` follows.
    this.port.send(message, () => undefined);
    return true;
  }

  private receive(message: Message, handlers: object): void {
    if (message.kind === 'notice') {
      handlerOf(handlers, message.method)(message.parameters);
    } else if (message.kind === 'answer') {
      const call = this.pending.take(message.id);
      if (message.error) call?.reject(ArchipelagoError.fromBody(message.error));
      else call?.resolve(message.bytes ?? message.value);
    } else {
      const { id, method, parameters, bytes } = message;
      const fail = (error: ArchipelagoError) => this.post({ kind: 'answer', id, error: error.toBody() });
      const respond = (value: unknown) =>
        this.post(value instanceof Uint8Array ? { kind: 'answer', id, bytes: value } : { kind: 'answer', id, value });
      dispatch(handlers, method, bytes ?? parameters, respond, fail);
    }
  }
}
