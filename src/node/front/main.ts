/** `archipelago node front`: a front that outlives the node's other processes. */
import { join } from 'node:path';
import { systemClock } from '../clock.ts';
import type { NodeConfig } from '../config.ts';
import { becomeDaemonProcess } from '../daemon-process.ts';
import { openLog } from '../log.ts';
import { notifyReady } from '../service-manager.ts';
import { Front } from './front.ts';
import { FRONT_SOCKET } from './messages.ts';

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
