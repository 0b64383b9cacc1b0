/** The disk load of VMs: each writes 4 KiB once per second, and moves to another node when its own dies. */

import { sleep } from '../../chaos/process/wait.ts';
import { forEachBounded } from '../../src/base/index.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import { DATA } from '../support/nbd.ts';

const WRITE = DATA.subarray(0, 4096);
const PERIOD_MS = 1000;
/** The number of offsets that a VM writes to, round-robin. */
const PLACES = 16;
const RETRY_MS = 200;

/** A node that a VM can attach to. */
export interface Host {
  readonly name: string;
  readonly uri: (volume: string) => string;
  isUp: boolean;
}

class Machine {
  /** The submission time of the last acknowledged write. */
  askedMs = 0;
  /** The errors of requests that failed at running nodes. */
  readonly refusals: string[] = [];
  private readonly volume: string;
  private readonly hosts: readonly Host[];
  private host: number;
  private client: NbdClient | null = null;

  constructor(volume: string, hosts: readonly Host[], host: number) {
    this.volume = volume;
    this.hosts = hosts;
    this.host = host;
  }

  get at(): Host {
    return this.hosts[this.host] as Host;
  }

  async attach(): Promise<void> {
    while (!this.at.isUp) this.host = (this.host + 1) % this.hosts.length;
    this.client = await NbdClient.connect(this.at.uri(this.volume));
  }

  async work(isOver: () => boolean, took: (ms: number) => void): Promise<void> {
    await sleep(Math.random() * PERIOD_MS);
    for (let turn = 0; !isOver(); turn++) {
      const beganMs = performance.now();
      await this.write((turn % PLACES) * WRITE.byteLength, isOver);
      this.askedMs = beganMs;
      took(performance.now() - beganMs);
      await sleep(Math.max(0, beganMs + PERIOD_MS - performance.now()));
    }
  }

  /** Retries a write until it is acknowledged. */
  private async write(offset: number, isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      try {
        if (this.client === null) await this.attach();
        return await this.client?.write(offset, WRITE);
      } catch (error) {
        if (this.at.isUp) this.refusals.push(String(error));
        this.client = null;
        await sleep(RETRY_MS);
      }
    }
  }

  async detach(): Promise<void> {
    await this.client?.close();
  }
}

export class Machines {
  /** The latency of each write since the array was last cleared. */
  tookMs: number[] = [];
  private readonly machines: readonly Machine[];
  private readonly working: Promise<unknown>[] = [];
  private over = false;

  /** Gives each VM one volume, and spreads the VMs round-robin over the hosts. */
  constructor(volumes: readonly string[], hosts: readonly Host[]) {
    this.machines = volumes.map((volume, place) => new Machine(volume, hosts, place % hosts.length));
  }

  async attach(parallel: number): Promise<void> {
    await forEachBounded(this.machines, parallel, (machine) => machine.attach());
  }

  begin(): void {
    const isOver = () => this.over;
    const took = (ms: number) => void this.tookMs.push(ms);
    for (const machine of this.machines) this.working.push(machine.work(isOver, took));
  }

  get refusals(): string[] {
    return this.machines.flatMap(({ refusals }) => refusals);
  }

  /** Counts the VMs with no acknowledged write that was submitted after `ms`, except those at the given host. */
  waitingSince(ms: number, but: Host | null): number {
    return this.machines.filter(({ askedMs, at }) => askedMs < ms && at !== but).length;
  }

  async end(): Promise<void> {
    this.over = true;
    await Promise.all(this.working);
    await Promise.all(this.machines.map((machine) => machine.detach()));
  }
}
