/** A machine that writes now and then to a disk of its own, and starts at another node when its own has died. */
import type { Device } from '../../../src/volume/device.ts';
import { write } from '../ownership/io.ts';
import type { DataProcess } from '../ownership/world/data-process.ts';
import type { SimNode } from '../ownership/world/node.ts';

const PERIOD_MS = 2_000;
const RETRY_MS = 200;

export class Machine {
  /** When it asked for what was answered last. */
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

  /** Writes again and again, from so much later on. */
  begin(delayMs: number): void {
    this.node.dataHost.scheduler.in(delayMs, () => void this.turn());
  }

  died(process: DataProcess): void {
    if (this.process !== process) return;
    this.process = null;
    this.device = null;
    this.node = this.elsewhere();
    // What was under way is not answered any more.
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
