/** This node's drain state and its choice of target nodes. A node drains on request, and before it stops. */

import { type Clock, type Log, pause } from '../../base/index.ts';
import type { DataChild } from '../../cluster/data-child.ts';
import type { DrainState } from '../../cluster/protocol.ts';
import { type TaskName, Tasks } from '../../daemon/tasks.ts';
import { type DrainOptions, type DrainResult, drain } from './drain.ts';
import { CANDIDATES_PER_ROUND } from './drain-candidates.ts';

/** How long a stop waits for other nodes that are stopping too. */
const OTHERS_WAIT_MS = 15_000;
const POLL_MS = 20;
/** A drain asks at most this many nodes for a target. */
const MAX_CANDIDATES = 64;
const NEXT_BATCH_WITHIN_MS = 1000;

export interface DrainingOptions {
  readonly child: Pick<DataChild, 'request'>;
  /** Returns the other nodes that are connected. */
  readonly others: () => readonly string[];
  /** Returns the nodes that may accept volumes, in order of preference. Defaults to `others`. */
  readonly candidates?: () => readonly string[];
  /** Rejects if the node does not respond. */
  readonly stateOf: (node: string) => Promise<DrainState>;
  readonly clock: Clock;
  readonly log: Log;
}

export class Draining {
  state: DrainState = 'serving';
  /** True if this node has been drained since its start. It then avoids owning the object index. */
  wasDrained = false;
  readonly tasks = new Tasks();
  private readonly options: DrainingOptions;
  private isStopping = false;
  private batches = 0;

  constructor(options: DrainingOptions) {
    this.options = options;
  }

  /** Serves an operator's drain, one batch per call. */
  async drainOnRequest(name: TaskName): Promise<DrainResult> {
    this.wasDrained = true;
    await this.options.child.request('avoidIndex', {});
    return this.drainBatch(name);
  }

  /**
   * Drains one batch; the caller requests the next one immediately. A draining node accepts no volumes, because
   * otherwise two nodes would hand the same volumes back and forth.
   */
  async drainBatch(name: TaskName = {}): Promise<DrainResult> {
    if (this.isStopping) return this.drain(false);
    this.state = 'draining';
    const batch = ++this.batches;
    const end = () => {
      if (batch === this.batches && !this.isStopping) this.state = 'serving';
    };
    try {
      const drained = await this.tasks.run(name, (task) => this.drain(false, task));
      if (drained.left === 0) end();
      return drained;
    } finally {
      this.options.clock.setTimer(NEXT_BATCH_WITHIN_MS, end);
    }
  }

  beginStop(): void {
    this.isStopping = true;
    this.state = 'draining';
  }

  async drainToStop(): Promise<void> {
    await this.drain(true);
    this.state = 'drained';
    await this.whenOthersDrained();
  }

  /**
   * When the whole cluster stops, a drained node keeps running, so that the other nodes have a quorum for their drains.
   */
  private async whenOthersDrained(): Promise<void> {
    const { clock, others } = this.options;
    const deadlineMs = clock.nowMs() + OTHERS_WAIT_MS;
    for (const name of others()) {
      while (clock.nowMs() < deadlineMs) {
        if ((await this.stateOf(name)) !== 'draining') break;
        await pause(clock, POLL_MS);
      }
    }
  }

  private async drain(last: boolean, task?: DrainOptions['task']): Promise<DrainResult> {
    const { child, clock, log } = this.options;
    return drain({ child, targets: await this.targets(), last, task, clock, log });
  }

  /** Returns the nodes that respond and are not draining, from the first round of candidates that has any. */
  private async targets(): Promise<string[]> {
    const { others, candidates = others } = this.options;
    const remaining = candidates().slice(0, MAX_CANDIDATES);
    while (remaining.length > 0) {
      const round = remaining.splice(0, CANDIDATES_PER_ROUND);
      const states = await Promise.all(round.map((name) => this.stateOf(name)));
      const serving = round.filter((_, index) => states[index] === 'serving');
      if (serving.length > 0) return serving;
    }
    return [];
  }

  /** Resolves to null if the node does not respond. */
  private stateOf(name: string): Promise<DrainState | null> {
    // The node may have stopped. It is then neither a target nor waited for.
    return this.options.stateOf(name).catch(() => null);
  }
}
