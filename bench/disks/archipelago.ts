/** Volumes of a three-node cluster, at their owner and through a forwarding node. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parse, stringify } from 'smol-toml';
import { type Cluster, prepareCluster } from '../../chaos/process/cluster.ts';
import { volumePath } from '../../chaos/process/raw-admin.ts';
import { eventually } from '../../chaos/process/wait.ts';
import { nodePaths } from '../../src/daemon/layout.ts';
import { collect } from '../support/collection.ts';
import type { Undoing } from '../support/interruptible.ts';
import { BLOCK_BYTES, DATA, withNbd } from '../support/nbd.ts';
import { type Access, type Backend, type Disk, nbdTarget } from './backend.ts';
import { CacheControl, type CachePlace } from './disk-cache.ts';
import { DISK_CACHE_BYTES } from './loads.ts';
import { throughPageCache } from './page-cache.ts';

const OWNER = 'n1';
const FORWARDER = 'n2';

export interface Archipelago {
  readonly cluster: Cluster;
  readonly owner: Access;
  readonly forwarded: Access;
  readonly mapped: Access;
  collectGarbage(): Promise<void>;
  /** Kills the disk's owner and restarts it. Resolves when the next owner has fenced all blocks. */
  forceTakeover(disk: Disk): Promise<void>;
}

export interface CephStore {
  readonly confFile: string;
  /** The size of the owner's block cache, if it is not the default. */
  readonly cacheBytes?: number;
  readonly diskCache?: CachePlace;
  /** The pool for block objects, if it is not the default. */
  readonly blocksPool?: string;
}

/** Null selects this checkout, and the `file` store. */
export async function startArchipelago(
  { atEnd, signal }: Undoing,
  checkout: string | null,
  ceph: CephStore | null,
  upArguments: readonly string[] = [],
): Promise<Archipelago> {
  // `up` cannot be interrupted. A signal from the cleanup of the previous fixture needs an event loop iteration.
  await sleep(1, undefined, { signal });
  const cluster = await prepareCluster(atEnd);
  if (checkout !== null) cluster.launcher = join(checkout, 'bin/archipelago.js');
  const place = ceph?.diskCache;
  await cluster.up(
    ...upArguments,
    ...(ceph === null ? [] : ['--store', 'rados', '--ceph-conf', ceph.confFile]),
    ...(ceph?.blocksPool === undefined ? [] : ['--ceph-blocks-pool', ceph.blocksPool]),
    ...(place === undefined ? [] : ['--disk-cache', place.directory, '--disk-cache-size', `${DISK_CACHE_BYTES}`]),
  );
  if (ceph?.cacheBytes !== undefined) await resizeCache(cluster, ceph.cacheBytes);
  const archipelago = accessCluster(cluster, ceph === null ? join(cluster.directory, 'store') : null);
  if (place === undefined) return archipelago;
  return {
    ...archipelago,
    owner: { ...archipelago.owner, diskCache: new CacheControl(cluster, OWNER, place, signal) },
  };
}

async function resizeCache(cluster: Cluster, cacheBytes: number): Promise<void> {
  const file = nodePaths(cluster.directory, OWNER).config;
  const config = parse(readFileSync(file, 'utf8'));
  await cluster.terminate(OWNER);
  writeFileSync(file, stringify({ ...config, store: { ...(config.store as object), cacheBytes } }));
  await cluster.start(OWNER);
  await cluster.ready();
}

async function forceTakeover(cluster: Cluster, { name }: Disk): Promise<void> {
  const victim = await cluster.owner(name);
  if (victim === null) throw new Error(`${name} has no owner to kill`);
  const survivor = victim === OWNER ? FORWARDER : OWNER;
  await withNbd(cluster.uri(name, survivor), async (client) => {
    await cluster.kill(victim);
    await client.read(0, DATA.length);
    await cluster.start(victim);
    await cluster.ready();
    await eventually(`${name} is fenced`, async () => {
      const { unfencedBytes } = await cluster.admin(survivor).call<{ unfencedBytes?: number }>('GET', volumePath(name));
      return !unfencedBytes;
    });
  });
}

function accessCluster(cluster: Cluster, directory: string | null): Archipelago {
  const backend = new Volumes(cluster, directory);
  const at = (node: string, ...others: readonly string[]): Access => ({
    backend,
    target: ({ name }) => nbdTarget(cluster.uri(name, node)),
    uri: ({ name }) => cluster.uri(name, node),
    pids: () => [node, ...others].map((each) => cluster.dataPid(each) as number),
  });
  return {
    cluster,
    owner: at(OWNER),
    mapped: throughPageCache(cluster, OWNER, at(OWNER)),
    forwarded: {
      ...at(FORWARDER, OWNER),
      // A volume follows its writer, unless another writer is attached at the owner. The open allows both.
      around: ({ name }, body) =>
        withNbd(cluster.uri(name, OWNER), async (client) => {
          const admin = cluster.admin(OWNER);
          await admin.call('POST', volumePath(name, 'open'), { shared: true });
          await client.write(0, DATA);
          return body().finally(() => admin.call('POST', volumePath(name, 'close')));
        }),
    },
    collectGarbage: () => collect(cluster.admin(OWNER)),
    forceTakeover: (disk) => forceTakeover(cluster, disk),
  };
}

class Volumes implements Backend {
  readonly directory: string | null;
  private readonly cluster: Cluster;
  private count = 0;
  private emptySnapshot: Promise<string> | null = null;

  constructor(cluster: Cluster, directory: string | null) {
    this.cluster = cluster;
    this.directory = directory;
  }

  create(sizeBytes: number): Promise<Disk> {
    return this.add('/v1/volumes', { size: sizeBytes });
  }

  withExport<Result>({ name }: Disk, body: (uri: string) => Promise<Result>): Promise<Result> {
    return body(this.cluster.uri(name, OWNER));
  }

  /**
   * A diff needs the volume's map root, so the owner writes its log home and checkpoints the map. Unlike a snapshot or
   * a release, it leaves the volume as it is for the next turn.
   */
  async drain({ name }: Disk): Promise<void> {
    this.emptySnapshot ??= this.createEmptySnapshot();
    await this.cluster.admin(OWNER).call('GET', `${volumePath(await this.emptySnapshot, 'diff')}?to=${name}`);
  }

  private async createEmptySnapshot(): Promise<string> {
    const { name } = await this.create(BLOCK_BYTES);
    const snapshot = `snapshot-${this.count++}`;
    await this.cluster.admin(OWNER).call('POST', volumePath(name, 'snapshot'), { name: snapshot });
    return snapshot;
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
        return {
          clone: () => this.add(`/v1/snapshots/${snapshot}/clone`, {}),
          remove: () => admin.call('DELETE', `${volumePath(snapshot)}?permanent=true`),
        };
      },
    };
  }
}
