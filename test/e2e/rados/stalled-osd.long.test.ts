/** While one of three OSDs is paused, the requests that do not need it complete, however many others wait for it. */
import { readFileSync } from 'node:fs';
import { beforeAll, expect, it } from 'vitest';
import { type CephCluster, ceph, createPool } from '../../../chaos/ceph/cluster.ts';
import { newPlace, openAt, type Place } from '../../../chaos/ceph/stores.ts';
import { silentLog, withTimeout } from '../../../src/base/index.ts';
import type { NodeStore } from '../../../src/blocker/index.ts';
import { RadosClient } from '../../../src/blocker/rados/client.ts';
import { monitorCommand } from '../../../src/blocker/rados/monitors.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { done, expectBytes, generationOf, owner, pattern, readOf } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS, sharedCeph, whileStopped } from '../support/ceph.ts';
import { startCluster } from '../support/cluster.ts';
import { atTestEnd, run } from '../support/processes.ts';

const MIB = 1 << 20;
const BLOCK_BYTES = 4 * MIB;
const PAUSED_OSD = 0;
/** Detects a hang before the read leases of the other OSDs expire. */
const HANG_MS = 35_000;
/** Sequential round trips, during which the stalled requests get as far as they can. */
const ROUNDS = 40;
const DATA = pattern(1, 4096);
const generation = generationOf(7);

const range = (length: number) => Array.from({ length }, (_, index) => index);
const hex = (value: number, digits: number) => value.toString(16).padStart(digits, '0');

/** Divides the first `count` blocks of a generation by whether their primary is the paused OSD. */
async function locate(place: Place, ofGeneration: number, count: number) {
  const client = await RadosClient.connect({ ...place, onBlocklisted: () => undefined }, systemClock, silentLog);
  atTestEnd(() => client.close());
  const found = { stalled: [] as number[], healthy: [] as number[] };
  for (const index of range(count)) {
    const object = `block.${hex(ofGeneration, 16)}.${hex(index, 8)}`;
    const request = { prefix: 'osd map', pool: place.blocksPool, nspace: place.namespace, object };
    const { up_primary } = await monitorCommand<{ up_primary: number }>(client, request);
    found[up_primary === PAUSED_OSD ? 'stalled' : 'healthy'].push(index);
  }
  return found;
}

async function open(place: Place): Promise<NodeStore> {
  const store = await openAt({ ...place, cacheBytes: 0 });
  atTestEnd(() => store.close());
  return store;
}

requireTools(CEPH_TOOLS)('with one of three OSDs paused', () => {
  let shared: CephCluster;

  beforeAll(async () => {
    shared = await sharedCeph({ osds: 3 });
  }, 600_000);

  /** No request of `stall` may end during the pause, and all must succeed after it. `round` must keep succeeding. */
  async function expectProgress(stall: () => Promise<unknown>[], round: (count: number) => Promise<unknown>) {
    const requests = await whileStopped([shared.osdPids[PAUSED_OSD]!], async () => {
      const stalled = stall();
      let ended = 0;
      const count = () => ended++;
      for (const request of stalled) request.then(count, count);
      for (const number of range(ROUNDS)) await withTimeout(round(number), HANG_MS, systemClock);
      expect(ended).toBe(0);
      return stalled;
    });
    await Promise.all(requests);
  }

  it('a store reads from the other primaries, and reports its status', async () => {
    const place = newPlace(shared);
    const store = await open(place);
    const { stalled, healthy } = await locate(place, generation, 64);
    await Promise.all(range(64).map((index) => store.writeBlock(generation, index, DATA)));
    const volumes = await Promise.all(range(40).map((id) => owner(store, id + 1)));
    const read = (index: number, bytes = DATA.byteLength) => readOf(store.immutableObject(generation, index), 0, bytes);
    const name = { generation, index: stalled[0]! };
    const list = async () => {
      for await (const _ of store.list('object', () => true));
    };
    // Its primary responds, but holds each read behind the write that it cannot replicate.
    const overwritten = volumes[0]!.object(generation, healthy.pop()!);
    await expectProgress(
      () => [
        done((waiter) => overwritten.write(0, pattern(1, MIB), waiter)),
        ...range(300).map(() => readOf(overwritten, 0, 512)),
        ...range(1200).map((index) =>
          done((waiter) => volumes[index % volumes.length]!.object(generation, 100 + index).create(0, DATA, waiter)),
        ),
        ...range(2000).map(() => read(name.index)),
        ...range(20).flatMap(() => [
          read(name.index, BLOCK_BYTES),
          store.objectExists(name),
          store.meter!.sizesOf('object', [name]),
          list(),
        ]),
      ],
      async (count) => {
        const index = healthy[count % healthy.length]!;
        expectBytes(await read(index), DATA);
        expect(await store.objectExists({ generation, index })).toBe(true);
        expect(await store.status()).toMatchObject({ kind: 'rados' });
      },
    );
  });

  it('a limited stream reads from the other primaries', async () => {
    const place = newPlace(shared);
    const store = await open(place);
    const { stalled, healthy } = await locate(place, generation, 64);
    for (const [index] of [stalled, healthy]) await store.writeBlock(generation, index!, DATA);
    const stream = (index: number) => readOf(store.immutableObject(generation, index), 0, MIB);
    const neighbor = (await owner(store)).object(generation, healthy[0]!);
    await expectProgress(
      () => range(16).map(() => stream(stalled[0]!)),
      async () => {
        await readOf(neighbor, 0, 512);
        await stream(healthy[0]!);
      },
    );
  });

  it('a volume and an upload write to placement groups without that OSD', async () => {
    // Such groups exist when a cluster has more OSDs than replicas.
    await createPool(shared.confFile, 'single');
    await ceph(shared.confFile, 'osd', 'pool', 'set', 'single', 'size', '1', '--yes-i-really-mean-it');
    await run('rados', ['--conf', shared.confFile, '-p', 'single', 'ls']);
    const place = { ...newPlace(shared), user: 'admin', blocksPool: 'single' };
    const store = await open(place);
    const { stalled, healthy } = await locate(place, generation, 600);
    const [volume, ...others] = await Promise.all(range(21).map((id) => owner(store, id + 1)));
    const large = pattern(2, BLOCK_BYTES);
    await expectProgress(
      () =>
        others.map((other, at) => done((waiter) => other.object(generation, stalled[at]!).create(0, large, waiter))),
      async () => {
        await done((waiter) => volume!.object(generation, healthy.pop()!).create(0, DATA, waiter));
        await store.writeBlock(generation, healthy.pop()!, DATA);
      },
    );
  });

  it('guests read from the other primaries, at the owner and through another node', async () => {
    const cluster = await startCluster();
    const attach = async (volume: string, node: string) => {
      const client = await NbdClient.connect(cluster.uri(volume, node));
      atTestEnd(() => client.close());
      return client;
    };
    const namespace = /namespace = "(.+)"/.exec(readFileSync(`${cluster.directory}/n1/node.toml`, 'utf8'))![1]!;
    const createVolume = async (name: string) => {
      await cluster.createVolume(name, '256M', 'n1');
      const local = await attach(name, 'n1');
      await Promise.all(range(64).map((index) => local.write(index * BLOCK_BYTES, DATA)));
      await local.flush();
      const listing = await run('rados', ['--conf', shared.confFile, '-p', 'blocks', '-N', namespace, 'ls']);
      const newest = Math.max(...listing.match(/(?<=^block\.)\w+/gm)!.map((text) => Number.parseInt(text, 16)));
      const blocks = await locate({ ...newPlace(shared), namespace }, newest, 64);
      return { local, remote: await attach(name, 'n2'), ...blocks };
    };
    const reader = await createVolume('reader');
    const others: (typeof reader)[] = [];
    for (const number of range(5)) others.push(await createVolume(`stalled-${number}`));
    const sink = new Uint8Array(MIB / 4);
    await expectProgress(
      () => [
        // Together they exceed the shared limits of n2's NBD server and of its link, in requests and in bytes.
        ...others.flatMap(({ remote, stalled }) =>
          range(256).map(() => remote.read(stalled[0]! * BLOCK_BYTES, sink.byteLength, sink)),
        ),
        ...others.flatMap(({ local }) => range(256).map((at) => local.write(at * MIB, DATA))),
        reader.remote.read(reader.stalled[0]! * BLOCK_BYTES, 512),
      ],
      async (count) => {
        const offset = reader.healthy[count % reader.healthy.length]! * BLOCK_BYTES;
        for (const guest of [reader.local, reader.remote]) expectBytes(await guest.read(offset, DATA.byteLength), DATA);
        if (count < ROUNDS - 1) return;
        expect((await cluster.status()).nodes.map(({ lease }) => lease)).toEqual([true, true, true]);
        expectBytes(await (await attach('reader', 'n2')).read(offset, DATA.byteLength), DATA);
        expect(await cluster.owner('reader')).toBe('n1');
      },
    );
  });
});
