/** `archipelago node front`: a front that outlives the node's other processes. */
import { join } from 'node:path';
import { systemClock } from '../../daemon/clock.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { becomeDaemonProcess } from '../../daemon/daemon-process.ts';
import { Front } from '../../daemon/front/front.ts';
import { FRONT_SOCKET } from '../../daemon/front/messages.ts';
import { openLog } from '../../daemon/log.ts';
import { notifyReady } from '../../daemon/service-manager.ts';

/** Runs until it receives a signal or a request to exit. Rejects if it cannot start. */
export async function runFront(config: NodeConfig): Promise<void> {
  const log = openLog(config, 'front');
  const end = () => process.exit(0);
  await Front.start({ socketPath: join(config.dataDirectory, FRONT_SOCKET), clock: systemClock, log, end });
  becomeDaemonProcess(log);
  log.info({}, 'ready');
  void notifyReady(log);
  await new Promise<void>((resolve) => {
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => resolve());
  });
  end();
}
