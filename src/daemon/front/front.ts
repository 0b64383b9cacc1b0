/**
 * The front, a node's NBD connection holder. It owns the NBD listening sockets, is the parent of each data process, and
 * holds client connections from one data process to the next. Node passes a socket only between a parent and the child
 * that it has forked (ADR 11).
 *
 * Only the process that serves a client has its socket open, so the connection ends if that process dies. The front
 * holds the socket from the moment a data process passes it back until the next one confirms that it has taken it,
 * which is after the previous one has exited.
 */
import { type ChildProcess, fork, type SendHandle } from 'node:child_process';
import { createServer, type Server, type Socket } from 'node:net';
import { dirname } from 'node:path';
import { ArchipelagoError, type Clock, type Log, type Timer } from '../../base/index.ts';
import type { SocketHandle } from '../../gateway/nbd/adopt.ts';
import { LinePort } from '../../rpc/index.ts';
import { FIRST_NBD_DESCRIPTOR, STORE_DESCRIPTOR_VARIABLE } from '../flags.ts';
import { wasRemoved } from '../layout.ts';
import { listenForOwner } from '../own-socket.ts';
import { identityOf, writePidFile } from '../processes.ts';
import { VERSION } from '../version.ts';
import type { FromData, FrontRequest, FrontResponse, KeptClient, Launch, ToData } from './messages.ts';
import { NbdSockets } from './nbd-sockets.ts';
import { StoreDescriptor } from './store-descriptor.ts';

interface Kept {
  readonly client: KeptClient;
  readonly handle: SocketHandle;
}

export interface FrontOptions {
  readonly socketPath: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Called on a request to exit. Null if the front runs inside the control process. */
  readonly end: (() => void) | null;
}

export class Front {
  private readonly options: FrontOptions;
  private readonly server: Server;
  private readonly nbd = new NbdSockets();
  private readonly store = new StoreDescriptor();
  /** The data process. `gone` resolves when it has exited and all its messages have been read. */
  private child: ChildProcess | null = null;
  private gone: Promise<unknown> = Promise.resolve();
  private readonly kept = new Map<number, Kept>();
  /** Clients that were sent to the data process, which has not confirmed them yet. */
  private readonly leaving = new Map<number, Kept>();
  private lastNumber = 0;
  private keepMs = 0;
  private timer: Timer | null = null;

  private constructor(options: FrontOptions) {
    this.options = options;
    this.server = createServer((socket) => this.accept(socket));
  }

  static async start(options: FrontOptions): Promise<Front> {
    const front = new Front(options);
    await listenForOwner(front.server, options.socketPath);
    return front;
  }

  /** Disconnects waiting clients. A running data process exits with this process. */
  close(): void {
    this.server.close();
    this.nbd.close();
    this.store.close();
    this.dropKept();
  }

  // ---- the control process ----

  private accept(socket: Socket): void {
    const port = new LinePort(socket);
    port.once('message', (message) => {
      this.handle(message as FrontRequest, socket).then(
        (response) => this.finish(port, response),
        (error: unknown) => this.finish(port, { error: ArchipelagoError.from(error, 'front').toBody() }),
      );
    });
  }

  /**
   * Responds and closes this copy of the connection before more data arrives. A launched data process keeps its copy.
   */
  private finish(port: LinePort, response: FrontResponse): void {
    port.send(response);
    port.close();
  }

  private async handle(request: FrontRequest, socket: Socket): Promise<FrontResponse> {
    if ('listen' in request) {
      await this.nbd.bind(request.listen);
    } else if ('launch' in request) {
      return { pid: await this.launch(request.launch, socket) };
    } else if ('version' in request) {
      return { pid: process.pid, version: VERSION };
    } else if ('end' in request) {
      if (this.child !== null || this.options.end === null)
        throw new ArchipelagoError('in-use', 'the node of this front is running', { hint: 'stop it first' });
      this.options.clock.setTimer(0, this.options.end);
    } else {
      throw new ArchipelagoError('unsupported-version', 'the front of this node does not support the request', {
        hint: 'restart it',
      });
    }
    return { pid: process.pid };
  }

  private async launch(launch: Launch, socket: Socket): Promise<number> {
    await this.store.open(launch.storeDirectory);
    await this.nbd.bind(launch.nbd);
    // The control process has already proved the previous one dead, or killed it.
    while (this.child !== null) await this.gone;
    if (socket.destroyed) throw new ArchipelagoError('unavailable', 'the control process has exited');
    const { entry, execPath, execArgv, env, pidFile, keepMs } = launch;
    const { descriptors } = this.nbd;
    const storeNumber = this.store.fd === null ? undefined : String(FIRST_NBD_DESCRIPTOR + descriptors.length);
    const child = fork(new URL(entry), [], {
      execPath,
      execArgv: [...execArgv],
      // The data process writes to the output of this process, not to that of the control process.
      env: { ...env, JOURNAL_STREAM: process.env['JOURNAL_STREAM'], [STORE_DESCRIPTOR_VARIABLE]: storeNumber },
      stdio: ['ignore', 'inherit', 'inherit', 'ipc', socket, ...descriptors, this.store.fd ?? 'ignore'],
    });
    const { pid } = child;
    if (pid === undefined) throw new ArchipelagoError('io-error', 'the data process could not be started');
    const identity = identityOf(pid);
    if (identity !== null) writePidFile(pidFile, identity);
    this.child = child;
    this.keepMs = keepMs;
    child.on('message', (message, handle) =>
      this.receive(child, message as FromData, handle as unknown as SocketHandle),
    );
    this.gone = this.whenGone(child);
    return pid;
  }

  private async whenGone(child: ChildProcess): Promise<void> {
    // `close` follows the child's last message. `disconnect` is not emitted while a passed socket is unacknowledged.
    const how = await new Promise((resolve) =>
      child.once('close', (code, signal) => resolve(signal ?? `status ${code}`)),
    );
    this.options.log.info(
      { pid: child.pid, how, clients: this.kept.size + this.leaving.size },
      'the data process has exited',
    );
    this.child = null;
    for (const [number, client] of this.leaving) this.kept.set(number, client);
    this.leaving.clear();
    this.expectNext();
    if (wasRemoved(dirname(this.options.socketPath))) this.options.end?.();
  }

  // ---- data processes ----

  private receive(child: ChildProcess, message: FromData, handle: SocketHandle): void {
    if ('keep' in message) {
      this.kept.set(++this.lastNumber, { client: message.client, handle });
      this.send(child, { kept: message.keep });
    } else if ('taken' in message) {
      this.leaving.get(message.taken)?.handle.close();
      this.leaving.delete(message.taken);
    } else if ('storeClosed' in message) {
      this.store.close();
    } else {
      for (const [number, kept] of this.kept) {
        this.leaving.set(number, kept);
        this.send(child, { give: number, client: kept.client }, kept.handle);
      }
      this.kept.clear();
      this.stopTimer();
      this.send(child, { fetched: true });
    }
  }

  private send(child: ChildProcess, message: ToData, handle?: SocketHandle): void {
    // An error means that the child has exited, which `whenGone` handles.
    child.send(message, handle as unknown as SendHandle, {}, () => undefined);
  }

  /** Clients wait for the next data process as long as their I/O would wait for an owner. */
  private expectNext(): void {
    this.stopTimer();
    this.timer = this.options.clock.setTimer(this.keepMs, () => {
      this.options.log.warn(
        { clients: this.kept.size },
        'no data process has taken over the NBD clients: disconnecting them',
      );
      this.dropKept();
      if (this.child !== null) return;
      this.nbd.close();
      this.store.close();
    });
  }

  private dropKept(): void {
    this.stopTimer();
    for (const { handle } of this.kept.values()) handle.close();
    this.kept.clear();
  }

  private stopTimer(): void {
    this.timer?.cancel();
    this.timer = null;
  }
}
