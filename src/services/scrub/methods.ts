/** The jobs that verify and hash data, and the methods that the control process serves for them. */
import type { VolumeId } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type JobKind, jobMethod } from '../../daemon/job/protocol.ts';
import type { DamageCommand, RestoredBlock, SnapshotMap } from '../../objects/index.ts';
import type { DamageEntry, ScrubProgress, VolumeRecord } from '../../registry/index.ts';
import type { None } from '../../rpc/index.ts';

const SCRUB_PARENT = {
  /** See `ScrubOptions.volumes`. */
  volumes: jobMethod<{ from: VolumeId }, readonly VolumeRecord[]>(),
  damageEntries: jobMethod<None, DamageEntry[]>(),
  changeDamage: jobMethod<DamageCommand, readonly DamageEntry[]>(),
  scrubbed: jobMethod<ScrubProgress>(),
};

export const SCRUB_JOB: JobKind<
  { config: NodeConfig; from: ScrubProgress; hasIndex: boolean; recordsIds: boolean },
  ScrubProgress['findings'],
  typeof SCRUB_PARENT
> = { name: 'scrub', parent: SCRUB_PARENT };

export interface SnapshotHash {
  /** The Merkle hash in hex. */
  readonly hash: string;
  /** Whether the object index has all block hashes now. */
  readonly isStored: boolean;
}

const HASH_PARENT = { hashed: jobMethod<{ offset: number }>() };

/** Without `usesIndex`, all hashes are computed and none is stored. */
export const HASH_JOB: JobKind<
  { config: NodeConfig; map: SnapshotMap; usesIndex: boolean },
  SnapshotHash,
  typeof HASH_PARENT
> = { name: 'hash', parent: HASH_PARENT };

/** See `hashRestoredBlock`. */
export const BLOCK_HASH_JOB: JobKind<{ config: NodeConfig } & RestoredBlock, string | null, typeof HASH_PARENT> = {
  name: 'block-hash',
  parent: HASH_PARENT,
};
