/** The index process collects garbage by a copy of the registry, which may be behind. */
import { describe, expect, it } from 'vitest';
import { ScopedFixture } from '../../chaos/fixtures/scoped-gc.ts';
import { ArchipelagoError, nextTurn, silentLog } from '../../src/base/index.ts';
import { INDEX_PROCESS, type IndexProcessMethods } from '../../src/cluster/index-methods.ts';
import { systemClock } from '../../src/daemon/clock.ts';
import { serveIndex } from '../../src/node/index/services.ts';
import { Channel, memoryPorts } from '../../src/rpc/index.ts';

describe.each(['full scan', 'scoped cycle'])('a %s', (kind) => {
  /** Block 0 belongs to a snapshot that the process learns of only by a barrier. Block 1 is garbage. */
  async function collect(copied: () => Promise<void>) {
    const fixture = new ScopedFixture();
    const { registry } = fixture.registry;
    const disk = fixture.create('disk');
    await fixture.fill(disk, [0], 'kept');
    fixture.remove(await fixture.fill(disk, [1]));
    const [port, childPort] = memoryPorts();
    serveIndex(childPort, systemClock, async () => ({
      store: fixture.store,
      log: silentLog,
      listen: async () => null,
    }));
    const barrier = async (): Promise<void> => {
      await nextTurn();
      await index.request('table', { volumes: [...registry.records()] } as never);
    };
    const index = new Channel<object, IndexProcessMethods>(port, { barrier, copied }, INDEX_PROCESS, systemClock);
    const gc = { maxOperationsPerSecond: 1_000_000, memoryBytes: 64 << 20 };
    await index.request('start', { config: { name: 'a', gc }, bootId: 'boot' } as never);
    const [removals, begun] = [[...registry.removals.values()], fixture.begin()];
    const { error } = await (kind === 'full scan'
      ? index.request('collect', begun)
      : index.request('collectRemovals', { begun, removals }));
    return { error: error?.code, blocks: (await fixture.stored()).map((name) => Number(name.split('/')[1])) };
  }

  it('reads the records after a barrier', async () => {
    expect(await collect(async () => undefined)).toEqual({ blocks: [0] });
  });

  it('deletes nothing before the registry backup has caught up', async () => {
    const failure = new ArchipelagoError('io-error', 'the registry backup has failed');
    expect(await collect(() => Promise.reject(failure))).toEqual({ error: 'io-error', blocks: [0, 1] });
  });
});
