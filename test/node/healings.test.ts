/** A healing or a drop in the registry reaches the disk cache of a node, whether that is running or down. */
import { describe, expect, it } from 'vitest';
import { silentLog } from '../../src/base/index.ts';
import type { DataChannel } from '../../src/cluster/data-child.ts';
import { NodeLiveness, type NodeLivenessOptions } from '../../src/cluster/leases/liveness.ts';
import { Healings } from '../../src/node/data/healings.ts';
import { serviceMethods } from '../../src/node/data/services.ts';
import { type Command, LATEST_LEVEL } from '../../src/registry/index.ts';
import { CacheFixture, CHUNK, idle } from '../blocker/disk-cache/support.ts';
import { generationOf, pattern } from '../contract/store-support.ts';
import { hashOf, RegistryHarness } from '../registry/harness.ts';

it('evicts everything before it adopts a stamp that it has not followed, and nothing for the same stamp', () => {
  const calls: string[] = [];
  const diskCache = { setStamp: (stamp: string) => calls.push(stamp) } as never;
  const healings = new Healings({ evictAll: () => calls.push('evict'), diskCache }, { dropAll: () => 0 }, 'id');
  healings.setStamp('0/1');
  for (const stamp of ['0/1', '0/2']) healings.skipTo(stamp);
  expect(calls).toEqual(['id/0/1', 'id/0/1', 'evict', 'id/0/2']);
});

const HEALED = { generation: generationOf(1), index: 1 };
const RIGHT = pattern(9, CHUNK);
const HEALING: Command = {
  type: 'recordHealing',
  blocks: [{ ...HEALED, sha256: hashOf('right'), failedDigest: null }],
};
const DROP: Command = { type: 'dropCaches', dropId: 77 };

/** The path from the registry through the notices of the control process to the cache of the data process. */
class CachingNode {
  readonly harness = new RegistryHarness();
  readonly fixture = new CacheFixture();
  private liveness: NodeLiveness | null = null;

  constructor() {
    this.harness.registry.onChange((change) => this.liveness?.registryChanged(change));
  }

  stop(): void {
    this.liveness = null;
  }

  async start(clusterId = 'id'): Promise<void> {
    const { harness, fixture } = this;
    fixture.replaceProcess();
    const store = { evict: fixture.store.evict!, evictAll: fixture.store.evictAll!, diskCache: fixture.cache };
    const healings = new Healings(store, { dropAll: () => 0 }, clusterId);
    const notices = { table: () => undefined, registry: () => undefined, damageChanged: () => undefined };
    const methods = serviceMethods(() => ({ healings, notices }) as never);
    const channel = {
      request: async (_activate: string, { cacheStamp }: { cacheStamp: string }) => healings.setStamp(cacheStamp),
      notify: (method: keyof typeof methods, notice: never) => Reflect.apply(methods[method], methods, [notice]),
    };
    this.liveness = new NodeLiveness({
      node: 'a',
      registry: harness.registry,
      log: silentLog,
      leases: () => null,
      propose: (async (command) => harness.do(command)) as NodeLivenessOptions['propose'],
      restartData: () => undefined,
    });
    const addresses = { peerId: 'peera', controlAddresses: [], dataAddresses: [] };
    const start = { type: 'startNode', name: 'a', version: '1.0.0', ...addresses } as const;
    await this.liveness.begin(channel as unknown as DataChannel, start);
    await idle();
  }

  isHit(index: number, expected: Uint8Array): Promise<boolean> {
    return this.fixture.isHit(this.fixture.open(index), 0, expected);
  }
}

/** The node has cached two objects, and another process has then replaced the first one in the store. */
async function withOutdatedChunk() {
  const node = new CachingNode();
  await node.start();
  node.harness.do({ type: 'raiseLevel', level: LATEST_LEVEL });
  await node.fixture.pass(2, 1);
  const [damaged, other] = [await node.fixture.image(HEALED.index, CHUNK), await node.fixture.image(2, CHUNK)];
  for (const { object, bytes } of [damaged, other]) await node.fixture.isHit(object, 0, bytes);
  await node.fixture.pass();
  await node.fixture.raw.restoreBlock(HEALED, RIGHT);
  expect(await node.isHit(HEALED.index, damaged.bytes)).toBe(true);
  return { node, other: other.bytes };
}

describe('a running node', () => {
  it('evicts a healed block, and keeps the others across its next restart', async () => {
    const { node, other } = await withOutdatedChunk();
    node.harness.do(HEALING);
    expect(await node.isHit(HEALED.index, RIGHT)).toBe(false);
    await node.fixture.pass();
    await node.start();
    await node.isHit(HEALED.index, RIGHT);
    expect(await node.isHit(2, other)).toBe(true);
  });

  it('evicts everything at a drop', async () => {
    const { node } = await withOutdatedChunk();
    node.harness.do(DROP);
    expect(await node.isHit(HEALED.index, RIGHT)).toBe(false);
  });
});

describe('a node that was down', () => {
  it.each<[string, Command]>([
    ['a healing', HEALING],
    ['a drop', DROP],
    ['a recovery', { type: 'recover', incarnation: 1 }],
  ])('during %s starts with an empty cache', async (_, command) => {
    const { node } = await withOutdatedChunk();
    node.stop();
    node.harness.do(command);
    await node.start();
    expect(await node.isHit(HEALED.index, RIGHT)).toBe(false);
  });

  it('loads no file of another cluster', async () => {
    const { node } = await withOutdatedChunk();
    await node.start('other');
    expect(await node.isHit(HEALED.index, RIGHT)).toBe(false);
  });
});
