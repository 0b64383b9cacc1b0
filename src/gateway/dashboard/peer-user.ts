/** Identifies the local user at the other end of a TCP connection over 127.0.0.1. */
import { readFile } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { endianness } from 'node:os';

const ESTABLISHED = '01';

/** Returns null if the kernel does not list the peer's socket. */
export async function peerUserId({ localPort, remotePort, remoteAddress }: Socket): Promise<number | null> {
  if (remoteAddress !== '127.0.0.1' || localPort === undefined || remotePort === undefined) return null;
  const loopback = endianness() === 'LE' ? '0100007F' : '7F000001';
  const endpoint = (port: number) => `${loopback}:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  // Without /proc, the user is unknown.
  const table = await readFile('/proc/net/tcp', 'utf8').catch(() => '');
  for (const line of table.split('\n')) {
    const [, local, remote, state, , , , userId] = line.trim().split(/\s+/);
    // A socket that its process has closed can be listed as root's, but not in this state.
    if (local === endpoint(remotePort) && remote === endpoint(localPort) && state === ESTABLISHED)
      return Number(userId);
  }
  return null;
}
