/** A Ganeti instance that boots `resumingBootSector`, as seen through its serial port and its disk. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { SECTOR_BYTES, sectorOf } from '../../../../chaos/process/qemu/guest.ts';
import { eventually } from '../wait.ts';
import type { GanetiCloud } from './cloud.ts';

const PROGRESS_WRITES = 10;

/** Returns how many of the guest's writes a disk image has, up to the first missing one. */
export function countWrites(disk: Buffer): number {
  let next = 1;
  while (disk.subarray(next * SECTOR_BYTES, (next + 1) * SECTOR_BYTES).equals(sectorOf(next))) next++;
  return next - 1;
}

export class Guest {
  private readonly cloud: GanetiCloud;
  private readonly name: string;
  private readonly serial: string;

  /** Must precede the instance's first start. The volume of its first disk is NAME-root. */
  constructor(cloud: GanetiCloud, name: string) {
    this.cloud = cloud;
    this.name = name;
    this.serial = join(cloud.shared, `${name}.serial`);
    writeFileSync(this.serial, '');
  }

  /** The numbers of the acknowledged writes, for each boot. Throws if the guest has reported a disk error. */
  boots(): number[][] {
    const [, ...boots] = readFileSync(this.serial, 'latin1').split('boot\n');
    return boots.map((text) =>
      Array.from(text.matchAll(/(.*)\n/g), ([, line = '']) => {
        if (!/^[0-9A-F]{8}$/.test(line)) throw new Error(`${this.name} reported '${line}'`);
        return Number.parseInt(line, 16);
      }),
    );
  }

  lastWrite(): number {
    return this.boots().flat().at(-1) ?? 0;
  }

  /** Checks that the guest writes, that only `node` serves its disk, and that no acknowledged write is lost. */
  async expectRunningOn(node: number): Promise<void> {
    const count = this.boots().flat().length + PROGRESS_WRITES;
    await eventually(`${this.name} writes`, () => this.boots().flat().length >= count);
    expect(await this.monitor(node, 'info status')).toContain('running');
    expect(await this.cloud.volume(`${this.name}-root`)).toMatchObject({
      owner: { node: `n${node}` },
      hold: { mode: 'exclusive', nodes: [`n${node}`] },
    });
    let last = 0;
    for (const numbers of this.boots()) {
      expect(numbers[0], 'the first write that the disk lacked at a boot').toBeGreaterThan(last);
      expect(numbers).toEqual(numbers.map((_, index) => numbers[0]! + index));
      last = numbers.at(-1)!;
    }
    expect(countWrites(await this.cloud.read(`${this.name}-root`, (last + 1) * SECTOR_BYTES))).toBe(last);
  }

  /** Sends a command to QEMU's human monitor. */
  monitor(node: number, command: string): Promise<string> {
    const socket = `/run/ganeti/kvm-hypervisor/ctrl/${this.name}.monitor`;
    return this.cloud.host(node).run(`echo '${command}' | socat -t 60 - UNIX-CONNECT:${socket}`);
  }
}
