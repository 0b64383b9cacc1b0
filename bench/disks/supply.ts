/** Brings disks into the state that a load needs. Disks that turns can share are created once, on first use. */
import { statSync } from 'node:fs';
import { run } from '../../chaos/process/programs.ts';
import { filesBelow } from '../../chaos/process/store-files.ts';
import { runFio } from '../support/fio.ts';
import { age } from './aging.ts';
import type { Access, Backend, Disk, Snapshot } from './backend.ts';
import { AGING, type DiskState, MIB } from './loads.ts';

const FLEET_CLONES = 50;
const FILL = ['--rw=write', '--bs=1m', '--iodepth=8', '--refill_buffers'];
const FILL_WIDE = ['--rw=write:4092k', '--bs=4k', '--iodepth=16'];
const SCATTER = ['--rw=randwrite', '--bs=4k', '--iodepth=16', '--number_ios=256'];

export interface TurnDisks {
  readonly disks: readonly [Disk, ...Disk[]];
  /** The files with the data that was written in full, for `setPageCache`. */
  readonly files: readonly string[];
}

interface Origin extends TurnDisks {
  readonly snapshot: Snapshot;
}

export class DiskSupply {
  private readonly signal: AbortSignal;
  private readonly shared = new Map<Backend, Map<string, Promise<TurnDisks>>>();

  constructor(signal: AbortSignal) {
    this.signal = signal;
  }

  async provide(access: Access, state: DiskState, sizeBytes: number): Promise<TurnDisks> {
    const once = <Disks extends TurnDisks>(key: DiskState, create: () => Promise<Disks>) =>
      this.share(access.backend, `${key} ${sizeBytes}`, create);
    const origin = () => once('snapshotted', () => this.createOrigin(access, sizeBytes));
    switch (state) {
      case 'written':
      case 'neighbor':
        return once(state, () => this.createFilled(access, sizeBytes));
      case 'four': {
        const createFour = async (): Promise<TurnDisks> => {
          const disks: [Disk, ...Disk[]] = [...(await this.provide(access, 'written', sizeBytes)).disks];
          while (disks.length < 4) disks.push(...(await this.createFilled(access, sizeBytes)).disks);
          return { disks, files: [] };
        };
        return once(state, createFour);
      }
      case 'snapshotted':
        return origin();
      case 'aged':
        return once(state, () => this.createAged(access, sizeBytes));
      case 'wide':
        return once(state, () => this.createWide(access, sizeBytes));
      case 'new':
        return { disks: [await access.backend.create(sizeBytes)], files: [] };
      case 'clone':
      case 'used-clone': {
        const { snapshot, files } = await origin();
        const clone = await snapshot.clone();
        if (state === 'used-clone') await this.write(access, clone, sizeBytes, SCATTER);
        return { disks: [clone], files };
      }
      case 'fleet':
        // A server may cache the image between turns. The cache of librbd ends with fio.
        return access.isInClient
          ? once(state, () => this.createFleet(access, sizeBytes))
          : this.createFleet(access, sizeBytes);
    }
  }

  private share<Disks extends TurnDisks>(backend: Backend, key: string, create: () => Promise<Disks>): Promise<Disks> {
    const disks = this.shared.get(backend) ?? new Map<string, Promise<TurnDisks>>();
    this.shared.set(backend, disks);
    if (!disks.has(key)) disks.set(key, create());
    return disks.get(key) as Promise<Disks>;
  }

  private async createFilled(access: Access, sizeBytes: number): Promise<TurnDisks> {
    const { directory } = access.backend;
    const listFiles = () => (directory === null ? [] : filesBelow(directory));
    const before = new Set(listFiles());
    const disk = await access.backend.create(sizeBytes);
    await this.write(access, disk, sizeBytes, FILL);
    const hasData = (path: string) => (statSync(path, { throwIfNoEntry: false })?.size ?? 0) >= 4 * MIB;
    return {
      disks: [disk],
      files: listFiles().filter((path) => !before.has(path) && hasData(path)),
    };
  }

  private async createOrigin(access: Access, sizeBytes: number): Promise<Origin> {
    const filled = await this.createFilled(access, sizeBytes);
    return { ...filled, snapshot: await filled.disks[0].snapshot() };
  }

  private async createAged(access: Access, sizeBytes: number): Promise<TurnDisks> {
    const filled = await this.createFilled(access, sizeBytes);
    await age(this.signal, access.backend, filled.disks[0], { ...AGING, sizeBytes });
    return filled;
  }

  private async createWide(access: Access, sizeBytes: number): Promise<TurnDisks> {
    const disk = await access.backend.create(sizeBytes);
    await this.write(access, disk, sizeBytes, [...FILL_WIDE, `--number_ios=${sizeBytes / (4 * MIB)}`]);
    return { disks: [disk], files: [] };
  }

  private async createFleet(access: Access, sizeBytes: number): Promise<TurnDisks> {
    const { snapshot, files } = await this.createOrigin(access, sizeBytes);
    const disks: [Disk, ...Disk[]] = [await snapshot.clone()];
    while (disks.length < FLEET_CLONES) disks.push(await snapshot.clone());
    return { disks, files };
  }

  private async write(access: Access, disk: Disk, sizeBytes: number, load: readonly string[]): Promise<void> {
    await runFio(this.signal, [access.target(disk)], [...load, `--size=${sizeBytes}`, '--end_fsync=1']);
  }
}

/** Loads or evicts the files' pages without the server's help, so that no server gains a state of its own from it. */
export async function setPageCache(files: readonly string[], state: 'warm' | 'cold'): Promise<void> {
  if (files.length === 0) return;
  const script =
    state === 'warm'
      ? 'cat "$@" >/dev/null'
      : 'sync "$@" && for file; do dd if="$file" iflag=nocache count=0 status=none; done';
  await run('sh', ['-ec', script, 'sh', ...files]);
}
