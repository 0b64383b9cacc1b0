/**
 * Exchanges the service account token of a node's pod for a single-use invitation. The controller pod on each voter's
 * host serves the exchange over TLS.
 */
import { once } from 'node:events';
import type { Server } from 'node:http';
import { join } from 'node:path';
import type { AdminRequest } from '../../api/client/client.ts';
import { ArchipelagoError, type Log } from '../../base/index.ts';
import { tlsServer } from '../../sockets/certificates.ts';
import { callJson, jsonListener } from '../json-http.ts';
import { type KubernetesApi, readCredentials } from './api.ts';

/** The audience of the tokens, and the name in the server's certificate. The API server itself refuses such a token. */
const ADMISSION_NAME = 'archipelago-admission';

/** The registry holds 32 open invitations, so those of failed joins must expire soon. */
const INVITATION_MS = 60_000;
const REQUEST_TIMEOUT_MS = 20_000;
const HEADER_LIMITS = { headersTimeout: 10_000, connectionsCheckingInterval: 5_000 };
const MAX_CONNECTIONS = 256;

export interface AdmissionOptions {
  readonly address: string;
  readonly port: number;
  /** Has `tls.crt` and `tls.key`. */
  readonly directory: string;
  /** The service account of the nodes' pods, as `NAMESPACE:NAME`. */
  readonly account: string;
  readonly kubernetes: KubernetesApi;
  readonly api: AdminRequest;
  readonly log: Log;
}

export async function serveAdmission(options: AdmissionOptions): Promise<Server> {
  const { address, port, directory, api, log } = options;
  const listener = jsonListener(async ({ headers, socket }) => {
    const host = await authenticate(options, headers.authorization, socket.remoteAddress);
    const { id, token } = await api('invite', { body: { expiresMs: INVITATION_MS } });
    log.info({ host, invitation: id }, 'invited a host');
    return token;
  }, log);
  const files = { certFile: join(directory, 'tls.crt'), keyFile: join(directory, 'tls.key') };
  const { server } = tlsServer('admission', files, HEADER_LIMITS, listener, log);
  server.maxConnections = MAX_CONNECTIONS;
  await once(server.listen(port, address), 'listening').catch((error: unknown) => {
    throw ArchipelagoError.from(error, `cannot listen on port ${port} of ${address}`);
  });
  return server;
}

/** Returns the host of the pod that presents the token. */
async function authenticate(
  { account, kubernetes }: AdmissionOptions,
  authorization: string | undefined,
  client: string | undefined,
): Promise<string> {
  const refusal = (reason: string) => new ArchipelagoError('forbidden', `the service account token ${reason}`);
  const token = /^Bearer (\S+)$/.exec(authorization ?? '')?.[1];
  if (token === undefined) throw refusal('is missing');
  const { authenticated, audiences, user, error } = await kubernetes.reviewToken(token, ADMISSION_NAME);
  if (!authenticated) throw refusal(`is not valid: ${error ?? 'Kubernetes gives no reason'}`);
  // An authenticator that ignores audiences accepts the tokens of the API server.
  if (!audiences.includes(ADMISSION_NAME)) throw refusal(`lacks the audience ${ADMISSION_NAME}`);
  if (user.username !== `system:serviceaccount:${account}`) throw refusal(`is that of ${user.username}`);
  const [host, uid] = ['name', 'uid'].map((key) => user.extra[`authentication.kubernetes.io/node-${key}`]?.[0]);
  if (host === undefined || uid === undefined) throw refusal('is not bound to a Node');
  const { metadata, status } = await kubernetes.node(host);
  if (metadata.uid !== uid) throw refusal(`was issued for a deleted Node ${host}`);
  if (!status.addresses.some(({ address }) => address === client))
    throw refusal(`of ${host} was sent from ${client}, which is not an address of that Node`);
  return host;
}

export interface InvitationRequest {
  /** The Kubernetes name of a voter's host. */
  readonly voter: string;
  readonly port: number;
  /** This host's address. */
  readonly address: string;
  /** Has the pod's `token` and the server's `ca.crt`. */
  readonly directory: string;
  readonly kubernetes: KubernetesApi;
}

/** Resolves to a token for `cluster join`. It needs neither a Service nor the cluster's DNS. */
export async function requestInvitation(request: InvitationRequest): Promise<string> {
  const { voter, port, address, directory, kubernetes } = request;
  const { addresses } = (await kubernetes.node(voter)).status;
  // kubelet gives pods the first of these as their host's address.
  const [own] = ['InternalIP', 'ExternalIP'].flatMap((wanted) => addresses.filter(({ type }) => type === wanted));
  if (own === undefined) throw new ArchipelagoError('unavailable', `the Node ${voter} has no IP address`);
  const { token, ca } = await readCredentials(directory);
  const invitation = await callJson({
    server: `the controller at ${own.address}`,
    host: own.address,
    port,
    localAddress: address,
    servername: ADMISSION_NAME,
    ca,
    headers: { authorization: `Bearer ${token}` },
    timeoutMs: REQUEST_TIMEOUT_MS,
  });
  return String(invitation);
}
