/**
 * Supervises the data process. A new one starts only when the previous one is proved dead, with all its I/O in the
 * kernel. Its volumes can therefore be taken over without a fence.
 */
import { type Clock, type Log, type PinnedDirectory, retryUntil } from '../base/index.ts';
import type { NodeConfig } from '../daemon/config.ts';
import { DATA_ENVIRONMENT, DATA_NODE_FLAGS } from '../daemon/flags.ts';
import type { FrontLink } from '../daemon/front/link.ts';
import { isRunning, isStopped, readPidFile, signalProcess } from '../daemon/processes.ts';
import { SlowStart } from '../daemon/slow-start.ts';
import { POLL_MS, Supervisor } from '../daemon/supervisor.ts';
import type { Channel, Handlers, LinePort } from '../rpc/index.ts';
import { type ControlMethods, DATA_PROCESS, type DataMethods } from './protocol.ts';

/** How long a data process may take to exit once it has lost its control process. */
const EXIT_TIMEOUT_MS = 4000;

export type DataChannel = Channel<ControlMethods, DataMethods>;

export interface DataChildOptions {
  /** Records the identity of the data process for the next control process. */
  readonly pidFile: string;
  readonly config: Pick<NodeConfig, 'nbd' | 'ioTimeoutMs' | 'store'>;
  readonly home: PinnedDirectory;
  /** The front, which spawns the data process. */
  readonly front: () => FrontLink;
  readonly clock: Clock;
  readonly log: Log;
  readonly handlers: Handlers<ControlMethods>;
  /** Prepares each new data process for use. A rejection kills it. */
  readonly started: (channel: DataChannel) => Promise<void>;
}

export class DataChild extends Supervisor<ControlMethods, DataMethods, LinePort> {
  protected readonly peer = DATA_PROCESS;
  protected readonly handlers: Handlers<ControlMethods>;
  private readonly options: DataChildOptions;

  constructor(options: DataChildOptions) {
    super(options);
    this.options = options;
    this.handlers = options.handlers;
  }

  /** True if the process is absent or stopped by a signal, as opposed to busy. */
  get isStopped(): boolean {
    return this.pid === null || isStopped(this.pid);
  }

  /** Returns a function that reports whether the current process has been active since the previous call. */
  sampleActivity(): (intervalMs: number) => boolean {
    const activity = this.pid === null ? null : new SlowStart(this.pid);
    return (intervalMs) => activity?.excuses(intervalMs) ?? false;
  }

  /** Resolves when the first data process is in use. */
  async start(): Promise<void> {
    await this.endLeftover();
    await this.launch();
  }

  /** Waits for the data process of an earlier run, which exits by itself after passing its clients to the front. */
  private async endLeftover(): Promise<void> {
    const previous = readPidFile(this.options.pidFile);
    const retry = { clock: this.clock, timeoutMs: EXIT_TIMEOUT_MS, intervalMs: POLL_MS };
    if (!previous || (await retryUntil(retry, () => !isRunning(previous)))) return;
    this.log.warn({ pid: previous.pid }, 'the data process of an earlier run is still running: killing it');
    signalProcess(previous.pid, 'SIGKILL');
    await this.whenGone(previous);
  }

  protected async spawn(env: NodeJS.ProcessEnv): Promise<{ pid: number; port: LinePort }> {
    const { config, home, pidFile, front } = this.options;
    await home.expectInPlace();
    const { store } = config;
    return front().launch({
      nbd: config.nbd,
      entry: new URL('../node/data/main.ts', import.meta.url).href,
      execPath: process.execPath,
      execArgv: DATA_NODE_FLAGS,
      env: { ...DATA_ENVIRONMENT, ...env },
      pidFile,
      keepMs: config.ioTimeoutMs,
      storeDirectory: store.kind === 'file' && !store.sharedDirectory ? store.directory : undefined,
    });
  }

  protected initialize(channel: DataChannel): Promise<void> {
    return this.options.started(channel);
  }

  /** Stops the data process. Any volume that it has not released is taken over later. */
  async stop(): Promise<void> {
    this.stopping = true;
    const { child } = this;
    if (child === null) return;
    child.port.close();
    const timer = this.clock.setTimer(EXIT_TIMEOUT_MS, () => this.kill());
    await this.whenGone(child.identity);
    timer.cancel();
  }
}
