/** A VM that writes periodically to its own volume, and restarts on another node when its node dies. */
import type { Device } from '../../../src/volume/device.ts';
import { write } from '../ownership/io.ts';
import type { DataProcess } from '../ownership/randomized/data-process.ts';
import type { SimNode } from '../ownership/randomized/node.ts';

const PERIOD_MS = 2_000;
const RETRY_MS = 200;

export class Machine {
  /** The submission time of the last acknowledged write. */
  askedMs = 0;
  writes = 0;
  readonly volume: string;
  private node: SimNode;
  private process: DataProcess | null = null;
  private device: Device | null = null;
  private readonly elsewhere: () => SimNode;

  constructor(volume: string, node: SimNode, elsewhere: () => SimNode) {
    this.volume = volume;
    this.node = node;
    this.elsewhere = elsewhere;
  }

  /** Starts the periodic writes after a delay. */
  begin(delayMs: number): void {
    this.node.dataHost.scheduler.in(delayMs, () => void this.turn());
  }

  died(process: DataProcess): void {
    if (this.process !== process) return;
    this.process = null;
    this.device = null;
    this.node = this.elsewhere();
    // The in-flight write will never complete.
    this.begin(RETRY_MS);
  }

  private async turn(): Promise<void> {
    const { data, dataHost } = this.node;
    const { scheduler } = dataHost;
    if (data?.serving !== true) {
      this.begin(RETRY_MS);
      return;
    }
    this.process = data;
    const { nowMs } = scheduler;
    this.device ??= await data.volumes.attach(this.volume);
    await write(this.device, 0, 1);
    if (this.process !== data) return;
    this.askedMs = nowMs;
    this.writes++;
    this.begin(Math.max(0, nowMs + PERIOD_MS - scheduler.nowMs));
  }
}
