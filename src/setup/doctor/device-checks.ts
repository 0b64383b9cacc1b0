/** Checks of the mapped devices of this host. They need no node. */
import { END_DEVICE_WAIT } from '../../api/health/health.ts';
import type { Finding } from '../../api/host/doctor.ts';
import type { Clock } from '../../base/index.ts';
import { type DeviceStatus, deviceStatuses } from '../../integrations/host-device/device-state.ts';
import { hasWaitLimit } from '../../integrations/host-device/record.ts';
import { error, warning } from './findings.ts';

export async function checkDevices(clock: Clock): Promise<Finding[]> {
  return (await deviceStatuses(clock)).flatMap(findingsOf);
}

function findingsOf({ record, state }: DeviceStatus): Finding[] {
  const { id, name, device, driver, waitSeconds } = record;
  const subject = `${device} of volume ${name}`;
  const remap = `Stop its users, run \`archipelago volume unmap ${device}\`, and map it again.`;
  if (state === 'failed') {
    const reason = 'Its volume was fenced or removed, its helper has died, or its wait was ended.';
    return [error('devices', `The I/O of ${subject} fails.`, reason, remap)];
  }
  if (state === 'waiting') {
    const reason = 'It continues without a loss when the node and the store serve again.';
    return [
      error('devices', `The I/O of ${subject} is waiting.`, reason, `Fix the other findings. ${END_DEVICE_WAIT}`),
    ];
  }
  if (!hasWaitLimit(record)) return [];
  const access = record.readOnly ? ' --read-only' : '';
  return [
    warning(
      'devices',
      `${subject} was mapped by an earlier version.`,
      `It loses its unsynced writes if this host's node is missing for ${waitSeconds} s.`,
      driver === 'nbd' ? `Run \`archipelago volume map id:${id}${access}\`. The device stays in use.` : remap,
    ),
  ];
}
