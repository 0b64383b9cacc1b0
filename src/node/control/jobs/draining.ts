/** When this node gives away what it owns, and to whom: on request, and before it stops. */
import { type Clock, type Log, pause } from '../../../base/index.ts';
import type { DrainState } from '../../protocol.ts';
import type { DataChild } from '../data-child.ts';
import { type Drained, drain } from './drain.ts';

/** How long a stop waits for other nodes that are stopping too. */
const OTHERS_WAIT_MS = 15_000;
const POLL_MS = 20;
const ASKED_AGAIN_WITHIN_MS = 1000;

export interface DrainingOptions {
  readonly child: Pick<DataChild, 'request'>;
  /** Other nodes that there is a link to. */
  readonly others: () => readonly string[];
  /** Rejects for a node that does not answer. */
  readonly stateOf: (node: string) => Promise<DrainState>;
  readonly clock: Clock;
  readonly log: Log;
}

export class Draining {
  state: DrainState = 'serving';
  private readonly options: DrainingOptions;
  private isStopping = false;
  private parts = 0;

  constructor(options: DrainingOptions) {
    this.options = options;
  }

  /**
   * A part of it, where there is much: whoever asked asks again at once. Who is being drained takes nothing, or two
   * nodes would give each other the same volumes again and again.
   */
  async drainPart(): Promise<Drained> {
    if (this.isStopping) return this.drain(false);
    this.state = 'draining';
    const part = ++this.parts;
    const end = () => {
      if (part === this.parts && !this.isStopping) this.state = 'serving';
    };
    try {
      const drained = await this.drain(false);
      if (drained.left === 0) end();
      return drained;
    } finally {
      this.options.clock.setTimer(ASKED_AGAIN_WITHIN_MS, end);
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
   * While the whole cluster stops, a node that has nothing to give away any more stays, so that the others keep the
   * quorum that they need.
   */
  private async whenOthersDrained(): Promise<void> {
    const { clock, others } = this.options;
    const deadlineMs = clock.nowMs() + OTHERS_WAIT_MS;
    for (const name of others()) {
      while (others().includes(name) && clock.nowMs() < deadlineMs) {
        if ((await this.stateOf(name)) !== 'draining') break;
        await pause(clock, POLL_MS);
      }
    }
  }

  private async drain(last: boolean): Promise<Drained> {
    const { child, clock, log } = this.options;
    return drain({ child, targets: await this.targets(), last, clock, log });
  }

  /** Nodes that answer and keep what they have. */
  private async targets(): Promise<string[]> {
    const others = this.options.others();
    const states = await Promise.all(others.map((name) => this.stateOf(name)));
    return others.filter((_, place) => states[place] === 'serving');
  }

  /** Null for a node that does not answer. */
  private stateOf(name: string): Promise<DrainState | null> {
    // It may be gone by now, and nobody waits for it or gives it anything.
    return this.options.stateOf(name).catch(() => null);
  }
}
