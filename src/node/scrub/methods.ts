/** The RPC methods between a scrub process and the control process that has started it. */
import type { VolumeId } from '../../base/index.ts';
import type { SnapshotMap } from '../../objects/index.ts';
import type { ScrubProgress, VolumeRecord } from '../../registry/index.ts';
import { method } from '../../rpc/index.ts';
import type { NodeConfig } from '../config.ts';
import { ESSENTIAL } from '../protocol.ts';

export interface SnapshotHash {
  /** The Merkle hash in hex. */
  readonly hash: string;
  /** Whether the object index has all block hashes now. */
  readonly isStored: boolean;
}

/** A process serves one call. */
export const SCRUB_PROCESS = {
  name: 'the scrub process',
  methods: {
    scrub: method<{ config: NodeConfig; from: ScrubProgress; hasIndex: boolean }, ScrubProgress['findings']>(ESSENTIAL),
    /** Without `usesIndex`, all hashes are computed and none is stored. */
    hash: method<{ config: NodeConfig; map: SnapshotMap; usesIndex: boolean }, SnapshotHash>(ESSENTIAL),
  },
};

export const SCRUB_PARENT = {
  name: 'the control process of this node',
  methods: {
    /** See `ScrubOptions.volumes`. */
    volumes: method<{ from: VolumeId }, VolumeRecord[]>(ESSENTIAL),
    /** These two are notices. They also show that the process is not stalled. */
    scrubbed: method<ScrubProgress>(ESSENTIAL),
    hashed: method<{ offset: number }>(ESSENTIAL),
  },
};

export type ScrubProcessMethods = typeof SCRUB_PROCESS.methods;
export type ScrubParentMethods = typeof SCRUB_PARENT.methods;
