/** The jobs that scrub and hash. They read the store directly and at a low priority, away from client requests. */
import type { VolumeId } from '../../base/index.ts';
import { checkFileStore } from '../../blocker/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type JobHost, jobServer } from '../../daemon/job/serve.ts';
import { PageCache } from '../../mapper/index.ts';
import {
  DamageRecord,
  HashmapPages,
  type HashmapPagesOptions,
  Healer,
  hashRestoredBlock,
  objectCalls,
  Scrub,
} from '../../objects/index.ts';
import { BLOCK_HASH_JOB, HASH_JOB, SCRUB_JOB } from './methods.ts';

/** Stands in for an object index that does not exist or must not be used. Any call would create it. */
const NO_INDEX = {
  findBlock: async () => null,
  hashmapPage: async () => null,
  storeHashmapPage: async ({ hashes }) => hashes,
  scanContents: async () => ({ contents: [], next: null }),
} satisfies HashmapPagesOptions['index'] & Record<string, unknown>;

export const serveScrub = jobServer(SCRUB_JOB, async ({ config, from, hasIndex, recordsIds }, job) => {
  const { blockStore, call, ...parts } = await open(config, job);
  const { store, clusterId, scrub } = config;
  const options = {
    ...parts,
    blockStore,
    index: { ...objectCalls(call), ...(!hasIndex && NO_INDEX) },
    async expectStore() {
      await (store.kind === 'file' ? checkFileStore(store.directory, clusterId) : blockStore.status());
    },
    bytesPerSecond: scrub.bytesPerSecond,
    clock: job.clock,
  };
  const report = (progress: typeof from) => job.notifyProgress('scrubbed', progress);
  const damage: DamageRecord = new DamageRecord(async (command) => {
    for (const entry of await job.request('changeDamage', command)) damage.update(entry, false);
  });
  const healer = new Healer({ ...options, damage });
  const volumes = (id: VolumeId) => job.request('volumes', { from: id });
  const damageEntries = () => job.request('damageEntries', {});
  return new Scrub({ ...options, healer, damageEntries, volumes, report, recordsIds }, from).run();
});

export const serveHash = jobServer(HASH_JOB, async ({ config, map, usesIndex }, job) => {
  const { call, ...parts } = await open(config, job);
  const pages = new HashmapPages({ ...parts, index: usesIndex ? objectCalls(call) : NO_INDEX });
  const hash = await pages.merkleHashOf(map, (offset) => job.notifyProgress('hashed', { offset }));
  return { hash, isStored: usesIndex && pages.unstoredPages === 0 };
});

export const serveBlockHash = jobServer(BLOCK_HASH_JOB, async ({ config, ...restored }, job) => {
  const { blockStore } = await open(config, job);
  return hashRestoredBlock(blockStore, restored, () => job.notify('hashed', { offset: 0 }));
});

async function open(config: NodeConfig, host: JobHost) {
  host.lowerCpuPriority();
  const { store, callIndex, log } = await host.openNode(config);
  return { blockStore: store, pageCache: new PageCache(), call: callIndex, log };
}
