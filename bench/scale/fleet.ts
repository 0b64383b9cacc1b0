/** VM disks that are cloned from one image, and the cost of having that many. */

import type { Cluster } from '../../chaos/process/cluster.ts';
import { forEachBounded } from '../../src/base/index.ts';
import type { BenchResult } from '../main.ts';
import { collect } from '../support/collection.ts';
import { figure } from '../support/figures.ts';
import { DATA, withNbd } from '../support/nbd.ts';

const SIZE = 1 << 30;
const PARALLEL = 64;
const LOOK_MS = 50;

export class Fleet {
  readonly names: string[] = [];
  private readonly cluster: Cluster;
  /** Returns the CPU time of all nodes since their start. */
  private readonly cpuMs: () => number;

  constructor(cluster: Cluster, cpuMs: () => number) {
    this.cluster = cluster;
    this.cpuMs = cpuMs;
  }

  async makeImage(): Promise<void> {
    const admin = this.cluster.admin('n1');
    await admin.call('POST', '/v1/volumes', { name: 'image', size: SIZE });
    await withNbd(this.cluster.uri('image', 'n1'), async (client) => {
      for (let offset = 0; offset < 1 << 22; offset += DATA.byteLength) await client.write(offset, DATA);
      await client.flush();
    });
    await admin.call('POST', '/v1/volumes/image/snapshot', { name: 'golden' });
  }

  /** Clones until there are `count` disks. No client has them open yet. */
  async grow(count: number): Promise<BenchResult[]> {
    const admin = this.cluster.admin('n1');
    const more = Array.from(
      { length: count - this.names.length },
      (_, place) => `machine-${this.names.length + place}`,
    );
    const clones = await this.cost(() =>
      forEach(more, (name) => admin.call('POST', '/v1/snapshots/golden/clone', { name })),
    );
    this.names.push(...more);
    const list = await this.cost(() => admin.call('GET', '/v1/volumes'));
    const collection = await this.cost(() => collect(admin, LOOK_MS));
    return [
      figure(`${count} disks: a clone more`, clones.cpuMs / more.length, null, 'ms of CPU', null),
      figure(`${count} disks: a list of all`, list.ms, null, 'ms', null),
      figure(`${count} disks: a collection`, collection.ms, null, 'ms', null),
      figure(`${count} disks: a collection, processors`, collection.cpuMs, null, 'ms of CPU', null),
    ];
  }

  private async cost(work: () => Promise<unknown>): Promise<{ ms: number; cpuMs: number }> {
    const [beganMs, usedMs] = [performance.now(), this.cpuMs()];
    await work();
    return { ms: performance.now() - beganMs, cpuMs: this.cpuMs() - usedMs };
  }
}

export function forEach(names: readonly string[], work: (name: string) => Promise<unknown>): Promise<void> {
  return forEachBounded(names, PARALLEL, work);
}
