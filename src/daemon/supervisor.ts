/** Runs one child process, and restarts it with exponential backoff once its predecessor is proved dead. */
import module from 'node:module';
import { ArchipelagoError, type Clock, type Log, pause } from '../base/index.ts';
import {
  type Caller,
  Channel,
  type ChannelPeer,
  type Handlers,
  type MessagePort,
  type MethodTable,
} from '../rpc/index.ts';
import { FailureHistory } from './failure-history.ts';
import { BYTES_ENVIRONMENT } from './flags.ts';
import { identityOf, isRunning, type ProcessIdentity, signalProcess } from './processes.ts';
import { exitIfUpgraded } from './upgrade-guard.ts';

export const POLL_MS = 10;
const MIN_RESTART_MS = 50;
const MAX_RESTART_MS = 5000;
/** A child that has run this long did not fail at startup, so its exit resets the backoff. */
const HEALTHY_MS = 10_000;
/** With the backoff, this many attempts to spawn a child take longer than a restart of the front. */
const LOOPING_SPAWNS = 8;

export abstract class Supervisor<Local, Remote extends MethodTable, Port extends MessagePort = MessagePort> {
  /** Null until `initialize` has resolved for the current child. */
  channel: Channel<Local, Remote> | null = null;
  /** `pid` is null if the child runs within this process. `identity` is also null if it exited before being read. */
  protected child: {
    readonly pid: number | null;
    readonly port: Port;
    readonly identity: ProcessIdentity | null;
  } | null = null;
  protected readonly clock: Clock;
  protected readonly log: Log;
  protected abstract readonly peer: ChannelPeer<Remote>;
  protected abstract readonly handlers: Handlers<Local>;
  protected stopping = false;
  /** Why the last start failed. */
  protected startError: string | null = null;
  private restartMs = MIN_RESTART_MS;
  private readonly exits: FailureHistory;
  private failedSpawns = 0;

  constructor({ clock, log }: { clock: Clock; log: Log }) {
    this.clock = clock;
    this.log = log;
    this.exits = new FailureHistory(clock);
  }

  protected abstract spawn(env: NodeJS.ProcessEnv): Promise<{ pid: number | null; port: Port }>;
  /** Prepares a new child for use. A rejection kills it. */
  protected abstract initialize(channel: Channel<Local, Remote>): Promise<void>;

  get pid(): number | null {
    return this.child?.pid ?? null;
  }

  get isStarted(): boolean {
    return this.channel !== null;
  }

  /** The cause while children keep exiting or cannot be spawned, and otherwise null. */
  get crashLoop(): string | null {
    if (!this.exits.isRecurring && this.failedSpawns < LOOPING_SPAWNS) return null;
    return this.startError ?? 'it has exited repeatedly';
  }

  readonly request: Caller<Remote> = (...call) => {
    if (this.channel !== null) return this.channel.request(...call);
    const hint = 'try again in a second';
    return Promise.reject(new ArchipelagoError('unavailable', `${this.peer.name} is starting`, { hint }));
  };

  /** Kills the current child. It is replaced unless the supervisor is stopping. */
  kill(): void {
    const identity = this.child?.identity ?? null;
    if (identity !== null && isRunning(identity)) signalProcess(identity.pid, 'SIGKILL');
  }

  /** Resolves when the child is in use. After a rejection, further attempts follow in the background. */
  protected async launch(): Promise<void> {
    const startedMs = this.clock.nowMs();
    const cache = module.getCompileCacheDir?.();
    let spawned: typeof this.child = null;
    try {
      const env = { ...BYTES_ENVIRONMENT, ...process.env, ...(cache ? { NODE_COMPILE_CACHE: cache } : {}) };
      const { pid, port } = await this.spawn(env);
      const child = { pid, port, identity: pid === null ? null : identityOf(pid) };
      spawned = child;
      this.failedSpawns = 0;
      this.child = child;
      port.on('disconnect', () => void this.exited(child, startedMs));
      const channel = new Channel<Local, Remote>(port, this.handlers, this.peer, this.clock);
      await this.initialize(channel);
      if (this.child === child) this.channel = channel;
    } catch (error) {
      const details = error instanceof ArchipelagoError && { code: error.code, hint: error.hint };
      this.log.error({ error: String(error), ...details }, `${this.peer.name} could not be started`);
      this.startError = error instanceof Error ? error.message : String(error);
      if (spawned === null) this.failedSpawns++;
      // Once a child has been spawned, only its exit schedules the next one.
      if (spawned === null) this.launchLater();
      else if (this.child === spawned) this.kill();
      throw error;
    }
  }

  private async exited(child: NonNullable<typeof this.child>, startedMs: number): Promise<void> {
    if (this.child !== child) return;
    if (this.isStarted) this.startError = null;
    this.child = null;
    this.channel = null;
    if (this.stopping) return;
    this.exits.add();
    this.log.error({ pid: child.pid }, `${this.peer.name} has exited: restarting it`);
    await this.retire(child.identity);
    if (this.clock.nowMs() - startedMs > HEALTHY_MS) this.resetBackoff();
    this.launchLater();
  }

  /** Resolves when a child whose channel has closed may be replaced. */
  protected retire(identity: ProcessIdentity | null): Promise<void> {
    return this.whenGone(identity);
  }

  protected beforeRestart(): void {
    exitIfUpgraded(this.log);
  }

  private launchLater(): void {
    this.clock.setTimer(this.restartMs, () => {
      if (this.stopping) return;
      this.beforeRestart();
      this.launch().catch(() => undefined); // logged, and the next attempt follows
    });
    this.restartMs = Math.min(this.restartMs * 2, MAX_RESTART_MS);
  }

  protected resetBackoff(): void {
    this.restartMs = MIN_RESTART_MS;
  }

  /** Resolves when all threads of the process have exited. Until then it may have I/O in flight in the kernel. */
  protected async whenGone(identity: ProcessIdentity | null): Promise<void> {
    while (identity !== null && isRunning(identity)) await pause(this.clock, POLL_MS);
  }
}
