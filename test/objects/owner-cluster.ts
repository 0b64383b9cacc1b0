/**
 * Nodes that can own the object index: the real owner, index, registry and leases over one memory store, on a manual
 * clock.
 */
import { SimRegistry } from '../../chaos/sim/volume/registry.ts';
import { type ArchipelagoError, type LivenessEpoch, silentLog, type VolumeId } from '../../src/base/index.ts';
import {
  type BlockStore,
  type NodeStore,
  openMemoryStore,
  storeCall,
  type VolumeStore,
} from '../../src/blocker/index.ts';
import { PageCache } from '../../src/mapper/index.ts';
import type { UploadCommit } from '../../src/objects/calls.ts';
import type { ObjectRecord } from '../../src/objects/core/records.ts';
import { type IndexContext, IndexOwner } from '../../src/objects/index/index-owner.ts';
import { IndexRepairs } from '../../src/objects/repair/index-repairs.ts';
import type { Command, CommandValues, VolumeRecord } from '../../src/registry/index.ts';
import { LATEST_LEVEL } from '../../src/registry/levels.ts';
import { NodeLease } from '../../src/volume/lease.ts';
import { Interceptor, settle, TestClock } from './support.ts';

/** How long a response waits for the renewal of an expired lease. */
export const LEASE_WAIT_MS = 3_000;
/** The interval of the owner's background maintenance. */
export const MAINTENANCE_MS = 10_000;
export const CREATED_AT = '2026-01-31T00:00:00.000Z';
export const CONTAINER = { account: 'demo', container: 'box' };

export class OwnerCluster {
  readonly clock = new TestClock();
  readonly store: NodeStore;
  readonly registry = new SimRegistry();
  private readonly nodes: OwnerNode[] = [];

  constructor(store = openMemoryStore()) {
    this.store = store;
    for (let level = 2; level <= LATEST_LEVEL; level++) this.apply({ type: 'raiseLevel', level });
    this.apply({ type: 'createTable', createdAt: CREATED_AT });
  }

  /** The registry's record of the object index. */
  get record(): VolumeRecord {
    return this.registry.records().find(({ kind }) => kind === 'table')!;
  }

  /** Starts a node. Its lease lasts for ever unless `leaseMs` is given. */
  start(name: string, leaseMs = Number.POSITIVE_INFINITY, overrides: Partial<IndexContext> = {}): OwnerNode {
    const node = new OwnerNode(this, name, overrides);
    node.renew(leaseMs);
    this.nodes.push(node);
    node.owner.update(this.record);
    return node;
  }

  /** Applies a command, and notifies every node that is not partitioned. */
  apply<Type extends Command['type']>(command: Extract<Command, { type: Type }>): CommandValues[Type] {
    const result = this.registry.apply<Type>(command);
    for (const node of this.nodes) if (!node.isPartitioned) node.owner.update(this.record);
    return result;
  }

  /** Ends the node's liveness epoch, and with it the node's ownership. */
  expire({ name, livenessEpoch }: OwnerNode): void {
    this.apply({ type: 'expireNode', node: name, livenessEpoch, term: 1 });
  }

  /** Advances the clock, and runs the background maintenance at each interval on the way. */
  async run(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= MAINTENANCE_MS) {
      this.clock.advance(Math.min(left, MAINTENANCE_MS));
      await settle();
    }
  }

  /** Creates a volume and a snapshot of it. */
  snapshot(): VolumeId {
    const { id } = this.registry.create(8 << 20, 4 << 20);
    this.registry.acquire(id);
    return this.registry.snapshot(id, this.registry.reserve(id), null);
  }

  /** The hidden snapshots that the registry keeps for objects. */
  keptSnapshots(): VolumeRecord[] {
    return this.registry.records().filter(({ name }) => name.startsWith('/files/'));
  }
}

export class OwnerNode {
  readonly name: string;
  readonly owner: IndexOwner;
  readonly repairs: IndexRepairs;
  /** Store calls by method, registry commands by type, and their responses as 'TYPE response'. */
  readonly calls = new Interceptor();
  readonly takeovers: { epoch: number; clean: boolean }[] = [];
  /** Takeovers whose store handle has not been closed. */
  openLogs = 0;
  livenessEpoch: LivenessEpoch;
  /** A partitioned node receives no registry updates, except with the response to a command of its own. */
  isPartitioned = false;
  private readonly cluster: OwnerCluster;
  private readonly lease: NodeLease;
  private uploads = 0;

  constructor(cluster: OwnerCluster, name: string, overrides: Partial<IndexContext> = {}) {
    const { clock } = cluster;
    this.cluster = cluster;
    this.name = name;
    this.livenessEpoch = cluster.registry.start(name);
    this.lease = new NodeLease(clock, LEASE_WAIT_MS);
    this.lease.begin(this.livenessEpoch);
    const context: IndexContext = {
      node: name,
      livenessEpoch: () => this.livenessEpoch,
      registry: { propose: (command: Command) => this.propose(command) as Promise<never> },
      blockStore: this.interceptStore(cluster.store),
      pageCache: new PageCache(),
      lease: () => this.lease.current,
      level: () => LATEST_LEVEL,
      bootId: 'boot',
      clock,
      log: silentLog,
      ...overrides,
    };
    this.owner = new IndexOwner(context);
    this.repairs = new IndexRepairs(context, this.owner);
  }

  /** Extends the lease to `ms` from now. */
  renew(ms: number): void {
    this.lease.extend(this.livenessEpoch, this.cluster.clock.nowMs() + ms);
  }

  /** Gives an expired node a new liveness epoch, with a lease that lasts for ever. */
  revive(): void {
    this.livenessEpoch = this.cluster.apply<'reviveNode'>({
      type: 'reviveNode',
      node: this.name,
      livenessEpoch: this.livenessEpoch,
    }).livenessEpoch;
    this.lease.begin(this.livenessEpoch);
    this.renew(Number.POSITIVE_INFINITY);
  }

  createContainer(container = CONTAINER.container): Promise<unknown> {
    return this.owner.handle('changeContainer', { ...CONTAINER, container, headers: {}, mayCreate: true });
  }

  /** A commit request for a one-block object, under a newly opened generation. */
  async upload(name: string, fields: Partial<UploadCommit> = {}): Promise<UploadCommit> {
    const generation = await this.owner.handle('openGeneration', {});
    const data = { size: 5, blockBytes: 4 << 20, blocks: [{ generation, first: 0, count: 1 }], etag: 'ab'.repeat(16) };
    const metadata = { contentType: 'text/plain', headers: {}, deleteAt: null };
    return {
      ...CONTAINER,
      name,
      upload: `${this.name}${++this.uploads}`,
      generation,
      conditions: {},
      ...data,
      ...metadata,
      ...fields,
    };
  }

  /** Stores an object, and returns its commit request. */
  async put(name: string, fields: Partial<UploadCommit> = {}): Promise<UploadCommit> {
    const request = await this.upload(name, fields);
    const result = await this.owner.handle('commit', request);
    if ('refused' in result) throw new Error(`the upload of ${name} was refused: ${result.refused}`);
    return request;
  }

  async stat(name: string): Promise<ObjectRecord | null> {
    return (await this.owner.handle('look', { ...CONTAINER, name })).object;
  }

  private async propose(command: Command): Promise<unknown> {
    try {
      const result = await this.calls.run(command.type, () => this.cluster.apply(command));
      return await this.calls.run(`${command.type} response`, () => result);
    } finally {
      this.owner.update(this.cluster.record);
    }
  }

  private interceptStore(store: BlockStore): BlockStore {
    return overriding(store, {
      readPage: (...name) => this.calls.run('readPage', () => store.readPage(...name)),
      takeOver: async (id, epoch, clean) => {
        this.takeovers.push({ epoch, clean });
        const takeover = await store.takeOver(id, epoch, clean);
        // Intercepted after it has taken effect, so that a test can let another node take over before this one
        // continues.
        await this.calls
          .run('takeOver', () => this.openLogs++)
          .catch(async (error: unknown) => {
            await takeover.store.close();
            throw error;
          });
        return { ...takeover, store: this.interceptLog(takeover.store) };
      },
    });
  }

  private interceptLog(log: VolumeStore): VolumeStore {
    const { calls } = this;
    return overriding(log, {
      sync: () => calls.run('sync', () => log.sync()),
      writePage: (...page) => calls.run('writePage', () => log.writePage(...page)),
      writeHeader: (...header) => calls.run('writeHeader', () => log.writeHeader(...header)),
      close: () => calls.run('close', () => log.close().then(() => void this.openLogs--)),
      appendJournal: (segment, position, bytes, waiter) => {
        calls
          .run('appendJournal', () => storeCall((inner) => log.appendJournal(segment, position, bytes, inner)))
          .then(
            () => waiter.storeDone(null),
            (error: ArchipelagoError) => waiter.storeDone(error),
          );
        return false;
      },
    });
  }
}

function overriding<Target extends object>(target: Target, methods: Partial<Target>): Target {
  return Object.assign(Object.create(target) as Target, methods);
}
