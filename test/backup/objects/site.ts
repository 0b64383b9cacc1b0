/** A real object index on a memory store, which the engine reaches through the real messages of a transfer. */

import { createHash, randomBytes } from 'node:crypto';
import { expect } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import type { AdminClient } from '../../../src/api/client/client.ts';
import { backupObjects } from '../../../src/backup/objects/backup.ts';
import { TRANSFER_PROTOCOL } from '../../../src/backup/objects/protocol.ts';
import type { ObjectBackupRequest, ObjectRestoreRequest } from '../../../src/backup/objects/requests.ts';
import { restoreObjects } from '../../../src/backup/objects/restore.ts';
import type { ObjectContext } from '../../../src/backup/objects/transfer.ts';
import type { Target } from '../../../src/backup/target/target.ts';
import { silentLog } from '../../../src/base/index.ts';
import type { NodeStore } from '../../../src/blocker/index.ts';
import { retrying } from '../../../src/cluster/index-client.ts';
import { PageCache } from '../../../src/mapper/index.ts';
import { readRange } from '../../../src/objects/backup/contents.ts';
import { entriesBelow } from '../../../src/objects/backup/entries.ts';
import type { ContainerChange, UploadCommit } from '../../../src/objects/calls.ts';
import {
  GatewayGenerations,
  type IndexCaller,
  ObjectData,
  type ObjectRecord,
  objectCalls,
} from '../../../src/objects/index.ts';
import { KINDS } from '../../../src/objects/repair/records.ts';
import { Channel, memoryPorts } from '../../../src/rpc/index.ts';
import { backupServer, restoreServer } from '../../../src/services/backups/object-server.ts';
import { DamagedIndex } from '../../objects/repair/damaged-index.ts';
import { contextOf } from '../support.ts';

export const MIB = 1 << 20;
const ACCOUNTS = ['anna', 'bert'];
/** The fields that a restore need not preserve. */
const LOCAL_FIELDS = ['upload', 'blocks', 'block', 'list', 'insertions', 'revokedAtMs'];

export function keyOf(path: string) {
  const [account = '', container = '', ...name] = path.split('/');
  return { account, container, name: name.join('/') };
}

/** Returns a site with the bucket `anna/box`, and an empty one. */
export async function twoSites(box: Partial<ContainerChange> = {}, isEncrypted = true) {
  const files = new MemoryFiles();
  const target = { ...files.connect(), isEncrypted };
  await target.identity.initialize();
  const [site, fresh] = [new Site(target), new Site(target)];
  await site.createBucket('anna/box', box);
  fresh.cluster.clock.advance(5000);
  const chunks = () => [...files.files.keys()].filter((key) => key.startsWith('chunks/'));
  return { site, fresh, target, files: files.files, chunks };
}

export class Site extends DamagedIndex {
  /** Runs before each request of the engine, and before each call of a transfer to the index. */
  before: (name: string, request: unknown) => unknown = () => undefined;
  readonly call = retrying(({ name, request }) => this.node.owner.handle(name, request as never), this.cluster.clock);
  private readonly target: Target;
  private readonly data = new ObjectData({
    blockStore: this.cluster.store,
    pageCache: new PageCache(),
    index: objectCalls(this.call),
    names: new GatewayGenerations(this.call, this.cluster.clock, silentLog),
    clock: this.cluster.clock,
    uploadBytes: 64 * MIB,
  });

  constructor(target: Target, store?: NodeStore) {
    super(store);
    this.target = target;
  }

  createBucket(path: string, change: Partial<ContainerChange> = {}) {
    this.cluster.clock.advance(1);
    return this.call('changeContainer', { ...keyOf(path), headers: {}, mayCreate: true, ...change });
  }

  async put(
    path: string,
    content: Buffer = randomBytes(100),
    fields: Partial<UploadCommit> = {},
    isDeduplicated = true,
  ) {
    const key = keyOf(path);
    const policyRevision = (await this.look(path)).container?.configurations?.policy;
    const metadata = {
      contentType: 'text/plain',
      headers: {},
      deleteAt: null,
      ...(policyRevision && { policyRevision }),
    };
    const result = await this.data.write(
      ReadableStream.from([content]),
      content.length,
      (written) => this.call('commit', { ...key, ...written, ...metadata, conditions: {}, ...fields }),
      { account: key.account, tenant: key.account, isDeduplicated, ...(fields.class && { class: fields.class }) },
    );
    expect(result).not.toHaveProperty('refused');
    return content;
  }

  /** Stores `anna/box/0000` and so on. */
  async fill(count: number, bytes: number): Promise<string[]> {
    const paths = Array.from({ length: count }, (_, number) => `anna/box/${String(number).padStart(4, '0')}`);
    await Promise.all(paths.map((path) => this.put(path, randomBytes(bytes))));
    return paths;
  }

  copy(from: string, to: string) {
    const change = {
      headers: {},
      contentType: null,
      deleteAt: null,
      isFresh: false,
      conditions: {},
      fromConditions: {},
    };
    return this.data.copy((ids) => this.call('copy', { ...keyOf(to), from: keyOf(from), ...ids, ...change }));
  }

  delete(path: string) {
    return this.call('remove', { ...keyOf(path), conditions: {} });
  }

  look(path: string) {
    return this.call('look', keyOf(path));
  }

  async get(path: string): Promise<Buffer | null> {
    const { object } = await this.look(path);
    return object && readRange(this.data.reader, object, 0, object.size);
  }

  async loseBlock(path: string): Promise<void> {
    await this.cluster.store.remove('object', [(await this.look(path)).object!.pieces![0]!.block!]);
  }

  async countBlocks(): Promise<number> {
    const blocks = new Set<string>();
    for (const kind of 'lov')
      for await (const entry of entriesBelow(this.call, Buffer.from(kind)))
        for (const { generation, first, count } of entry.blocks)
          for (let index = first; index < first + count; index++) blocks.add(`${generation}/${index}`);
    return blocks.size;
  }

  /** Checks the index, and returns its records with the hashes of their contents. */
  async dump(): Promise<Record<string, unknown>> {
    expect((await this.check()).problems).toEqual([]);
    const records: Record<string, unknown> = {};
    for (const kind of ['a', 'b', 'c', 'k', 'o', 'p', 'v', 'x', 'y'] as const) {
      for await (const entry of entriesBelow(this.call, Buffer.from(kind))) {
        if (kind === 'p' && entry.key.at(-1) === 0) continue;
        const record = KINDS[kind].decode(entry) as ObjectRecord;
        records[Buffer.from(entry.key).toString()] = record.upload ? await this.describe(record) : record;
      }
    }
    return JSON.parse(JSON.stringify(records, (name, value) => (LOCAL_FIELDS.includes(name) ? undefined : value)));
  }

  async backUp(request: Partial<ObjectBackupRequest> = {}) {
    this.cluster.clock.advance(1);
    const backupAtMs = this.cluster.clock.wallMs();
    return { ...(await backupObjects({ schedule: null, previous: [], ...request }, this.connect())), backupAtMs };
  }

  restore(
    { parts, backupAtMs }: { parts: string[]; backupAtMs?: number },
    request: Partial<ObjectRestoreRequest> = {},
  ) {
    const accounts = new Map(ACCOUNTS.map((name) => [name, { accountId: name }]));
    const defaults = {
      parts,
      backupAtMs,
      accounts,
      withAccess: true,
      trusted: new Set(ACCOUNTS),
      restoreDisks: async () => undefined,
    };
    return restoreObjects({ ...defaults, ...request }, this.connect());
  }

  private async describe(record: ObjectRecord) {
    const content = createHash('sha1');
    for await (const chunk of this.data.read(record, 0, record.size)) content.update(chunk);
    return { firstUpload: record.upload, ...record, content: content.digest('hex') };
  }

  private connect(): ObjectContext {
    const { store: blockStore, clock } = this.cluster;
    const intercept = (name: string, work: (request: never) => unknown) => async (request: unknown) => {
      await this.before(name, request);
      return work(request as never);
    };
    const index = ((name, request) => intercept(name, () => this.call(name, request))(request)) as IndexCaller;
    const ignore = () => undefined;
    const confirmTenant = async (account: string) => void (await this.before('confirmTenant', account));
    const host = {
      index,
      blockStore,
      clock,
      hasIndex: true,
      generations: new GatewayGenerations(index, clock, silentLog),
      confirmTenant,
      onData: ignore,
      onFinished: ignore,
    };
    const handlers = Object.entries({ ...backupServer(host), ...restoreServer(host) });
    const [port, nodePort] = memoryPorts();
    const served = Object.fromEntries(handlers.map(([name, handler]) => [name, intercept(name, handler)]));
    new Channel<object, Record<string, never>>(nodePort, served, { name: 'the client', methods: {} }, clock);
    const lost = new AbortController();
    nodePort.on('disconnect', () => setImmediate(() => lost.abort()));
    const value = { socket: '', clusterId: 'cluster', protocol: TRANSFER_PROTOCOL };
    const client = { open: async () => ({ value, lost: lost.signal, close: ignore }) } as unknown as AdminClient;
    return { ...contextOf(this.target), client, connectObjects: async () => port };
  }
}
