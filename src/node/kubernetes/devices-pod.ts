/** `archipelago kubernetes devices`: the parent of a host's device helpers. */
import { hostname } from 'node:os';
import type { AdminRequest } from '../../api/client/client.ts';
import type { DevicesPodOptions } from '../../api/host/kubernetes.ts';
import { systemClock } from '../../daemon/clock.ts';
import { openLog } from '../../daemon/log.ts';
import { DevicePod } from '../../integrations/kubernetes/devices/pod.ts';

export async function runDevicesPod(options: DevicesPodOptions, api: AdminRequest): Promise<never> {
  const log = openLog({ name: hostname(), logLevel: 'info' }, 'devices');
  const signal = new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve));
  const pod = new DevicePod({ ...options, api, clock: systemClock, log });
  await pod.start();
  log.info({ driver: options.driver }, 'ready');
  await signal;
  await pod.stop();
  process.exit(0);
}
