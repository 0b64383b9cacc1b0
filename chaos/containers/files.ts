/**
 * Object clients at all hosts, which run alongside the volume clients. Each client's responses must be consistent, and
 * all acknowledged objects must exist at the end.
 */
import type { Prng } from '../../src/base/index.ts';
import type { Cluster } from '../process/cluster.ts';
import { CONTAINER, FileClient } from '../process/file-client.ts';
import { ACCOUNT, serveObjects } from '../process/file-service.ts';
import type { HostContainer } from './host.ts';

const CLIENTS = 2;

export class HostedFiles {
  private readonly clients: readonly FileClient[];
  private readonly storageUrls: string[];

  private constructor(clients: readonly FileClient[], storageUrls: string[]) {
    this.clients = clients;
    this.storageUrls = storageUrls;
  }

  static async start(
    cluster: Cluster,
    hosts: ReadonlyMap<string, HostContainer>,
    prng: Prng,
    signal: AbortSignal,
  ): Promise<HostedFiles> {
    const { token, storageUrls: urls } = await serveObjects(cluster, CONTAINER, (node) => hosts.get(node)?.address);
    const storageUrls = [...urls];
    const clients = Array.from(
      { length: CLIENTS },
      (_, place) => new FileClient({ name: `c${place}`, prng: prng.fork(), storageUrls, token, signal }),
    );
    return new HostedFiles(clients, storageUrls);
  }

  get changes(): number {
    return this.clients.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
  }

  async run(): Promise<void> {
    await Promise.all(this.clients.map((client) => client.run()));
  }

  moved(place: number, address: string): void {
    const { port } = new URL(this.storageUrls[place] as string);
    this.storageUrls[place] = `http://${address}:${port}/v1/AUTH_${ACCOUNT}`;
  }

  /** Call this after every process was killed and all nodes are up again. */
  async judge(): Promise<void> {
    for (const client of this.clients) {
      await client.settle(0);
      for (const place of this.storageUrls.keys()) await client.audit(place);
    }
  }
}
