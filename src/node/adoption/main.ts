/**
 * The adoption process computes one plan for `gc adopt`. That decodes and compares several whole registries, which
 * would keep the control process from renewing leases for seconds. It changes nothing.
 */
import { batchesOf } from '../../base/index.ts';
import type { DataMethods } from '../../cluster/protocol.ts';
import { systemClock as clock } from '../../daemon/clock.ts';
import { becomeJobProcess } from '../../daemon/job-process.ts';
import { dieOnBugs, openLog } from '../../daemon/log.ts';
import { openStore } from '../../daemon/open-store.ts';
import { computePlan } from '../../recovery/adoption.ts';
import {
  ADOPTION_PARENT,
  type AdoptionParentMethods,
  type AdoptionProcessMethods,
  BATCH_ITEMS,
} from '../../recovery/adoption-methods.ts';
import { localBasesOf } from '../../recovery/registry-backup/base.ts';
import { readCopies } from '../../recovery/registry-backups.ts';
import { Registry, type StoredEntry } from '../../registry/index.ts';
import { type Caller, Channel, type Handlers } from '../../rpc/index.ts';

const handlers: Handlers<AdoptionProcessMethods> = {
  async plan({ config }) {
    const log = openLog(config, 'adoption');
    dieOnBugs(log);
    // The backups are too large to pass through the control process.
    const parts = await readCopies((await openStore(config, true, log)).backups);
    const plan = await computePlan(
      { clusterId: config.clusterId, registry: await readRegistry(), clock, request, localBases: localBasesOf(config) },
      parts,
    );
    for (const [list, value] of Object.entries(plan)) {
      if (!Array.isArray(value)) continue;
      for (const items of batchesOf<unknown>(value.splice(0), BATCH_ITEMS))
        await channel.request('planned', { list, items });
    }
    return plan;
  },
};
const channel: Channel<AdoptionProcessMethods, AdoptionParentMethods> = new Channel(
  process,
  handlers,
  ADOPTION_PARENT,
  clock,
);
const request: Caller<DataMethods> = (name, parameters) =>
  channel.request('callDataProcess', { name, parameters }) as Promise<never>;

becomeJobProcess();

async function readRegistry(): Promise<Registry> {
  const entries: StoredEntry[] = [];
  for (;;) {
    const batch = await channel.request('nextEntries', {});
    if (batch.length === 0) break;
    for (const { key, base64 } of batch) entries.push({ key, value: Buffer.from(base64, 'base64') });
  }
  const registry = new Registry();
  registry.load(entries);
  return registry;
}
