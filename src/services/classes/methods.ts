/** The job that moves the data of a volume, and the methods that the control process serves for it. */
import type { VolumeId } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { type JobKind, jobMethod } from '../../daemon/job/protocol.ts';
import type { MoveProgress } from '../../registry/index.ts';
import type { MovePlan, MoveResult } from './transfer.ts';

export const NO_PROGRESS: MoveProgress = { doneBlocks: 0, totalBlocks: 0, movedBytes: 0, waiting: null };

const MOVE_PARENT = {
  /** Returns true if any volume has a client. */
  moved: jobMethod<MoveProgress, boolean>(),
  /** Returns false if the snapshot has been removed permanently. */
  exists: jobMethod<{ id: VolumeId }, boolean>(),
};

export const MOVE_JOB: JobKind<{ config: NodeConfig; plan: MovePlan }, MoveResult, typeof MOVE_PARENT> = {
  name: 'move',
  parent: MOVE_PARENT,
};
