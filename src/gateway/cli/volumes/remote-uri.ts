/** Chooses the NBD URI that `volume uri` prints for a client on another host. */
import { existsSync, realpathSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { Output } from '../../../api/admin.ts';
import { AdminClient } from '../../../api/client/client.ts';
import { ArchipelagoError, type Clock, isLoopback } from '../../../base/index.ts';
import { parseNbdUri } from '../../../nbd/uri.ts';
import { printDiagnostic } from '../../../terminal/output.ts';

const PROBE = { timeoutMs: 2000 };

/**
 * Prefers TCP. A Unix socket or a loopback address is on the node's host. On this host, it may belong to another
 * cluster, and a client would then write to that cluster's volume of the same name.
 */
export async function remoteUri(client: AdminClient, view: Output<'volumeUri'>, clock: Clock): Promise<string> {
  const { uri, tcpUri } = view;
  if (tcpUri !== undefined && !isLoopback(hostOf(tcpUri))) return tcpUri;
  const { socket } = parseNbdUri(uri) as { socket: string };
  const isHere = existsSync(socket);
  if (isHere && (await isSameCluster(client, socket, clock))) return tcpUri ?? uri;
  if (isHere)
    throw new ArchipelagoError(
      'conflict',
      `the node serves NBD only on its own host, at ${socket}, and on this host that may be another cluster's socket`,
      { hint: "run the command on the node's host, or set 'nbd.listen' to a network address in its node.toml" },
    );
  printDiagnostic(
    "warning: this URI works only on the node's host, because 'nbd.listen' has no network address",
    'warn',
  );
  return uri;
}

export function requireTcpUri({ tcpUri }: Output<'volumeUri'>): string {
  if (tcpUri !== undefined) return tcpUri;
  throw new ArchipelagoError('conflict', 'the node reports no TCP address for NBD', {
    hint: "choose another node with --node, or set 'nbd.listen' in its node.toml",
  });
}

const hostOf = (uri: string) => new URL(uri).hostname.replace(/^\[|\]$/g, '');

async function isSameCluster(client: AdminClient, nbdSocket: string, clock: Clock): Promise<boolean> {
  // The common socket path is a link to the socket of one of this host's nodes.
  const adminSocket = join(dirname(realpathSync(nbdSocket)), 'admin.sock');
  // A node that does not respond proves nothing.
  const local = await new AdminClient(adminSocket, clock, PROBE).request('identity').catch(() => null);
  return local?.clusterId === (await client.request('identity')).clusterId;
}
