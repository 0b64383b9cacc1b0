import { NbdClient, type NbdClientOptions } from '../../src/nbd/client.ts';

/**
 * Connects as a program that has just started. The node takes all connections of this process for one client, which
 * keeps the ticket of a lost connection until it closes one itself.
 */
export async function connectAsNewClient(uri: string, options?: NbdClientOptions): Promise<NbdClient> {
  await (await NbdClient.connect(uri, options)).close();
  return NbdClient.connect(uri, options);
}
