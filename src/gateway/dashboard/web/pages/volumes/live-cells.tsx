/** The cells of the list that follow the load. The stream has only the busiest volumes, and they bound the others. */
import { computed } from '@preact/signals';
import { formatCount, formatLatency, formatRate } from '../../../../web/format.ts';
import { load } from '../../stream.ts';
import { meanLatencyMs } from '../../ui.ts';
import type { Rates } from '../../views.ts';
import type { ClientCount } from './client-counts.tsx';

/** The number of volumes in a message of the stream. */
const STREAMED_VOLUMES = 50;

const iopsOf = ({ readIops, writeIops }: Rates) => readIops + writeIops;

const current = computed(() => {
  const view = load.value;
  const isFull = view !== null && view.volumes.length >= STREAMED_VOLUMES;
  const isKnown = view !== null && view.missing.length === 0;
  return {
    rates: new Map(view?.volumes.map((volume) => [volume.id, volume])),
    /** The most IOPS that any other volume has; null if unknown. */
    otherIops: isKnown ? (isFull ? iopsOf(view.volumes.at(-1)!) : 0) : null,
    hasAllClients: isKnown && !isFull,
    hasMissingNodes: view !== null && !isKnown,
  };
});

const muted = (text: string) => <span class="muted">{text}</span>;

export function IopsCell({ id }: { id: string }) {
  const { rates, otherIops } = current.value;
  const own = rates.get(id);
  return own ? formatRate(iopsOf(own)) : muted(`${otherIops ? '≤ ' : ''}${formatRate(otherIops)}`);
}

export function LatencyCell({ id }: { id: string }) {
  const own = current.value.rates.get(id);
  return own ? formatLatency(meanLatencyMs(own)) : muted(formatLatency(null));
}

/** `counted` is from the last request for statistics. No count includes the clients of a node that does not respond. */
export function ClientsCell({ id, counted }: { id: string; counted: ClientCount | undefined }) {
  const { rates, hasAllClients, hasMissingNodes } = current.value;
  const clients = rates.get(id)?.clients ?? (hasAllClients ? 0 : counted?.clients);
  const isLowerBound = !hasAllClients && counted?.unresponsiveNodes !== undefined;
  if (clients) return `${isLowerBound ? '≥ ' : ''}${formatCount(clients)}`;
  return muted(formatCount(hasMissingNodes || isLowerBound ? null : clients));
}
