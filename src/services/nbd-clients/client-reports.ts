/** What the data process reports about its clients: their details for `volume info`, and their refusals. */
import { MAX_AFFECTED } from '../../api/health/health.ts';
import type { NodeProbes } from '../../api/probes.ts';
import { type Clock, withTimeout } from '../../base/index.ts';
import type { ClientDetails } from '../../cluster/protocol.ts';
import type { AttachedClient } from '../../gateway/nbd/connection.ts';
import type { VolumeCatalog, VolumeStats } from '../../volume/index.ts';

/** The list of clients must arrive in time, even if the volume's owner hangs. */
const STANDING_TIMEOUT_MS = 500;

export async function describeClient(client: AttachedClient, clock: Clock): Promise<ClientDetails> {
  const { address, pid, device, isHostDevice } = client;
  const query = device?.standing?.() ?? Promise.resolve(null);
  // An unknown standing is absent.
  const standing = await withTimeout(query, STANDING_TIMEOUT_MS, clock).then(
    () => query,
    () => null,
  );
  return {
    address,
    ...(standing && { standing }),
    ...(pid !== null && { pid }),
    isDevice: isHostDevice,
    readOnly: device?.readOnly ?? false,
  };
}

export function probeRefusals(
  stats: readonly VolumeStats[],
  catalog: VolumeCatalog,
): Pick<NodeProbes, 'refusedWriters'> {
  const refusedWriters = stats
    .filter(({ refusedClients }) => refusedClients)
    .flatMap(({ id }) => catalog.find(`id:${id}`) ?? [])
    .slice(0, MAX_AFFECTED)
    .map(({ name }) => ({ name }));
  return refusedWriters.length === 0 ? {} : { refusedWriters };
}
