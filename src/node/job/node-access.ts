/** Connects a job process to the store, the object index and the log of its node. */
import { join } from 'node:path';
import { IndexClient } from '../../cluster/index-client.ts';
import { FILES_SOCKET } from '../../cluster/objects-methods.ts';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { becomeDaemonProcess } from '../../daemon/daemon-process.ts';
import type { NodeAccess } from '../../daemon/job/serve.ts';
import { openLog } from '../../daemon/log.ts';
import { openStore } from '../../daemon/open-store.ts';

export async function openNode(config: NodeConfig, jobName: string): Promise<NodeAccess> {
  const log = openLog(config, jobName);
  becomeDaemonProcess(log);
  const { call } = new IndexClient(join(config.dataDirectory, FILES_SOCKET), systemClock);
  return { store: await openStore(config, true, log), callIndex: call, log };
}
