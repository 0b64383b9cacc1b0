/** The object gateway and the listener of the files page on loopback, with the real registry. */
import { onTestFinished } from 'vitest';
import { silentLog } from '../../../../src/base/index.ts';
import { FilesSite } from '../../../../src/gateway/files/site.ts';
import { eitherProtocol, type ProtocolHandler } from '../../../../src/gateway/object-http/exchange.ts';
import { startObjectServer } from '../../../../src/gateway/object-http/server.ts';
import { TicketDownloads } from '../../../../src/gateway/swift/tickets/downloads.ts';
import { newAccountCluster } from '../../../services/accounts/account-cluster.ts';
import type { RequestHeaders } from '../../swift/client.ts';

const host = '127.0.0.1';

async function listen(handler: ProtocolHandler): Promise<number> {
  const server = await startObjectServer({ host, port: 0, tls: null, handler, log: silentLog });
  onTestFinished(() => server.close());
  return server.port;
}

export async function startListeners() {
  const cluster = await newAccountCluster();
  const { swift, core, authentication } = cluster;
  const port = await listen(eitherProtocol(new TicketDownloads(core), swift));
  const site = new FilesSite({ swift, host, gateway: { scheme: 'http', host, port, publicUrl: null } });
  const page = `http://${host}:${await listen(site)}`;
  const anna = await cluster.addUser('demo:anna');
  await cluster.store(anna, { method: 'PUT', path: 'demo/b' });
  const call = (method: string, path: string, headers: RequestHeaders = anna, body?: unknown) =>
    fetch(page + path, { method, headers, body: body === undefined ? null : JSON.stringify(body) });
  const requestTicket = (fields: object, user = anna) =>
    call('POST', '/v1/tickets', user, { account: 'demo', bucket: 'b', ...fields });
  return {
    ...cluster,
    anna,
    page,
    gateway: `http://${host}:${port}`,
    call,
    requestTicket,
    async ticket(fields: object, user = anna) {
      const response = await requestTicket(fields, user);
      if (response.status !== 201) throw new Error(await response.text());
      return (await response.json()) as { url: string; form?: Record<string, string> };
    },
    put: (name: string, body: string | Uint8Array = name, headers: RequestHeaders = {}) =>
      cluster.store(anna, { method: 'PUT', path: `demo/b/${encodeURIComponent(name)}`, body, headers }),
    share: (name: string, grants: string) =>
      cluster.store(anna, { method: 'POST', path: `demo/b/${name}?update`, headers: { 'x-object-sharing': grants } }),
    /** Returns the link's URL. */
    async publish(name: string, kind: string) {
      const headers = { ...anna, 'x-object-public': kind };
      await call('POST', `/v1/AUTH_demo/b/${name}?update`, headers);
      const response = await call('GET', '/v1/AUTH_demo/b?public&format=json');
      return ((await response.json()) as { x_object_public: string }[])[0]?.x_object_public ?? '';
    },
    session: async (keyName?: string) => ({
      'x-auth-token': authentication.openSession((await authentication.users.user('demo', 'anna'))!, keyName)!.token,
    }),
    /** Without a socket, so that the clock advances only as far as the request needs. */
    signOut: async (headers: RequestHeaders) =>
      (await cluster.finish(site.handle({ method: 'DELETE', url: '/v1/session', origin: page, headers }))).status,
  };
}
