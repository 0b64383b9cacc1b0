/** The job that serves one backup or restore of objects, and the methods that the control process serves for it. */
import type { NodeConfig } from '../../daemon/config.ts';
import { type JobKind, jobMethod } from '../../daemon/job/protocol.ts';
import type { DamageEntry } from '../../registry/index.ts';
import type { None } from '../../rpc/index.ts';

const PARENT = {
  listening: jobMethod<None>(),
  progressed: jobMethod<{ doneBytes: number }>(),
  /** Throws unless the name belongs to this tenant. */
  confirmTenant: jobMethod<{ account: string; accountId: string }>(),
};

export const OBJECT_TRANSFER_JOB: JobKind<
  {
    config: NodeConfig;
    direction: 'backup' | 'restore';
    socket: string;
    hasIndex: boolean;
    damage: DamageEntry[];
  },
  null,
  typeof PARENT
> = { name: 'object-transfer', parent: PARENT };
