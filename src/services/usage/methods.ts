/** The job that measures space, and the methods that the control process serves for it. */
import type { StoreStatus } from '../../blocker/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type JobKind, jobMethod } from '../../daemon/job/protocol.ts';
import type { GroupSpace, RegistryState, ScanProgress, SpaceReport, VolumeSpace } from '../../mapper/index.ts';
import type { VolumeRecord } from '../../registry/index.ts';
import type { None } from '../../rpc/index.ts';

/** The records or results of a space scan in one message. */
export const SCAN_BATCH = 500;

export interface ScanSummary extends Pick<SpaceReport, 'store' | 'isConsistent'> {
  /** Null unless the scan covers the store. */
  readonly status: (StoreStatus & { readonly reserveBytes: number }) | null;
}

const SCAN_PARENT = {
  /** Captures all records at one registry index, for `capturedRecords`. */
  captureRegistry: jobMethod<None, Omit<RegistryState, 'records'> & { count: number }>(),
  capturedRecords: jobMethod<{ from: number }, VolumeRecord[]>(),
  measuredVolumes: jobMethod<VolumeSpace[]>(),
  measuredGroups: jobMethod<{ key: string; batch: GroupSpace[] }>(),
  scanned: jobMethod<ScanProgress>(),
};

export type ScanParentMethods = typeof SCAN_PARENT;

/** The volumes and groups precede the result, as calls of `measuredVolumes` and `measuredGroups`. */
export const SPACE_SCAN_JOB: JobKind<
  { config: NodeConfig; labelKeys: readonly string[]; coversStore: boolean },
  ScanSummary,
  ScanParentMethods
> = { name: 'space-scan', parent: SCAN_PARENT };
