/**
 * The scrub process runs one scrub or one space scan, or hashes one snapshot or block. It reads the store directly and
 * at a low priority, away from volume I/O and object requests. It owns nothing, so its parent ends it by killing it.
 */
import { join } from 'node:path';
import type { VolumeId } from '../../base/index.ts';
import { checkFileStore } from '../../blocker/index.ts';
import { IndexClient } from '../../cluster/index-client.ts';
import { FILES_SOCKET } from '../../cluster/objects-methods.ts';
import { systemClock as clock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { lowerCpuPriority } from '../../daemon/cpu-priority.ts';
import { becomeJobProcess, throttled } from '../../daemon/job-process.ts';
import { dieOnBugs, openLog } from '../../daemon/log.ts';
import { openStore } from '../../daemon/open-store.ts';
import { PageCache, type ScanProgress } from '../../mapper/index.ts';
import {
  BLOCK_BYTES,
  DamageRecord,
  HashmapPages,
  type HashmapPagesOptions,
  Healer,
  hashRestoredBlock,
  MerkleHash,
  objectCalls,
  Scrub,
} from '../../objects/index.ts';
import { Channel, type Handlers } from '../../rpc/index.ts';
import { SCRUB_PARENT, type ScrubParentMethods, type ScrubProcessMethods } from '../../services/scrub/methods.ts';
import { runSpaceScan } from '../../services/usage/space-scan.ts';

/** Stands in for an object index that does not exist or must not be used. Any call would create it. */
const NO_INDEX = {
  findBlock: async () => null,
  hashmapPage: async () => null,
  storeHashmapPage: async ({ hashes }) => hashes,
  scanContents: async () => ({ contents: [], next: null }),
} satisfies HashmapPagesOptions['index'] & Record<string, unknown>;

const handlers: Handlers<ScrubProcessMethods> = {
  async scrub({ config, from, hasIndex }) {
    const { blockStore, call, ...parts } = await open(config);
    const { store, clusterId, scrub } = config;
    const options = {
      ...parts,
      blockStore,
      index: { ...objectCalls(call), ...(!hasIndex && NO_INDEX) },
      async expectStore() {
        await (store.kind === 'file' ? checkFileStore(store.directory, clusterId) : blockStore.status());
      },
      bytesPerSecond: scrub.bytesPerSecond,
      clock,
    };
    const report = throttled((progress: typeof from) => channel.notify('scrubbed', progress));
    const damage: DamageRecord = new DamageRecord(async (command) => {
      for (const entry of await channel.request('changeDamage', command)) damage.update(entry, false);
    });
    const healer = new Healer({ ...options, damage });
    const volumes = (id: VolumeId) => channel.request('volumes', { from: id });
    const damageEntries = () => channel.request('damageEntries', {});
    return new Scrub({ ...options, healer, damageEntries, volumes, report }, from).run();
  },
  async hash({ config, map, usesIndex }) {
    const { call, ...parts } = await open(config);
    const pages = new HashmapPages({ ...parts, index: usesIndex ? objectCalls(call) : NO_INDEX });
    const merkle = new MerkleHash();
    const report = throttled((offset: number) => channel.notify('hashed', { offset }));
    let count = 0;
    for await (const hash of pages.ofSnapshot(map, report)) {
      merkle.add(hash);
      report(count++ * BLOCK_BYTES);
    }
    return { hash: merkle.digest(), isStored: usesIndex && pages.unstoredPages === 0 };
  },
  async hashBlock({ config, ...restored }) {
    const { blockStore } = await open(config);
    return hashRestoredBlock(blockStore, restored, () => channel.notify('hashed', { offset: 0 }));
  },
  async scanSpace(parameters) {
    const { blockStore: store } = await open(parameters.config);
    const report = throttled((progress: ScanProgress) => channel.notify('scanned', progress));
    return runSpaceScan(parameters, { store, clock, request: channel.request, report });
  },
};
const channel: Channel<ScrubProcessMethods, ScrubParentMethods> = new Channel(process, handlers, SCRUB_PARENT, clock);

lowerCpuPriority();
becomeJobProcess();

async function open(config: NodeConfig) {
  const log = openLog(config, 'scrub');
  dieOnBugs(log);
  const { call } = new IndexClient(join(config.dataDirectory, FILES_SOCKET), clock);
  return { blockStore: await openStore(config, true, log), pageCache: new PageCache(), call, log };
}
