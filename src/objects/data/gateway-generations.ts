/**
 * The generations of one object gateway. It requests them from the owner of the object index, and periodically reports
 * those that it still needs. It reports even if there are none, so that the index always has an owner to maintain it.
 */
import type { Clock, Generation, Log, Timer } from '../../base/index.ts';
import type { IndexCaller } from '../calls.ts';
import type { GenerationSource } from './block-ids.ts';

/** Well below the time after which the owner considers this process dead. */
const REPORT_MS = 10_000;
/** Releases are reported sooner, so that an object that is deleted right after its upload is freed promptly. */
const REPORT_RELEASED_MS = 1_000;

export class GatewayGenerations implements GenerationSource {
  private readonly call: IndexCaller;
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly needed = new Set<Generation>();
  private released: Generation[] = [];
  private timer: Timer | null = null;

  constructor(call: IndexCaller, clock: Clock, log: Log) {
    this.call = call;
    this.clock = clock;
    this.log = log;
    this.scheduleReport();
  }

  async take(): Promise<Generation> {
    const generation = await this.call('openGeneration', {});
    this.needed.add(generation);
    return generation;
  }

  release(generation: Generation): void {
    this.needed.delete(generation);
    this.released.push(generation);
    if (this.timer === null || this.released.length > 1) return;
    this.timer.cancel();
    this.scheduleReport();
  }

  /** Reports at once, without waiting for the timer. */
  async report(): Promise<void> {
    const { released } = this;
    this.released = [];
    await this.call('keepGenerations', { generations: [...this.needed], released });
  }

  private scheduleReport(): void {
    this.timer = this.clock.setTimer(this.released.length > 0 ? REPORT_RELEASED_MS : REPORT_MS, () => {
      this.timer = null;
      this.report()
        .catch((error: unknown) => {
          // A new owner waits for a while before it closes any generation.
          this.log.info(
            { error: String(error) },
            'cannot report the generations in use to the owner of the object index',
          );
        })
        .finally(() => this.scheduleReport());
    });
  }
}
