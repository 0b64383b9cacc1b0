/**
 * The data process as its control process sees it: started, watched, and started again when it dies. Before a new one
 * begins, the one before is proved dead, and so its ownerships can be given away without a fence: what it had in the
 * kernel's hands has ended with it.
 */
import module from 'node:module';
import { ArchipelagoError, type Clock, type Log, pause } from '../../base/index.ts';
import { Channel } from '../channel.ts';
import type { NodeConfig } from '../config.ts';
import type { FrontLink } from '../front/link.ts';
import type { LinePort } from '../line-port.ts';
import {
  identityOf,
  isRunning,
  isStopped,
  type ProcessIdentity,
  readPidFile,
  signalProcess,
} from '../local/processes.ts';
import type { Answer, ControlMethods, DataMethods, Given, Served } from '../protocol.ts';
import { BYTES_ENVIRONMENT, DATA_NODE_FLAGS } from '../runtime.ts';
import { exitIfUpgraded } from '../upgrade-guard.ts';

const POLL_MS = 10;
/** Pause before a data process that died at its start is tried again; it doubles up to the second one. */
const MIN_RESTART_MS = 50;
const MAX_RESTART_MS = 5000;
/** One that has lived this long died for another reason than its start. */
const HEALTHY_MS = 10_000;

/** How long a data process may take to end when its control process has gone. */
const END_WITHIN_MS = 4000;

/** The way to a data process. */
export type DataChannel = Channel<ControlMethods, DataMethods>;

export interface DataChildOptions {
  /** Where its process identity is kept, for the control process that comes after this one. */
  readonly pidFile: string;
  readonly config: Pick<NodeConfig, 'nbd' | 'ioTimeoutMs'>;
  /** Starts it. */
  readonly front: () => FrontLink;
  readonly clock: Clock;
  readonly log: Log;
  /** What it may ask. */
  readonly methods: Served<ControlMethods>;
  /** Called with each new one; it is used only after this has resolved. A rejection ends the child. */
  readonly started: (channel: DataChannel) => Promise<void>;
}

interface RunningData {
  readonly port: LinePort;
  readonly pid: number;
  /** Null when it had ended before anybody looked. */
  readonly identity: ProcessIdentity | null;
  readonly startedMs: number;
}

export class DataChild {
  private readonly options: DataChildOptions;
  private running: RunningData | null = null;
  private current: DataChannel | null = null;
  private stopping = false;
  private restartMs = MIN_RESTART_MS;

  constructor(options: DataChildOptions) {
    this.options = options;
  }

  /** Null while it is being started again. */
  get channel(): DataChannel | null {
    return this.current;
  }

  get pid(): number | null {
    return this.running?.pid ?? null;
  }

  /** It does nothing, and not because it has much to do. */
  get isStopped(): boolean {
    return this.pid === null || isStopped(this.pid);
  }

  request<Name extends keyof DataMethods>(
    method: Name,
    parameters: Given<DataMethods, Name>,
  ): Promise<Answer<DataMethods, Name>> {
    if (this.current) return this.current.request(method, parameters);
    return Promise.reject(
      new ArchipelagoError('unavailable', 'the data process of this node is being started', {
        hint: 'try again in a second',
      }),
    );
  }

  /** Ends what an earlier control process may have left, then starts ours; resolves when the first one is in use. */
  async start(): Promise<void> {
    await this.endLeftover();
    await this.launch();
  }

  private async endLeftover(): Promise<void> {
    const before = readPidFile(this.options.pidFile);
    if (!before || !isRunning(before)) return;
    const { clock, log } = this.options;
    // It ends by itself, and may have clients to give away before.
    const deadlineMs = clock.nowMs() + END_WITHIN_MS;
    while (isRunning(before) && clock.nowMs() < deadlineMs) await pause(clock, POLL_MS);
    if (!isRunning(before)) return;
    log.warn({ pid: before.pid }, 'the data process of an earlier run still lives: ending it');
    signalProcess(before.pid, 'SIGKILL');
    await this.whenGone(before);
  }

  /**
   * `exit` comes when a process has been reaped, with all its threads; until then it may have something in the kernel's
   * hands.
   */
  private async whenGone(identity: ProcessIdentity | null): Promise<void> {
    while (identity !== null && isRunning(identity)) await pause(this.options.clock, POLL_MS);
  }

  private async launch(): Promise<void> {
    const { clock, log, config, pidFile, front, methods, started } = this.options;
    const startedMs = clock.nowMs();
    const cache = module.getCompileCacheDir?.();
    try {
      const { pid, port } = await front().launch({
        nbd: config.nbd,
        entry: new URL('../data/main.ts', import.meta.url).href,
        execPath: process.execPath,
        execArgv: DATA_NODE_FLAGS,
        env: { ...BYTES_ENVIRONMENT, ...process.env, ...(cache ? { NODE_COMPILE_CACHE: cache } : {}) },
        pidFile,
        keepMs: config.ioTimeoutMs,
      });
      const running = { port, pid, identity: identityOf(pid), startedMs };
      this.running = running;
      port.once('disconnect', () => void this.exited(running));
      const channel: DataChannel = new Channel(port, methods);
      await started(channel);
      if (this.running === running) this.current = channel;
    } catch (error) {
      log.error({ error: String(error) }, 'the data process could not be started');
      if (this.running === null) this.launchLater();
      else this.restart();
      throw error;
    }
  }

  private async exited(running: RunningData): Promise<void> {
    if (this.running !== running) return;
    this.running = null;
    this.current = null;
    if (this.stopping) return;
    const { clock, log } = this.options;
    const { pid, identity, startedMs } = running;
    log.error({ pid }, 'the data process ended: starting another');
    await this.whenGone(identity);
    if (clock.nowMs() - startedMs > HEALTHY_MS) this.restartMs = MIN_RESTART_MS;
    this.launchLater();
  }

  private launchLater(): void {
    this.options.clock.setTimer(this.restartMs, () => {
      if (this.stopping) return;
      exitIfUpgraded(this.options.log);
      this.launch().catch(() => undefined); // told in the log; the next try follows
    });
    this.restartMs = Math.min(this.restartMs * 2, MAX_RESTART_MS);
  }

  /** Ends the present one; another follows. */
  restart(): void {
    const identity = this.running?.identity ?? null;
    if (identity !== null && isRunning(identity)) signalProcess(identity.pid, 'SIGKILL');
  }

  /** Ends it. What it owned was released before, or is taken over by whoever comes. */
  async stop(): Promise<void> {
    this.stopping = true;
    const { running } = this;
    if (running === null) return;
    running.port.close();
    const timer = this.options.clock.setTimer(END_WITHIN_MS, () => this.restart());
    await this.whenGone(running.identity);
    timer.cancel();
  }
}
