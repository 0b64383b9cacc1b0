/**
 * The generations of one gateway: it asks the owner of the table for them, and goes on telling it which ones it needs.
 * It does so when there are none too: without an owner nothing would be tidied.
 */
import type { Clock, Generation, Log, Timer } from '../../base/index.ts';
import type { AskFiles } from '../calls.ts';
import type { BlockNames } from './block-names.ts';

/** Well before the owner takes this process for dead. */
const TELL_MS = 10_000;
/** So that what was deleted soon after its upload need not wait for that. */
const TELL_RELEASED_MS = 1_000;

export class GatewayNames implements BlockNames {
  private readonly ask: AskFiles;
  private readonly clock: Clock;
  private readonly log: Log;
  private readonly needed = new Set<Generation>();
  private released: Generation[] = [];
  private timer: Timer | null = null;

  constructor(ask: AskFiles, clock: Clock, log: Log) {
    this.ask = ask;
    this.clock = clock;
    this.log = log;
    this.tellLater();
  }

  async take(): Promise<Generation> {
    const generation = await this.ask('openGeneration', {});
    this.needed.add(generation);
    return generation;
  }

  release(generation: Generation): void {
    this.needed.delete(generation);
    this.released.push(generation);
    if (this.timer === null || this.released.length > 1) return;
    this.timer.cancel();
    this.tellLater();
  }

  private tellLater(): void {
    this.timer = this.clock.setTimer(this.released.length > 0 ? TELL_RELEASED_MS : TELL_MS, () => {
      this.timer = null;
      const { released } = this;
      this.released = [];
      this.ask('keepGenerations', { generations: [...this.needed], released })
        .catch((error: unknown) => {
          // An owner that comes later waits for a while before it closes any.
          this.log.info(
            { error: String(error) },
            'the owner of the files could not be told which generations are needed',
          );
        })
        .finally(() => this.tellLater());
    });
  }
}
