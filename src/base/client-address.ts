/**
 * Addresses of attached clients: `HOST:PORT` on TCP, with an IPv6 host in brackets, else a name that no other client of
 * the cluster has.
 */

/** Whether an address is the one that is wanted, or one of that host. */
export function isAddressOf(address: string, wanted: string): boolean {
  return address === wanted || address.startsWith(`${wanted}:`) || address.startsWith(`[${wanted}]:`);
}

export function tcpAddress(host: string, port: number): string {
  // How a socket of both families shows IPv4.
  const plain = host.replace(/^::ffff:(?=\d+\.)/, '');
  return plain.includes(':') ? `[${plain}]:${port}` : `${plain}:${port}`;
}
