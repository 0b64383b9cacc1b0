/** The node on which a test restores a lost cluster. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse, stringify } from 'smol-toml';
import { expect } from 'vitest';
import { RawAdminClient } from '../../../chaos/process/raw-admin.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import type { Cluster } from './cluster.ts';
import { eventually } from './wait.ts';

/** A node in the cluster's directory that `up` does not manage. */
export class NewNode {
  private readonly cluster: Cluster;
  readonly name: string;
  readonly home: string;

  constructor(cluster: Cluster, name: string) {
    this.cluster = cluster;
    this.name = name;
    this.home = join(cluster.directory, name);
  }

  /** Writes the configuration that an administrator would: the name, the listen addresses and the store. */
  prepare(lost: string): void {
    const { clusterId, listen, dataListen, objects, store } = parse(
      readFileSync(join(this.cluster.directory, lost, 'node.toml'), 'utf8'),
    );
    mkdirSync(this.home);
    // A leftover of an interrupted restore.
    mkdirSync(join(this.home, 'raft.restoring', 'log'), { recursive: true });
    writeFileSync(this.config, stringify({ name: this.name, clusterId, listen, dataListen, objects, store }));
  }

  get config(): string {
    return join(this.home, 'node.toml');
  }

  cli(...args: string[]) {
    return this.cluster.cli([...args, '--socket', join(this.home, 'admin.sock')]);
  }

  async json<Value>(...args: string[]): Promise<Value> {
    const { status, value, stderr } = await this.cli(...args);
    expect([status, stderr]).toEqual([0, '']);
    return value as Value;
  }

  get admin(): RawAdminClient {
    return new RawAdminClient(join(this.home, 'admin.sock'), systemClock);
  }

  uri(volume: string): string {
    return `nbd+unix:///${encodeURIComponent(volume)}?socket=${join(this.home, 'nbd.sock')}`;
  }

  async start(): Promise<void> {
    await this.cluster.start(this.name);
    await eventually(
      `${this.name} serves`,
      () =>
        this.admin.call('GET', '/readyz').then(
          () => true,
          () => false,
        ),
      60_000,
    );
  }
}
