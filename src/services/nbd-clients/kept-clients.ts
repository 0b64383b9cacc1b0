/** Carries NBD connections over from one data process of a node to the next. */
import { ArchipelagoError, type Clock, type Log } from '../../base/index.ts';
import type { NodeConfig } from '../../daemon/config.ts';
import { formatOf, KEPT_CLIENT_FORMAT, type KeptClient } from '../../daemon/front/messages.ts';
import type { FrontPort } from '../../daemon/front/port.ts';
import type { SocketHandle } from '../../gateway/nbd/adopt.ts';
import type { MovingClient } from '../../gateway/nbd/connection.ts';
import { clusterIn, openingIn } from '../../gateway/nbd/export-names.ts';
import type { NbdServer } from '../../gateway/nbd/server.ts';
import type { Volumes } from '../../volume/index.ts';
import type { Disconnects } from './disconnects.ts';

/** How long to wait for requests in flight. The next process repeats those that have no response by then. */
const IN_FLIGHT_TIMEOUT_MS = 2000;

/** The limit on the unanswered requests of all clients, which the front must hold, in base64 characters. */
const MAX_UNANSWERED = 256 * 1024 * 1024;

export interface KeptClientsOptions {
  readonly config: Pick<NodeConfig, 'name' | 'nbd' | 'clusterId'>;
  readonly front: FrontPort;
  readonly servers: readonly NbdServer[];
  readonly volumes: Pick<Volumes, 'checkOpening'>;
  readonly disconnects: Disconnects;
  readonly clock: Clock;
  readonly log: Log;
}

export class KeptClients {
  private readonly options: KeptClientsOptions;

  constructor(options: KeptClientsOptions) {
    this.options = options;
  }

  /** Takes over the clients of the previous process. The registry state must be loaded first. */
  arrive(): Promise<void> {
    return this.options.front.fetch((client, handle) => this.resume(client, handle));
  }

  private resume(client: KeptClient, handle: SocketHandle): void {
    const { servers, log } = this.options;
    const { address, exportName } = client;
    try {
      this.refuse(client);
      servers[0]!.take(client, handle);
    } catch (error) {
      log.info({ client: address, exportName, error: String(error) }, 'an NBD client cannot be resumed');
      handle.close();
    }
  }

  /** Throws before any request is repeated for a client that was disconnected in the meantime. */
  private refuse({ format, address, exportName, attachment, disconnects }: KeptClient): void {
    if (format > KEPT_CLIENT_FORMAT)
      throw new ArchipelagoError('unsupported-version', 'it was served by a newer version');
    const { name, nbd, clusterId } = this.options.config;
    if ((clusterIn(exportName) ?? clusterId) !== clusterId)
      throw new ArchipelagoError('not-found', 'its export belongs to another cluster');
    if (nbd.tls !== null && !address.startsWith(`${name}/`))
      throw new ArchipelagoError('forbidden', 'it connected over TCP without TLS, which the node now requires');
    if (this.options.disconnects.mustDisconnect(attachment.volumeId, address, disconnects))
      throw new ArchipelagoError('forbidden', 'it was disconnected');
    this.options.volumes.checkOpening(attachment.volumeId, openingIn(exportName));
  }

  /** Passes all clients to the front, after a short wait for their requests in flight. */
  async leave(): Promise<void> {
    const { front, servers, disconnects, clock, log } = this.options;
    await front.close();
    const kept: Promise<void>[] = [];
    let unanswered = 0;
    const next = (client: MovingClient, handle: SocketHandle) => {
      unanswered += client.unanswered.length;
      if (unanswered > MAX_UNANSWERED) {
        log.warn(
          { client: client.address, exportName: client.exportName },
          'disconnecting an NBD client: too much unanswered data to keep',
        );
        handle.close();
        return;
      }
      const before = disconnects.orderCount(client.attachment.volumeId);
      kept.push(front.keep({ ...client, format: formatOf(client), disconnects: before }, handle));
    };
    const hurry = new AbortController();
    const timer = clock.setTimer(IN_FLIGHT_TIMEOUT_MS, () => hurry.abort());
    await Promise.all(servers.map((server) => server.leave(next, hurry.signal)));
    timer.cancel();
    await Promise.all(kept);
  }
}
