/** The `rados` store in a namespace of its own on a real Ceph cluster. Objects are named `POOL/OBJECT`. */
import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { silentLog } from '../../src/base/index.ts';
import { type NodeStore, openRadosStore, type UserKey } from '../../src/blocker/index.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { type CephCluster, NAMESPACE_PREFIX } from '../ceph/cluster.ts';
import { CLUSTER_ID } from './cluster.ts';
import type { ObjectKind, RawObject, StoreImage, SweptStore } from './store.ts';

interface HexObject {
  readonly data: string;
  readonly attributes: Record<string, string>;
}

export class SweptRados implements SweptStore {
  readonly isExact = true;
  readonly hasWriteLogs = true;
  readonly namespace = NAMESPACE_PREFIX + randomUUID();
  readonly key: UserKey | undefined;
  private readonly place;
  /** The `rados` command would take longer for each object than a case does. */
  private readonly helper;
  private readonly responses: AsyncIterator<string>;

  constructor({ confFile, user, mapsPool, blocksPool }: CephCluster, key?: UserKey) {
    this.key = key;
    const { namespace } = this;
    this.place = { confFile, user, mapsPool, blocksPool, namespace, clusterId: CLUSTER_ID };
    const script = join(import.meta.dirname, 'rados-objects.py');
    this.helper = spawn('/usr/bin/python3', [script, confFile, user, namespace, mapsPool, blocksPool], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    this.responses = createInterface(this.helper.stdout)[Symbol.asyncIterator]();
  }

  open(mustExist: boolean): Promise<NodeStore> {
    return openRadosStore({
      ...this.place,
      mustExist,
      key: this.key,
      cacheBytes: 1 << 20,
      onBlocklisted: () => undefined,
      clock: systemClock,
      log: silentLog,
    });
  }

  reboot(): void {
    // A host keeps nothing of this store.
  }

  async save(): Promise<StoreImage> {
    const objects = await this.request<Record<string, HexObject>>('save');
    return new Map(Object.entries(objects).map(([name, object]) => [name, fromHex(object)]));
  }

  load(image: StoreImage): Promise<void> {
    return this.request('load', mapValues(Object.fromEntries(image), toHex));
  }

  async get(name: string): Promise<RawObject | null> {
    const object = await this.request<HexObject | null>('get', name);
    return object && fromHex(object);
  }

  set(name: string, object: RawObject | null): Promise<void> {
    return this.request('put', name, object && toHex(object));
  }

  segmentOf(name: string) {
    // The seal has the name of a segment, and no content.
    if (name.endsWith('ffffffff')) return null;
    const [, log, segment] = /\/journal\.(\w+)\.(\w+)$/.exec(name) ?? [];
    return log === undefined ? null : { log: Number.parseInt(log, 16), segment: Number.parseInt(segment!, 16) };
  }

  kindOf(name: string): ObjectKind {
    if (name.includes('/block.')) return 'block';
    if (name.includes('/header.') || name.includes('/journal.')) return 'log';
    if (name.includes('/note.')) return 'note';
    if (name.endsWith('/keys')) return 'key slot';
    return name.includes('/copy.') && !/\.0+$/.test(name) ? 'backup increment' : 'other';
  }

  async dispose(): Promise<void> {
    this.helper.stdin.end();
    if (this.helper.exitCode === null) await once(this.helper, 'exit');
  }

  private async request<Result>(...request: unknown[]): Promise<Result> {
    this.helper.stdin.write(`${JSON.stringify(request)}\n`);
    const { done, value } = await this.responses.next();
    if (done) throw new Error(`rados-objects.py has ended during '${request[0]}'`);
    return JSON.parse(value) as Result;
  }
}

function mapValues<From, To>(record: Readonly<Record<string, From>>, change: (value: From) => To): Record<string, To> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, change(value)]));
}

function toHex({ data, attributes }: RawObject): HexObject {
  return { data: data.toString('hex'), attributes: mapValues(attributes, (value) => value.toString('hex')) };
}

function fromHex({ data, attributes }: HexObject): RawObject {
  return { data: Buffer.from(data, 'hex'), attributes: mapValues(attributes, (value) => Buffer.from(value, 'hex')) };
}
