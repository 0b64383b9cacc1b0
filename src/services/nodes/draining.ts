/** This node's drain state and its choice of target nodes. A node drains on request, and before it stops. */

import { type Clock, type Log, retryUntil } from '../../base/index.ts';
import type { DataChild } from '../../cluster/data-child.ts';
import type { DrainState } from '../../cluster/protocol.ts';
import { type TaskName, Tasks } from '../../daemon/tasks.ts';
import { type DrainOptions, type DrainResult, drain } from './drain.ts';
import { CANDIDATES_PER_ROUND } from './drain-candidates.ts';

/** How long a drain waits for other nodes that are draining too. */
const OTHERS_WAIT_MS = 15_000;
const POLL_MS = 20;
/** A drain asks at most this many nodes for a target. */
const MAX_CANDIDATES = 64;
/** How long a drain waits for volumes that this node owns, but has not opened yet. */
const OPENING_WAIT_MS = 2000;
const NEXT_BATCH_WITHIN_MS = 1000;

export interface DrainingOptions {
  readonly child: Pick<DataChild, 'request'>;
  /** Returns the other nodes that are connected. */
  readonly others: () => readonly string[];
  /** Returns the nodes that may accept volumes, in order of preference. Defaults to `others`. */
  readonly candidates?: () => readonly string[];
  /** Rejects if the node does not respond. */
  readonly stateOf: (node: string) => Promise<DrainState>;
  /** Returns false once the node has been resumed. */
  readonly isDrained: () => boolean;
  /** Returns the number of ownerships that the registry records for this node. */
  readonly ownedCount: () => number;
  readonly clock: Clock;
  readonly log: Log;
}

export class Draining {
  readonly tasks = new Tasks();
  private readonly options: DrainingOptions;
  private phase: 'idle' | 'draining' | 'drained' = 'idle';
  private isStopping = false;
  private batches = 0;

  constructor(options: DrainingOptions) {
    this.options = options;
  }

  get state(): DrainState {
    if (!this.isStopping && !this.options.isDrained()) return 'serving';
    return this.phase === 'idle' ? 'standby' : this.phase;
  }

  /**
   * Drains one batch; the caller requests the next one immediately. A draining node accepts no volumes, because
   * otherwise two nodes would hand the same volumes back and forth.
   */
  async drainBatch(name: TaskName = {}): Promise<DrainResult> {
    if (this.isStopping) return this.drain(await this.findTargets());
    this.phase = 'draining';
    const batch = ++this.batches;
    const end = () => {
      if (batch === this.batches && !this.isStopping) this.phase = 'idle';
    };
    try {
      return await this.tasks.run(name, async (task) => {
        const first = await this.drain({ ...(await this.findTargets()), task });
        if (first.left > 0) return first;
        end();
        const { moved, left } = await this.drainArrivals(task);
        return { moved: first.moved + moved, left };
      });
    } finally {
      this.options.clock.setTimer(NEXT_BATCH_WITHIN_MS, end);
    }
  }

  /** Passes on the volumes that have arrived meanwhile: another drain may have chosen this node just before. */
  private async drainArrivals(task: DrainOptions['task']): Promise<DrainResult> {
    const { child, clock, ownedCount } = this.options;
    await this.whenOthersDrained(task?.signal);
    const areOpen = async () => (await child.request('owned', {})).length >= ownedCount();
    await retryUntil({ clock, timeoutMs: OPENING_WAIT_MS, intervalMs: POLL_MS }, areOpen);
    const targets = ownedCount() > 0 ? (await this.findTargets()).targets : [];
    // Without a target, this node has received them as the last choice.
    return targets.length > 0 ? this.drain({ targets, task }) : { moved: 0, left: 0 };
  }

  beginStop(): void {
    this.isStopping = true;
    this.phase = 'draining';
  }

  async drainToStop(): Promise<void> {
    await this.drain(await this.findTargets(), true);
    this.phase = 'drained';
    // When the whole cluster stops, this node keeps running, so that the other nodes have a quorum for their drains.
    await this.whenOthersDrained();
  }

  private async whenOthersDrained(signal?: AbortSignal): Promise<void> {
    const { clock, others } = this.options;
    const wait = { clock, timeoutMs: OTHERS_WAIT_MS, intervalMs: POLL_MS, signal };
    await Promise.all(others().map((name) => retryUntil(wait, async () => (await this.stateOf(name)) !== 'draining')));
  }

  private drain(batch: Pick<DrainOptions, 'targets' | 'fallbacks' | 'task'>, last = false): Promise<DrainResult> {
    const { child, clock, log } = this.options;
    return drain({ ...batch, child, last, isWanted: () => this.state !== 'serving', clock, log });
  }

  /** Returns the serving nodes of the first round of candidates that has any, and the drained ones up to that round. */
  async findTargets(isEligible = (_node: string) => true): Promise<{ targets: string[]; fallbacks: string[] }> {
    const { others, candidates = others } = this.options;
    const remaining = candidates().filter(isEligible).slice(0, MAX_CANDIDATES);
    const [targets, fallbacks]: [string[], string[]] = [[], []];
    while (remaining.length > 0 && targets.length === 0) {
      const round = remaining.splice(0, CANDIDATES_PER_ROUND);
      const states = await Promise.all(round.map((name) => this.stateOf(name)));
      targets.push(...round.filter((_, index) => states[index] === 'serving'));
      fallbacks.push(...round.filter((_, index) => states[index] === 'standby'));
    }
    return { targets, fallbacks };
  }

  /** Resolves to null if the node does not respond. */
  private stateOf(name: string): Promise<DrainState | null> {
    // The node may have stopped. It is then neither a target nor waited for.
    return this.options.stateOf(name).catch(() => null);
  }
}
