/** RBD images with their default features, which include layering, under fio's librbd engine. */
import { readFileSync, writeFileSync } from 'node:fs';
import { run } from '../../chaos/process/programs.ts';
import { RBD_POOL } from '../support/ceph.ts';
import type { Access, Backend, Disk } from './backend.ts';
import { MIB } from './loads.ts';

export class RbdImages implements Backend {
  readonly directory = null;
  private readonly confFile: string;
  private readonly signal: AbortSignal;
  private count = 0;

  constructor(confFile: string, signal: AbortSignal) {
    this.confFile = confFile;
    this.signal = signal;
  }

  /** By default the cache is write-through until the first flush, which a guest sends while it boots. */
  access(cache: 'none' | 'writearound' | 'writeback'): Access {
    const settings =
      cache === 'none'
        ? 'rbd cache = false'
        : `rbd cache = true\nrbd cache policy = ${cache}\nrbd cache writethrough until flush = false`;
    const confFile = `${this.confFile}.${cache}`;
    writeFileSync(confFile, `${readFileSync(this.confFile, 'utf8')}[client]\n${settings}\n`);
    return {
      backend: this,
      isInClient: true,
      target: ({ name }) => ({
        name,
        engine: ['--ioengine=rbd', '--clientname=admin', `--pool=${RBD_POOL}`, `--rbdname=${name}`],
        environment: { CEPH_CONF: confFile },
      }),
      pids: () => [],
    };
  }

  create(sizeBytes: number): Promise<Disk> {
    return this.add('create', '--size', `${sizeBytes / MIB}M`);
  }

  private async add(...command: readonly string[]): Promise<Disk> {
    const name = `image-${this.count++}`;
    await this.rbd(...command, name);
    return {
      name,
      snapshot: async () => {
        const snapshot = `${name}@${this.count++}`;
        await this.rbd('snap', 'create', '--no-progress', snapshot);
        return { clone: () => this.add('clone', '--rbd-default-clone-format', '2', snapshot) };
      },
    };
  }

  private rbd(...args: readonly string[]): Promise<string> {
    return run('rbd', ['--conf', this.confFile, '--pool', RBD_POOL, ...args], { signal: this.signal });
  }
}
