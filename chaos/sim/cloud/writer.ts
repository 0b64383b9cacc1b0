/** A VM that writes a counter to its own volume. It restarts elsewhere when its node dies, and verifies the counter. */
import type { Device } from '../../../src/volume/device.ts';
import { Violation } from '../../checkers/checker.ts';
import { read, write } from '../ownership/io.ts';
import type { SimNode } from '../ownership/randomized/node.ts';

const PERIOD_MS = 10_000;
const RETRY_MS = 200;

export interface WriterContext {
  attach(node: SimNode, volume: string): Promise<Device>;
  fail(error: unknown): void;
}

export class Writer {
  readonly volume: string;
  node: SimNode;
  /** The submission time of the last acknowledged write. */
  submittedMs = -1;
  writes = 0;
  private device: Device | null = null;
  private readonly context: WriterContext;

  constructor(volume: string, node: SimNode, context: WriterContext) {
    this.volume = volume;
    this.node = node;
    this.context = context;
  }

  /** Boots the VM on a node. Its timers and requests end with that node's data process. */
  boot(node: SimNode, delayMs: number): void {
    this.node = node;
    this.device = null;
    this.schedule(delayMs);
  }

  private schedule(delayMs: number): void {
    this.node.dataHost.in(delayMs, () => void this.turn().catch((error: unknown) => this.context.fail(error)));
  }

  private async turn(): Promise<void> {
    const { data, dataHost } = this.node;
    if (data?.serving !== true) return this.schedule(RETRY_MS);
    const { nowMs } = dataHost.scheduler;
    if (this.device === null) {
      this.device = await this.context.attach(this.node, this.volume);
      this.verify(await read(this.device, 0));
    }
    await write(this.device, 0, (this.writes + 1) % 256);
    this.writes++;
    this.submittedMs = nowMs;
    this.schedule(PERIOD_MS);
  }

  /** The write in flight at a crash may have landed. */
  private verify(value: number): void {
    if (value === this.writes % 256 || value === (this.writes + 1) % 256) return;
    throw new Violation('acknowledged-survives-death', `${this.volume} holds ${value} after ${this.writes} writes`);
  }
}
