/** Names the volumes whose host devices at this node have been waiting for some time. */
import { MAX_AFFECTED } from '../../api/health/health.ts';
import type { NodeProbes } from '../../api/probes.ts';
import type { Clock } from '../../base/index.ts';
import type { DeviceWait } from '../../gateway/nbd/connection.ts';
import type { VolumeCatalog } from '../../volume/index.ts';

const GRACE_MS = 10_000;
/** A sample can fall between two attempts of a device helper to reconnect. */
const RECONNECT_GAP_MS = 5_000;

export class WaitingDevices {
  private readonly clock: Clock;
  private readonly waits = new Map<string, DeviceWait & { readonly sinceMs: number; readonly seenMs: number }>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Must be called regularly, with all current waits. */
  sample(current: readonly DeviceWait[], catalog: VolumeCatalog): Pick<NodeProbes, 'waitingDevices'> {
    const { waits } = this;
    const nowMs = this.clock.nowMs();
    for (const wait of current) {
      const key = `${wait.id} ${wait.key}`;
      waits.set(key, { ...wait, sinceMs: waits.get(key)?.sinceMs ?? nowMs, seenMs: nowMs });
    }
    for (const [key, { seenMs }] of waits) if (nowMs - seenMs > RECONNECT_GAP_MS) waits.delete(key);
    const ids = [...waits.values()].filter(({ sinceMs, seenMs }) => seenMs - sinceMs >= GRACE_MS).map(({ id }) => id);
    const waitingDevices = [...new Set(ids)]
      .sort((a, b) => a - b)
      .flatMap((id) => catalog.find(`id:${id}`) ?? [])
      .slice(0, MAX_AFFECTED)
      .map(({ kind, name }) => ({ kind: kind === 'snapshot' ? kind : ('volume' as const), name }));
    return waitingDevices.length === 0 ? {} : { waitingDevices };
  }
}
