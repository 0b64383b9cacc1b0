/** NBD clients that go on with their connections when one data process of the node follows another. */
import { ArchipelagoError, type Clock, type Log } from '../../base/index.ts';
import type { SocketHandle } from '../../gateway/nbd/adopt.ts';
import type { MovingClient } from '../../gateway/nbd/connection.ts';
import { openingIn } from '../../gateway/nbd/host-devices.ts';
import type { NbdServer } from '../../gateway/nbd/server.ts';
import type { Volumes } from '../../volume/index.ts';
import { KEPT_CLIENT_FORMAT, type KeptClient } from '../front/messages.ts';
import type { Disconnects } from './disconnects.ts';
import type { FrontPort } from './front-port.ts';

/**
 * How long clients are waited for that have something under way: what has no answer by then is begun anew by the next
 * process.
 */
const ANSWERS_WITHIN_MS = 2000;

/** What clients without answers may take along, together: the front has to hold it. In characters of base64. */
const MAX_UNANSWERED = 256 * 1024 * 1024;

export interface KeptClientsOptions {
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

  /** Takes those of the process before, once this one knows what the registry says. */
  arrive(): Promise<void> {
    return this.options.front.fetch((client, handle) => this.goOnWith(client, handle));
  }

  private goOnWith(client: KeptClient, handle: SocketHandle): void {
    const { servers, log } = this.options;
    const { address, exportName } = client;
    try {
      this.refuse(client);
      servers[0]!.take(client, handle);
    } catch (error) {
      log.info({ client: address, exportName, error: String(error) }, 'an NBD client does not go on');
      handle.close();
    }
  }

  /** Before anything is begun that came through who was sent away meanwhile. */
  private refuse({ format, address, exportName, attachment, disconnects }: KeptClient): void {
    if (format > KEPT_CLIENT_FORMAT)
      throw new ArchipelagoError('unsupported-version', 'it was served by a newer version');
    if (this.options.disconnects.wasSentAway(attachment.volumeId, address, disconnects))
      throw new ArchipelagoError('forbidden', 'it was sent away');
    this.options.volumes.checkOpening(attachment.volumeId, openingIn(exportName));
  }

  /** Gives all clients to the front. What they have under way ends first, if it does soon. */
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
          'sending an NBD client away: too much has no answer to be kept',
        );
        handle.close();
        return;
      }
      const before = disconnects.heardOf(client.attachment.volumeId);
      kept.push(front.keep({ ...client, format: KEPT_CLIENT_FORMAT, disconnects: before }, handle));
    };
    const hurry = new AbortController();
    const timer = clock.setTimer(ANSWERS_WITHIN_MS, () => hurry.abort());
    await Promise.all(servers.map((server) => server.leave(next, hurry.signal)));
    timer.cancel();
    await Promise.all(kept);
  }
}
