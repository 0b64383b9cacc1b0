/**
 * Addresses of attached clients: `HOST:PORT` on TCP, with an IPv6 host in brackets, and otherwise a name that is unique
 * in the cluster.
 */

/** Returns true if `wanted` is the address itself or its host. */
export function isAddressOf(address: string, wanted: string): boolean {
  return address === wanted || address.startsWith(`${wanted}:`) || address.startsWith(`[${wanted}]:`);
}

/** Returns the host of a TCP address. */
export function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(':'));
}

export function tcpAddress(host: string, port: number): string {
  // A dual-stack socket reports IPv4 peers as IPv4-mapped addresses.
  const plain = host.replace(/^::ffff:(?=\d+\.)/, '');
  return plain.includes(':') ? `[${plain}]:${port}` : `${plain}:${port}`;
}
