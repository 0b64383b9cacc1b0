/** The handlers that measure space. */
import type { AdminHandlers } from '../../api/handlers.ts';
import { type JobControl, startJob } from '../../api/jobs/job.ts';
import { ACCOUNT_LABEL, ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { RunJob } from '../../daemon/job/run.ts';
import { logOf, type VolumeRecord } from '../../registry/index.ts';
import { queryFilter } from '../volumes/filters.ts';
import { type ScanResult, scanInChild } from './space-scan-child.ts';
import { type ScanRequest, SpaceScans } from './space-scans.ts';
import { UsageViews } from './views.ts';

export function usageHandlers(cluster: ClusterAccess, config: NodeConfig, runJob: RunJob) {
  const scans = new SpaceScans(cluster.clock, scanInChild(cluster, config, runJob));
  const scan = async (job: JobControl, request: Partial<ScanRequest<ScanResult>>) => {
    const result = await scans.request({ labelKeys: [], coversStore: false, job, ...request });
    await cluster.barrier();
    return UsageViews.of(result, cluster.registry);
  };
  return {
    volumeUsage: ({ query: { name, label, account, limit, maxAgeMs } }) =>
      startJob('usage', name ?? null, async (job) => {
        const named = name === undefined ? null : await cluster.find(name);
        job.target = named?.name ?? null;
        const passes = queryFilter(cluster.registry, { label, account });
        const matches = (record: VolumeRecord) => (named === null || record.id === named.id) && passes(record);
        const accepts = ({ volumes }: ScanResult) =>
          named === null || volumes.some(({ logId, isHidden }) => logId === logOf(named) && !isHidden);
        const views = await (await scan(job, { maxAgeMs, accepts })).volumes(matches, limit, named?.id);
        if (named === null || views.length > 0 || !matches(await cluster.find(`id:${named.id}`))) return views;
        throw new ArchipelagoError('unavailable', `volume '${named.name}' was reverted during the scan`, {
          hint: 'try again',
        });
      }),
    usageTotals: ({ query: { by, limit, maxAgeMs } }) =>
      startJob('usage', null, async (job) => {
        const key = by === 'account' ? ACCOUNT_LABEL : by.slice('label:'.length);
        return (await scan(job, { labelKeys: [key], maxAgeMs })).totals(key, limit);
      }),
    trashUsage: ({ query: { maxAgeMs } }) =>
      startJob('usage', null, async (job) => (await scan(job, { maxAgeMs })).trash()),
    storeUsage: ({ query: { maxAgeMs } }) =>
      startJob('usage', null, async (job) => (await scan(job, { coversStore: true, maxAgeMs })).store()),
  } satisfies Partial<AdminHandlers>;
}
