/** The RPC methods between a scrub process and the control process that has started it. */
import type { VolumeId } from '../../base/index.ts';
import type { StoreStatus } from '../../blocker/index.ts';
import { ESSENTIAL } from '../../cluster/protocol.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import type { GroupSpace, RegistryState, ScanProgress, SpaceReport, VolumeSpace } from '../../mapper/index.ts';
import type { DamageCommand, RestoredBlock, SnapshotMap } from '../../objects/index.ts';
import type { DamageEntry, ScrubProgress, VolumeRecord } from '../../registry/index.ts';
import { method, type None } from '../../rpc/index.ts';

export interface SnapshotHash {
  /** The Merkle hash in hex. */
  readonly hash: string;
  /** Whether the object index has all block hashes now. */
  readonly isStored: boolean;
}

/** The records or results of a space scan in one message. */
export const SCAN_BATCH = 500;

export interface ScanSummary extends Pick<SpaceReport, 'store' | 'isConsistent'> {
  /** Null unless the scan covers the store. */
  readonly status: StoreStatus | null;
}

/** A process serves one call. */
export const SCRUB_PROCESS = {
  name: 'the scrub process',
  methods: {
    scrub: method<{ config: NodeConfig; from: ScrubProgress; hasIndex: boolean }, ScrubProgress['findings']>(ESSENTIAL),
    /** Without `usesIndex`, all hashes are computed and none is stored. */
    hash: method<{ config: NodeConfig; map: SnapshotMap; usesIndex: boolean }, SnapshotHash>(ESSENTIAL),
    /** See `hashRestoredBlock`. */
    hashBlock: method<{ config: NodeConfig } & RestoredBlock, string | null>(ESSENTIAL),
    /** The volumes and groups precede the response, as calls of `measuredVolumes` and `measuredGroups`. */
    scanSpace: method<{ config: NodeConfig; labelKeys: readonly string[]; coversStore: boolean }, ScanSummary>(
      ESSENTIAL,
    ),
  },
};

export const SCRUB_PARENT = {
  name: 'the control process of this node',
  methods: {
    /** See `ScrubOptions.volumes`. */
    volumes: method<{ from: VolumeId }, readonly VolumeRecord[]>(ESSENTIAL),
    damageEntries: method<None, DamageEntry[] | null>(ESSENTIAL),
    changeDamage: method<DamageCommand, readonly DamageEntry[]>(ESSENTIAL),
    /** Captures all records at one registry index, for `capturedRecords`. */
    captureRegistry: method<None, Omit<RegistryState, 'records'> & { count: number }>(ESSENTIAL),
    capturedRecords: method<{ from: number }, VolumeRecord[]>(ESSENTIAL),
    measuredVolumes: method<VolumeSpace[]>(ESSENTIAL),
    measuredGroups: method<{ key: string; batch: GroupSpace[] }>(ESSENTIAL),
    /** These three are notices. They also show that the process is not stalled. */
    scrubbed: method<ScrubProgress>(ESSENTIAL),
    hashed: method<{ offset: number }>(ESSENTIAL),
    scanned: method<ScanProgress>(ESSENTIAL),
  },
};

export type ScrubProcessMethods = typeof SCRUB_PROCESS.methods;
export type ScrubParentMethods = typeof SCRUB_PARENT.methods;
