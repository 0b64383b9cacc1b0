/** A guest that migrates between QEMU processes, each of which reaches the disk through a different NBD server. */
import { join } from 'node:path';
import type { AtEnd } from '../ending.ts';
import { eventually } from '../wait.ts';
import type { Report } from './guest.ts';
import { type DiskOptions, Machine } from './machine.ts';

export interface Journey {
  /** The longest interval between two guest writes, from before the migration until after `arrived`, in ms. */
  readonly pauseMs: number;
  /** The downtime that QEMU reports. */
  readonly downtimeMs: number;
}

export class TravellingGuest {
  private readonly atEnd: AtEnd;
  private readonly directory: string;
  private readonly name: string;
  private readonly machines: Machine[] = [];

  private constructor(atEnd: AtEnd, directory: string, name: string) {
    this.atEnd = atEnd;
    this.directory = directory;
    this.name = name;
  }

  /**
   * Boots the guest, whose boot sector must be on the disk. QEMU's sockets are created in `directory` and named after
   * `name`.
   */
  static async boot(atEnd: AtEnd, directory: string, name: string, disk: DiskOptions): Promise<TravellingGuest> {
    const guest = new TravellingGuest(atEnd, directory, name);
    guest.machines.push(await Machine.start(atEnd, directory, `${name}-0`, disk, null));
    await guest.progress(1);
    return guest;
  }

  private get machine(): Machine {
    return this.machines.at(-1) as Machine;
  }

  /** Resolves when the guest has written this many more numbers on its current machine. */
  async progress(numbers: number): Promise<void> {
    const { machine } = this;
    const until = machine.lines + numbers;
    await eventually(`the guest writes ${numbers} numbers`, () => machine.lines >= until, 120_000);
  }

  /**
   * Migrates the guest to a new QEMU with another path to its disk. Calls `arrived` when the guest runs there and the
   * old QEMU has exited, then waits for `numbers` more writes.
   */
  async migrate(disk: DiskOptions, numbers: number, arrived: () => Promise<unknown>): Promise<Journey> {
    const source = this.machine;
    const name = `${this.name}-${this.machines.length}`;
    const socket = join(this.directory, `${name}.in`);
    const target = await Machine.start(this.atEnd, this.directory, name, disk, socket);
    const startedMs = performance.now();
    const { downtime } = await source.migrateTo(target, socket);
    await source.quit();
    this.machines.push(target);
    await arrived();
    await this.progress(numbers);
    return { pauseMs: this.longestPauseMs(startedMs), downtimeMs: downtime };
  }

  /** Returns the longest interval between two reports since the given point. */
  private longestPauseMs(sinceMs: number): number {
    const reports = this.reports();
    let longest = 0;
    for (let place = reports.length - 1; place > 0; place--) {
      const { atMs } = reports[place] as Report;
      if (atMs < sinceMs) break;
      longest = Math.max(longest, atMs - (reports[place - 1] as Report).atMs);
    }
    return longest;
  }

  /** Returns all lines of the serial port. A line split across two machines has the time of its last chunk. */
  reports(): Report[] {
    const reports: Report[] = [];
    let rest = '';
    for (const { text, atMs } of this.machines.flatMap(({ serial }) => serial)) {
      const lines = (rest + text).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) reports.push({ text: line, atMs });
    }
    return reports;
  }

  /** Stops the guest between two instructions, completes its in-flight I/O, and quits QEMU. */
  async end(): Promise<void> {
    await this.machine.execute('stop');
    await this.machine.quit();
  }
}
