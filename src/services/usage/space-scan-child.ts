/** Runs a space scan in a job process. Records and results travel in batches, to keep the event loop responsive. */
import { ArchipelagoError } from '../../base/index.ts';
import type { ClusterAccess } from '../../cluster/cluster-access.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type RunJob, STORE_WATCHDOG } from '../../daemon/job/run.ts';
import type { GroupSpace, VolumeSpace } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { Handlers } from '../../rpc/index.ts';
import { SCAN_BATCH, type ScanParentMethods, type ScanSummary, SPACE_SCAN_JOB } from './methods.ts';
import type { RunScan } from './space-scans.ts';

export interface ScanResult extends ScanSummary {
  readonly measuredAt: string;
  /** Largest first, as are the groups. */
  readonly volumes: readonly VolumeSpace[];
  /** By label key. */
  readonly groups: ReadonlyMap<string, readonly GroupSpace[]>;
}

export function scanInChild(cluster: ClusterAccess, config: NodeConfig, runJob: RunJob): RunScan<ScanResult> {
  const { registry, clock } = cluster;
  return async (scope, { signal, report }) => {
    if (config.store.kind === 'memory')
      throw new ArchipelagoError('invalid-argument', "the space in a store of kind 'memory' cannot be measured", {
        hint: "use a store of kind 'file' or 'rados'",
      });
    // Without a quorum, no process is started.
    await cluster.barrier();
    const measuredAt = cluster.now();
    const volumes: VolumeSpace[] = [];
    const groups = new Map(scope.labelKeys.map((key) => [key, [] as GroupSpace[]]));
    let records: readonly VolumeRecord[] = [];
    const handlers: Handlers<ScanParentMethods> = {
      async captureRegistry() {
        await cluster.barrier();
        records = registry.sortedRecords();
        return { count: records.length, nextVolumeId: registry.nextVolumeId, nextGeneration: registry.nextGeneration };
      },
      capturedRecords: ({ from }) => records.slice(from, from + SCAN_BATCH),
      scanned: report,
      measuredVolumes: (batch) => void volumes.push(...batch),
      measuredGroups: ({ key, batch }) => void groups.get(key)?.push(...batch),
    };
    const summary = await runJob(SPACE_SCAN_JOB, { config, ...scope }, { ...STORE_WATCHDOG, handlers, clock, signal });
    return { ...summary, measuredAt, volumes, groups };
  };
}
