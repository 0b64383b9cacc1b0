/**
 * When collection runs, and where: at the leader of the Raft group, one cycle at a time. A leader that is deposed stops
 * its cycle, and its successor begins another; should both run for a while, neither does harm
 * (`src/mapper/collection`).
 */
import { type Job, onAbort, startJob } from '../../../api/job.ts';
import { ArchipelagoError, type Clock, type LivenessEpoch, type Log, type Timer } from '../../../base/index.ts';
import type { BegunCycle, Command, CommandValues, Registry } from '../../../registry/index.ts';
import type { Caller } from '../../../rpc/index.ts';
import type { NodeConfig } from '../../config.ts';
import type { DataMethods } from '../../protocol.ts';

/** After a removal: others often follow it. Also before a cycle that did not end is tried again. */
const SOON_MS = 3000;

export interface CollectionScheduleOptions {
  readonly node: string;
  readonly config: NodeConfig['gc'];
  readonly registry: Registry;
  /** Of this node's data process; null while it is being started. */
  readonly livenessEpoch: () => LivenessEpoch | null;
  /** Has the data process do something. */
  readonly request: Caller<DataMethods>;
  readonly propose: <Type extends Command['type']>(
    command: Extract<Command, { type: Type }>,
  ) => Promise<CommandValues[Type]>;
  readonly clock: Clock;
  readonly log: Log;
}

export class CollectionSchedule {
  private readonly options: CollectionScheduleOptions;
  /** Objects and pages that cycles here have looked at. */
  seen = 0;
  private leading = false;
  private cycle: Job<void> | null = null;
  /** Somebody waits for a cycle. */
  private urgent = false;
  private timer: Timer | null = null;
  private dueMs = Number.POSITIVE_INFINITY;

  constructor(options: CollectionScheduleOptions) {
    this.options = options;
  }

  leaderChanged(isLeader: boolean): void {
    if (isLeader === this.leading) return;
    this.leading = isLeader;
    if (isLeader) this.plan();
    else this.suspend();
  }

  /** The registry's record of collection has changed. */
  changed(): void {
    if (this.leading && this.cycle === null) this.plan();
  }

  /** A cycle begins as soon as none runs. Only the leader can promise that. */
  collectNow(): void {
    if (!this.leading)
      throw new ArchipelagoError('unavailable', `node ${this.options.node} does not lead`, { hint: 'ask the leader' });
    this.urgent = true;
    if (this.cycle === null) this.plan();
  }

  stop(): void {
    this.leading = false;
    this.suspend();
  }

  private suspend(): void {
    this.cancel();
    this.urgent = false;
    this.cycle?.cancel();
  }

  private plan(): void {
    const { cycle, wanted, running, suspended } = this.options.registry.collection();
    if (suspended) return;
    const { intervalMs } = this.options.config;
    // One that another leader began, or that our data process did not survive, has nobody else to end it.
    if (this.urgent) this.wake(0);
    else if (running !== null || (wanted > cycle && intervalMs > 0)) this.wake(SOON_MS);
    else if (intervalMs > 0) this.wake(intervalMs);
  }

  /** Sees to it that a cycle begins after `delayMs`, if none is to begin earlier. */
  private wake(delayMs: number): void {
    const { clock } = this.options;
    const dueMs = clock.nowMs() + delayMs;
    if (dueMs >= this.dueMs) return;
    this.cancel();
    this.dueMs = dueMs;
    this.timer = clock.setTimer(delayMs, () => {
      this.dueMs = Number.POSITIVE_INFINITY;
      void this.run();
    });
  }

  private cancel(): void {
    this.timer?.cancel();
    this.timer = null;
    this.dueMs = Number.POSITIVE_INFINITY;
  }

  private async run(): Promise<void> {
    if (!this.leading || this.cycle !== null) return;
    this.urgent = false;
    const cycle = startJob('gc', (signal) => this.runCycle(signal));
    this.cycle = cycle;
    let failed = false;
    try {
      await cycle.result;
    } catch (error) {
      failed = true;
      this.options.log.warn(
        { job: cycle.id, error: String(error) },
        'a cycle of collection did not come to its end; another follows',
      );
    }
    this.cycle = null;
    if (!this.leading) return;
    this.plan();
    if (failed) this.wake(SOON_MS);
  }

  private async runCycle(signal: AbortSignal): Promise<void> {
    const { node, propose, request, livenessEpoch: current } = this.options;
    const livenessEpoch = current();
    if (livenessEpoch === null) throw new ArchipelagoError('unavailable', 'the data process is being started');
    const begun: BegunCycle = await propose<'beginCollection'>({
      type: 'beginCollection',
      node,
      livenessEpoch,
      startedAt: this.now(),
    });
    if (signal.aborted) return;
    // If the call fails, the data process has exited, and its cycle has ended with it.
    onAbort(signal, () => void request('stopCollecting', {}).catch(() => undefined));
    const { freedObjects, freedBytes, seen, error } = await request('collect', begun);
    this.seen += seen;
    // Of a cycle that was stopped its successor tells.
    if (!this.leading) return;
    await propose<'finishCollection'>({
      type: 'finishCollection',
      cycle: begun.cycle,
      finishedAt: this.now(),
      freedObjects,
      freedBytes,
      error,
    });
  }

  private now(): string {
    return new Date(this.options.clock.wallMs()).toISOString();
  }
}
