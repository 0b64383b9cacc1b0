/** Volumes of a three-node cluster, at their owner and through a forwarding node. */
import type { Cluster } from '../../chaos/process/cluster.ts';
import { volumePath } from '../../chaos/process/raw-admin.ts';
import { DATA, withNbd } from '../support/nbd.ts';
import { type Access, type Backend, type Disk, nbdTarget } from './backend.ts';

const OWNER = 'n1';
const FORWARDER = 'n2';

export interface Archipelago {
  readonly owner: Access;
  readonly forwarded: Access;
}

export function accessCluster(cluster: Cluster, directory: string | null): Archipelago {
  const backend = new Volumes(cluster, directory);
  const at = (node: string, ...others: readonly string[]): Access => ({
    backend,
    target: ({ name }) => nbdTarget(cluster.uri(name, node)),
    uri: ({ name }) => cluster.uri(name, node),
    pids: () => [node, ...others].map((each) => cluster.dataPid(each) as number),
  });
  return {
    owner: at(OWNER),
    forwarded: {
      ...at(FORWARDER, OWNER),
      // A volume follows its writer, unless another writer is attached at the owner.
      around: ({ name }, body) =>
        withNbd(cluster.uri(name, OWNER), async (client) => {
          await client.write(0, DATA);
          return body();
        }),
    },
  };
}

class Volumes implements Backend {
  readonly directory: string | null;
  private readonly cluster: Cluster;
  private count = 0;

  constructor(cluster: Cluster, directory: string | null) {
    this.cluster = cluster;
    this.directory = directory;
  }

  create(sizeBytes: number): Promise<Disk> {
    return this.add('/v1/volumes', { size: sizeBytes });
  }

  private async add(path: string, body: object): Promise<Disk> {
    const admin = this.cluster.admin(OWNER);
    const name = `volume-${this.count++}`;
    await admin.call('POST', path, { name, ...body });
    await admin.call('POST', volumePath(name, 'migrate'), { to: OWNER });
    return {
      name,
      snapshot: async () => {
        const snapshot = `snapshot-${this.count++}`;
        await admin.call('POST', volumePath(name, 'snapshot'), { name: snapshot });
        return { clone: () => this.add(`/v1/snapshots/${snapshot}/clone`, {}) };
      },
    };
  }
}
