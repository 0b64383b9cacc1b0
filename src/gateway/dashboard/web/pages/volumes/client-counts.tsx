/** The client count of a volume, which is only a lower bound while a node does not respond. */
import type { ClientView, VolumeView } from '../../../../../api/admin.ts';
import { formatList, plural } from '../../../../web/format.ts';

export type ClientCount = Pick<VolumeView, 'clients' | 'unresponsiveNodes'>;

export function clientsText({ clients, unresponsiveNodes }: ClientCount): string {
  if (unresponsiveNodes === undefined) return plural(clients, 'client');
  return clients === 0 ? 'clients unknown' : `at least ${plural(clients, 'client')}`;
}

/** The address of a client on a Unix socket, such as n1/7, only numbers its connection. */
export function clientName({ address, host }: ClientView): string {
  if (!address.includes('/')) return address;
  return host === undefined ? `Unix socket ${address}` : `${host} (Unix socket ${address})`;
}

/** Returns undefined if the count is complete. */
export function uncountedText({ unresponsiveNodes }: Pick<ClientCount, 'unresponsiveNodes'>): string | undefined {
  return unresponsiveNodes && `${formatList(unresponsiveNodes)} did not respond, and may still serve clients.`;
}

export function uncountedWarning(volume: ClientCount) {
  const text = uncountedText(volume);
  return text && <p>{text} First stop those guests or fence their hosts, and disconnect all clients.</p>;
}
